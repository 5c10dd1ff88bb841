#include "replicas_marker.h"
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "dir_sync.h"
#include "file_mode.h"
#include "log.h"
#include "reserve.h"
#include "work_dir.h"

struct marker_job {
    pthread_t thread;
    const char *path;
    bool wanted;
    int error;          /* errno; 0: done */
    _Atomic(bool) over; /* release: after error */
};

/* ---- the helper ---- */

[[nodiscard]] static int marker_write(const char *path)
{
    static const char text[] =
        "Replicas of this node have data that is in no file here: see empty-primary-restart.\n";
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0)
        return errno;
    int error = write(fd, text, sizeof(text) - 1) < 0 ? errno : 0;
    if (fsync(fd) != 0 && error == 0)
        error = errno;
    close(fd);
    /* A disk that is full, or a quota, may leave it empty, which is as good. */
    return error == ENOSPC || error == EDQUOT ? 0 : error;
}

static void *job_main(void *arg)
{
    struct marker_job *job = arg;
    if (!work_dir_restore((char[DIR_RESTORE_ERROR_SIZE]){0}))
        job->error = ESTALE; /* the path may lead to another node's marker */
    else if (job->wanted)
        job->error = marker_write(job->path);
    else
        job->error = unlink(job->path) != 0 && errno != ENOENT ? errno : 0;
    if (job->error == 0 && !dir_sync_of(job->path))
        job->error = errno;
    atomic_store_explicit(&job->over, true, memory_order_release);
    return NULL;
}

/* ---- the control thread ---- */

static void job_start(struct replicas_marker *m, bool wanted)
{
    struct marker_job *job = must_calloc(1, sizeof(*job));
    job->path = m->path;
    job->wanted = wanted;
    m->job = job;
    if (pthread_create(&job->thread, NULL, job_main, job) == 0)
        return;
    m->job = NULL; /* no thread is to be had: later */
    free(job);
}

static void job_take(struct replicas_marker *m, uint64_t now_us)
{
    struct marker_job *job = m->job;
    pthread_join(job->thread, NULL);
    m->job = NULL;
    if (job->error == 0)
        m->there = job->wanted;
    else
        m->retry_us = now_us + MARKER_RETRY_US;
    if (job->error != 0 && !m->failed)
        log_warning("The marker file %s (see empty-primary-restart) can't be %s: %s", m->path,
                    job->wanted ? "written" : "removed", strerror(job->error));
    m->failed = job->error != 0;
    free(job);
}

bool replicas_marker_open(struct replicas_marker *m, const char *path)
{
    if (m->job != NULL)
        return false;
    snprintf(m->path, sizeof(m->path), "%s", path);
    m->there = access(path, F_OK) == 0;
    m->retry_us = 0;
    return true;
}

void replicas_marker_want(struct replicas_marker *m, bool wanted, uint64_t now_us)
{
    if (m->job != NULL && atomic_load_explicit(&m->job->over, memory_order_acquire))
        job_take(m, now_us);
    if (m->job == NULL && m->dir_changes != work_dir_changes()) {
        m->dir_changes = work_dir_changes();
        m->failed |= m->there;
        m->retry_us = 0;
    }
    /* After an error either may be there. */
    if (m->job == NULL && (m->there != wanted || m->failed) && now_us >= m->retry_us)
        job_start(m, wanted);
}

void replicas_marker_close(struct replicas_marker *m)
{
    if (m->job != NULL)
        job_take(m, 0);
}
