/* Per-lcore state of this module (worker->server).
 *
 * Owner: the lcore. */
#pragma once
#include "worker.h"

struct replica_wait;

struct server_worker {
    struct replica_wait *replica_waits; /* replica_wait.h */
};

/* server_worker_new() returns false when out of memory. All sessions must be freed before
 * server_worker_free(). */
bool server_worker_new(struct worker *w);
void server_worker_free(struct worker *w);
