/* Hooks that the command table references, for commands that affect whole databases or a database
 * other than the selected one. */
#pragma once
#include "command.h"

/* Claims of FLUSHDB, CLUSTER FLUSHSLOT and TRIMSLOTS: lock-free readers must not see a partial
 * flush. Defined in server/databases.c. */
extern const struct command_claims flushdb_claims, flushslot_claims, trimslots_claims;
/* Returns true if FLUSHDB comes from the AOF or the primary, and the database is empty. */
bool flushdb_needs_no_claim(struct call *c);
/* For MOVE and COPY. Defined in generic.c. */
void move_other_database(struct call *c);
void copy_other_database(struct call *c);
