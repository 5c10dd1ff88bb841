#include "aof_syncer.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include "beside.h"
#include "clock.h"

static void semaphore_take(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0)
        continue;
}

static void *thread_main(void *arg)
{
    struct aof_syncer *s = arg;
    for (semaphore_take(&s->ordered); !s->stops; semaphore_take(&s->ordered)) {
        uint64_t start_us = clock_now_us();
        s->error = fdatasync(s->fd) == 0 ? 0 : errno;
        s->took_us = clock_now_us() - start_us;
        atomic_store_explicit(&s->finished, true, memory_order_relaxed);
        sem_post(&s->done);
        mailbox_wake(s->owner);
    }
    return NULL;
}

void aof_syncers_open(struct aof_syncers *all, int directory, const char *name, int fd)
{
    struct stat wanted, found;
    while (all->opened < AOF_SYNCERS && fstat(fd, &wanted) == 0) {
        int own = openat(directory, name, O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC);
        if (own < 0)
            return;
        if (fstat(own, &found) != 0 || found.st_ino != wanted.st_ino) {
            close(own);
            return;
        }
        all->ring[all->opened++].fd = own;
    }
}

void aof_syncers_close(struct aof_syncers *all)
{
    while (all->opened > 0)
        close(all->ring[--all->opened].fd);
}

void aof_syncers_stop(struct aof_syncers *all)
{
    aof_syncers_close(all);
    for (struct aof_syncer *s = all->ring; s < all->ring + AOF_SYNCERS && s->started; s++) {
        s->stops = true;
        sem_post(&s->ordered);
        pthread_join(s->thread, NULL);
        sem_destroy(&s->ordered);
        sem_destroy(&s->done);
        s->started = s->stops = false;
    }
}

bool aof_syncers_begin(struct aof_syncers *all, struct aof_point point, struct mailbox *owner)
{
    if (all->busy == all->opened)
        return false;
    struct aof_syncer *s = &all->ring[(all->first + all->busy) % all->opened];
    if (!s->started) {
        s->owner = owner;
        s->started = sem_init(&s->ordered, 0, 0) == 0 && sem_init(&s->done, 0, 0) == 0 &&
                     beside_start(&s->thread, thread_main, s);
    }
    if (!s->started)
        return false;
    s->point = point;
    all->busy++;
    sem_post(&s->ordered);
    return true;
}

const struct aof_syncer *aof_syncers_take(struct aof_syncers *all)
{
    struct aof_syncer *s = &all->ring[all->first];
    semaphore_take(&s->done);
    atomic_store_explicit(&s->finished, false, memory_order_relaxed);
    /* Syncs that do not overlap all use the first thread. */
    all->first = --all->busy > 0 ? (all->first + 1) % all->opened : 0;
    return s;
}
