/* A thread that runs one fdatasync() at a time, so that the AOF thread can write meanwhile.
 *
 * Owner: the AOF thread. A zeroed struct is idle, and the first sync starts the thread. Memory
 * ordering: the semaphores order fd and error; `finished` is only a hint that waiting is free. */
#pragma once
#include <pthread.h>
#include <semaphore.h>
#include "mailbox.h"

struct aof_syncer {
    pthread_t thread;
    sem_t ordered, done;
    struct mailbox *owner;
    bool started;
    bool busy; /* from aof_syncer_begin() to aof_syncer_wait() */
    int fd, error;
    _Atomic(bool) finished;
};

/* Starts a sync, and wakes `owner` when it has finished. The syncer must not be busy. Returns false
 * if there is no thread. */
bool aof_syncer_begin(struct aof_syncer *s, int fd, struct mailbox *owner);

static inline bool aof_syncer_has_finished(const struct aof_syncer *s)
{
    return atomic_load_explicit(&s->finished, memory_order_relaxed);
}

/* Waits for the sync. Returns its errno, or 0. */
int aof_syncer_wait(struct aof_syncer *s);
/* Ends the thread. The syncer must not be busy. */
void aof_syncer_stop(struct aof_syncer *s);
