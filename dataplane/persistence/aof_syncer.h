/* Threads that run fdatasync() on one file, so that the AOF thread can write meanwhile, and a write
 * need not wait for the end of an earlier sync before its own begins. Results are taken in order.
 *
 * Each thread has its own open file description, because Linux reports a writeback error once to
 * each. With a shared one, a sync could succeed because a concurrent one has consumed its error.
 *
 * Owner: the AOF thread. A zeroed struct is closed, and each thread starts with its first sync.
 * Memory ordering: the semaphores order a syncer's fields; `finished` is only a hint. */
#pragma once
#include <pthread.h>
#include <semaphore.h>
#include "mailbox.h"

#define AOF_SYNCERS 4

/* A place in the last increment, and the log offset that corresponds to it. */
struct aof_point {
    uint64_t size, offset;
};

struct aof_syncer {
    pthread_t thread;
    sem_t ordered, done;
    struct mailbox *owner;
    bool started, stops;
    _Atomic(bool) finished;
    int fd;
    struct aof_point point; /* up to which the sync covers the file */
    int error;              /* its errno, or 0 */
    uint64_t took_us;
};

struct aof_syncers {
    struct aof_syncer ring[AOF_SYNCERS];
    unsigned opened;      /* those with a descriptor */
    unsigned first, busy; /* the syncs whose results have not been taken */
};

/* Opens `name` in `directory`, if it is the file of fd. Call it before the writes that are to be
 * synced. After a failure, fewer syncs or none can begin. */
void aof_syncers_open(struct aof_syncers *all, int directory, const char *name, int fd);
/* None may be busy, for both. The second also ends the threads. */
void aof_syncers_close(struct aof_syncers *all);
void aof_syncers_stop(struct aof_syncers *all);

/* Starts a sync, which wakes `owner` when it has finished. Returns false if no thread is free. */
bool aof_syncers_begin(struct aof_syncers *all, struct aof_point point, struct mailbox *owner);

/* Returns true if aof_syncers_take() would not wait. */
static inline bool aof_syncers_have_result(const struct aof_syncers *all)
{
    return atomic_load_explicit(&all->ring[all->first].finished, memory_order_relaxed);
}

/* Waits for the oldest sync. The result is valid until the next one begins. */
const struct aof_syncer *aof_syncers_take(struct aof_syncers *all);
