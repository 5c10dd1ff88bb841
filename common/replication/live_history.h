/* The history (copy_history.h) of the data in memory. The control thread publishes it when a branch
 * begins. A reader completes it with the log's position, so a write costs nothing here.
 *
 * Memory ordering: the lock guards the record. `version` is stored with release under it, before
 * the log can get a byte of the new branch. A reader that acquires a position of the log and then
 * the version therefore has all branches up to that position. */
#pragma once
#include <pthread.h>
#include <stdatomic.h>
#include "copy_history.h"

/* How far the data in memory has come. */
struct history_point {
    uint64_t log_restarts; /* repl_log_restarts() */
    uint64_t log_end, log_written;
    uint64_t changes; /* since the node's start */
};

struct history_record {
    struct copy_history history; /* without the progress of the newest branch */
    /* For each branch, the offset of this log at which it begins; 0 if it is older than the log. */
    uint64_t starts[HISTORY_BRANCHES_MAX];
    uint64_t log_restarts;   /* the record is void for any other log */
    bool is_logged;          /* the newest branch follows the log; otherwise it counts changes */
    uint64_t changes_before; /* that branch, if it counts them */
    bool is_resumable;       /* the log's end identifies the data, so PSYNC can continue there */
    bool is_shared; /* the newest branch matters to other nodes, even while it has no write */
};

/* All zero: nothing is published yet. */
struct live_history {
    pthread_mutex_t lock;
    _Atomic(uint64_t) version;
    struct history_record record;
};

/* Returns the history at that point, which may precede the newest branches. Pure. */
struct copy_history history_record_at(const struct history_record *r, struct history_point at);
/* Returns the next offset after that one at which a branch begins, or UINT64_MAX. Pure. */
uint64_t history_record_next(const struct history_record *r, uint64_t offset);

/* Control thread. */
void live_history_publish(struct live_history *live, const struct history_record *r);
/* Any thread. */
struct history_record live_history_get(struct live_history *live);
