/* What this room keeps of an lcore (worker->persistence) and of the node (node->persistence).
 *
 * Owner: the lcore, but where a field says otherwise. */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "worker.h"

struct aof;
struct function_library;
struct rdb_saves;
struct snapshot;
struct snapshot_part;

struct persistence_worker {
    struct snapshot_part *snapshot; /* snapshot.h: this lcore's; NULL: none */
    uint64_t aof_ticket;            /* aof_rewrite.h: synced up to this one */
};

struct persistence_node {
    struct rdb_saves *rdb_saves;         /* rdb_save.h */
    struct aof *aof;                     /* aof.h */
    _Atomic(struct snapshot *) snapshot; /* snapshot.h; NULL: none is under way */
    /* Libraries of functions (functions.h); exchanged inside a write barrier
     * (replication/log/barrier.h, rdb_load.h) and with the lock. Who has one of the two may look.
     */
    struct function_library *functions;
    pthread_mutex_t functions_lock;
    _Atomic(uint64_t) functions_generation; /* goes up with each exchange */
};

/* False: out of memory; what there is of it is freed by the other one. */
bool persistence_node_new(struct node *node);
void persistence_node_free(struct node *node);
bool persistence_worker_new(struct worker *w);
void persistence_worker_free(struct worker *w);
