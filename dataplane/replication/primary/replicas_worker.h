/* What this room keeps of an lcore (worker->replicas) and of the node (node->replicas).
 *
 * Owner: the lcore, but where a field says otherwise. */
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
    _Atomic(uint32_t) spools;  /* threads of replica_spool.h … */
    _Atomic(bool) spools_stop; /* … which are to end */
};

/* False: out of memory; what there is of it is freed by the other one. The node's log first. */
bool replicas_node_new(struct node *node);
void replicas_node_free(struct node *node);
bool replicas_worker_new(struct worker *w);
void replicas_worker_free(struct worker *w);
