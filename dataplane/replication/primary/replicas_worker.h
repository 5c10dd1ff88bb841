/* This module's state per lcore (worker->replicas) and per node (node->replicas).
 *
 * Owner: the lcore, unless a field's comment names another. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "worker.h"

struct replica_link;

struct replicas_worker {
    struct replica_link *links; /* replica_link.h */
    uint32_t link_count;
    uint64_t paced_us; /* replica_limits.h */
};

struct replicas_node {
    _Atomic(uint64_t) lcores;  /* a bit per lcore with links */
    _Atomic(uint32_t) spools;  /* running threads of replica_spool.h */
    _Atomic(bool) spools_stop; /* asks those threads to exit */
};

/* The node's replication log must already exist. Returns false if out of memory;
 * replicas_node_free() then frees the partial state. */
bool replicas_node_new(struct node *node);
void replicas_node_free(struct node *node);
bool replicas_worker_new(struct worker *w);
void replicas_worker_free(struct worker *w);
