/* The pipeline's last stage, while burst.gated is set: notes what each reply depends on (gate.h).
 * A step is one command, or a row of GETs or SETs. `from` is the length of the client's output
 * before the step.
 *
 * Owner: the lcore. */
#pragma once
#include "command_hint.h"

/* Returns false if the client's next command must not run, because the client has been closed, or
 * postponed for its many held replies. */
bool gate_step_begin(struct session *s);
/* The gate's own admission of a simple command. Returns false if the command needs admit(). */
bool gate_simple_admit(const struct command_hint *hint);
void gate_row_end(const struct command_hint *hint, uint32_t count, size_t from);
void gate_command_end(struct session *s, size_t from);
