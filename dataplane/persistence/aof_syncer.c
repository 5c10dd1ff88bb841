#include "aof_syncer.h"
#include <errno.h>
#include <unistd.h>
#include "beside.h"

static void semaphore_take(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0)
        continue;
}

static void *thread_main(void *arg)
{
    struct aof_syncer *s = arg;
    for (semaphore_take(&s->ordered); s->fd >= 0; semaphore_take(&s->ordered)) {
        s->error = fdatasync(s->fd) == 0 ? 0 : errno;
        atomic_store_explicit(&s->finished, true, memory_order_relaxed);
        sem_post(&s->done);
        mailbox_wake(s->owner);
    }
    return NULL;
}

bool aof_syncer_begin(struct aof_syncer *s, int fd, struct mailbox *owner)
{
    if (!s->started) {
        s->owner = owner;
        s->started = sem_init(&s->ordered, 0, 0) == 0 && sem_init(&s->done, 0, 0) == 0 &&
                     beside_start(&s->thread, thread_main, s);
    }
    if (!s->started)
        return false;
    s->fd = fd;
    s->busy = true;
    sem_post(&s->ordered);
    return true;
}

int aof_syncer_wait(struct aof_syncer *s)
{
    semaphore_take(&s->done);
    atomic_store_explicit(&s->finished, false, memory_order_relaxed);
    s->busy = false;
    return s->error;
}

void aof_syncer_stop(struct aof_syncer *s)
{
    if (!s->started)
        return;
    s->fd = -1;
    sem_post(&s->ordered);
    pthread_join(s->thread, NULL);
    sem_destroy(&s->ordered);
    sem_destroy(&s->done);
    s->started = false;
}
