/* The requests of the audit (audit.h). Each function returns when it has all replies. */
#pragma once
#include "world.h"

void audit_traffic_seed(uint64_t seed);
/* Replaces all data with a few values, mostly of one type. */
void audit_traffic_store(const struct server *n);
/* Sends a pipeline of writes, after the command `first` unless that is NULL. */
void audit_traffic_write(const struct server *n, const char *first);
/* Runs each write command on values of its own: directly or rolled back, and after blocking if it
 * can block. Call audit_traffic_store() before the other functions afterwards. */
void audit_traffic_sweep(const struct server *n);
/* Checks the invariants of the values. Unless `other` is NULL, random reads must also get the same
 * replies from both nodes. */
void audit_traffic_read(const struct server *n, const struct server *other);
