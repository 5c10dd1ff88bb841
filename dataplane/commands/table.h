/* The table of all commands, made of the rooms' .def files; exec/dispatch/lookup.c finds them in
 * it. */
#pragma once

/* Makes the table known; once, before the lcores start. */
void commands_init(void);
