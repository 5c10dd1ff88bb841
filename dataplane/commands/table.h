/* The command table, assembled from the .def files of the subdirectories. Commands are looked up by
 * exec/call/lookup.c. */
#pragma once

/* Registers the table. Call it once, before the lcores start. */
void commands_init(void);
