/* This module's state per lcore (worker->replicas) and per node (node->replicas).
 *
 * Owner: the lcore, unless a field's comment names another. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "worker.h"

struct replica_link;

/* Private to replication/scrub and follower_scrub.c, except that the loop tests `tasks`. */
struct scrub_lcore {
    struct scrub_task *tasks;
    struct fiber *spare; /* saves a replica from mapping a stack for each mark */
    _Atomic(bool) woken; /* w: any thread */
    bool busy;           /* with other work, between the last two samples */
    uint64_t own_cycles, sample_cycles, sample_tsc;
    struct scrub_task *answer; /* on a replica, to the last mark; NULL once it is sent */
    uint64_t sequence;         /* of that mark */
};

struct replicas_worker {
    struct replica_link *links; /* replica_link.h */
    uint32_t link_count;
    struct scrub_lcore scrub;
    uint64_t paced_us;                   /* replica_limits.h */
    _Atomic(uint32_t) spills;            /* running threads of spill.h */
    _Atomic(bool) spills_stop;           /* asks those threads to exit */
    _Atomic(uint64_t) spill_limit_bytes; /* repl-spill-limit, for those threads; relaxed */
    /* The commit offset that the lcore waits for; stored before it sets its bit in gate_lcores. */
    _Atomic(uint64_t) gate_awaits;
};

struct replicas_node {
    struct scrub_node *scrub;        /* replication/scrub/scrub.h */
    _Atomic(uint64_t) lcores;        /* a bit per lcore with links */
    _Atomic(uint32_t) spools;        /* running threads of replica_spool.h */
    _Atomic(bool) spools_stop;       /* asks those threads to exit */
    _Atomic(uint64_t) spilled_bytes; /* in the files of spill.h; any thread, relaxed */
    /* The log may have CLUSTER SYNCSLOTS. Set before such a record is added, so a thread that has
     * acquired the log's end sees it; relaxed. Never cleared. */
    _Atomic(bool) has_syncslots;
    /* A bit per lcore that sleeps while it holds replies (exec/gate/gate.h); seq_cst. */
    alignas(CACHE_LINE) _Atomic(uint64_t) gate_lcores;
};

/* The node's replication log must already exist. Returns false if out of memory;
 * replicas_node_free() then frees the partial state. */
bool replicas_node_new(struct node *node);
void replicas_node_free(struct node *node);
bool replicas_worker_new(struct worker *w);
void replicas_worker_free(struct worker *w);
