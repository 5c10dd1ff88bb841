/* The operations of streams (object_type.h) that have a file of their own. */
#pragma once
#include "command_sink.h"

/* xstream_defrag.c */
void *xstream_relocate(void *old, struct mover *m);
bool xstream_move_parts(void *object, struct mover_cursor *c, struct mover *m);

/* xstream_commands.c */
#define XSTREAM_EXTENDED_FEATURES "XADD IDMP, XCFGSET or XNACK"
bool xstream_commands(const struct rdb_value *v, struct command_sink *sink);
