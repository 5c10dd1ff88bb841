/* Interprets the sync_replication_* fields of a member's report (tool_inspect.h). Version 0.6.0
 * lacks sync_replication_mode, and has a record only with sync-replication yes. Redis and Valkey
 * have none of the fields. */
#pragma once
#include "tool_survey.h"

/* Returns true if the member's shard has a record, which decides who serves in every mode. */
bool member_has_record(const struct member *m);
/* Returns true if that record has sync-replication yes. */
bool member_is_strict(const struct member *m);
/* Returns true for a primary with sync-replication auto that is about to open its first record. */
bool member_awaits_record(const struct member *m);
/* Returns true if a primary's in-sync set is going to include a connected replica. */
bool member_admits_replica(const struct member *primary, bool no_failover);
/* Returns why a failover of this primary could lose acknowledged writes, or nullptr. */
const char *member_protection_obstacle(const struct member *primary);
