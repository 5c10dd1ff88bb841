/* Decides from a script's flags whether it may run now. Dispatch has already applied the general
 * rules (admit.h) to script_flags_now(). These checks run just before the script starts, also
 * inside EXEC.
 *
 * Owner: the lcore of the call. */
#pragma once
#include "command.h"

/* flags is an enum script_flags mask; read_only is set for the _RO commands. Returns false after
 * replying with an error. */
bool call_script_admit(struct call *c, uint32_t flags, bool read_only);
