/* Repairs replicas by appending the primary's current data to the replication log. Each repair is
 * one record, which changes nothing on a replica that has the right data.
 *
 * Owner: the task's lcore. These run on its fiber, under a scrub claim that includes the key. They
 * return false, with nothing logged, if out of memory or if the task is stopped. */
#pragma once
#include "scrub_task.h"

/* Logs RESTORE, followed by the TTLs of hash fields, or UNLINK if the key does not exist. */
bool scrub_repair_key(struct scrub_task *t, uint16_t database, const struct key *key);
/* Logs FUNCTION RESTORE with the policy FLUSH. */
bool scrub_repair_functions(struct scrub_task *t);
/* Logs SCRIPT FLUSH, followed by SCRIPT LOAD for each replicated script. */
bool scrub_repair_scripts(struct scrub_task *t);
