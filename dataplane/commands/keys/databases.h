/* For the command table: what commands that are about other databases than the client's need. */
#pragma once
#include "command.h"

/* FLUSHDB: readers without a lock must not see a part of it. server/databases.c */
extern const struct command_claims flushdb_claims, flushslot_claims;
/* MOVE and COPY. generic.c */
void move_other_database(struct call *c);
void copy_other_database(struct call *c);
