/* This module's state per lcore (worker->persistence) and per node (node->persistence).
 *
 * Owner: the lcore, unless a field's comment names another. */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include "function_set.h"
#include "rdb_write.h"
#include "site_slots.h"
#include "slot_moves.h"
#include "worker.h"

struct aof;
struct import;
struct rdb_saves;
struct snapshot;
struct snapshot_part;

struct persistence_worker {
    struct rdb_incompressible incompressible; /* rdb_record.h */
    struct snapshot_part *snapshot;           /* snapshot.h: this lcore's part; NULL: none */
    struct import *imports;                   /* migration/import/import.h: a list */
};

struct persistence_node {
    struct rdb_saves *rdb_saves;         /* rdb_save.h */
    struct aof *aof;                     /* aof.h */
    _Atomic(struct snapshot *) snapshot; /* snapshot.h; NULL: none is running */
    /* Function libraries (functions.h, rdb_load.h). Changing the list requires both a write barrier
     * (replication/log/barrier.h) and the lock; reading it requires either. */
    struct function_set functions;
    pthread_mutex_t functions_lock;
    _Atomic(uint64_t) functions_generation; /* incremented by each change */
    struct slot_moves moves;
    struct site_slots site;
    /* standby/feed/feed_watch.c: one allocation; w: the first lcore (release), r: any lcore. */
    _Atomic(struct feed_watch *) feed_watch;
};

/* Returns false if out of memory; persistence_node_free() then frees the partial state. */
bool persistence_node_new(struct node *node);
void persistence_node_free(struct node *node);
bool persistence_worker_new(struct worker *w);
void persistence_worker_free(struct worker *w);
