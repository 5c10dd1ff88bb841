#include "work_dir.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "beside.h"
#include "dir_sync.h"
#include "log.h"
#include "outdated_file.h"

#define NAME_COUNT 3
#define NAME_RDB 0
#define NAME_SIZE (2 * NAME_MAX + 16)

struct place {
    char path[PATH_MAX];               /* absolute; empty: unknown */
    char names[NAME_COUNT][NAME_SIZE]; /* relative; empty: unused */
    uint64_t entries;                  /* counts the changes of the working directory */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct place place;
static _Atomic(bool) blocked; /* w: under the lock, as changes */
static _Atomic(uint64_t) changes;
static _Atomic(enum files_state) cluster_file;
static _Atomic(bool) watch_stops;

bool work_dir_enter(const char *path)
{
    pthread_mutex_lock(&lock);
    bool entered = chdir(path) == 0;
    int error = errno;
    if (entered) {
        path_absolute(place.path, sizeof(place.path), ".");
        place.entries++;
        atomic_store_explicit(&blocked, false, memory_order_relaxed);
    }
    pthread_mutex_unlock(&lock);
    errno = error;
    return entered;
}

void work_dir_names_set(const char *rdb, const char *manifest, const char *cluster)
{
    const char *const names[NAME_COUNT] = {rdb, manifest, cluster};
    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < NAME_COUNT; i++)
        snprintf(place.names[i], NAME_SIZE, "%s", names[i][0] == '/' ? "" : names[i]);
    pthread_mutex_unlock(&lock);
}

/* Returns the directory that is to replace the working directory, or -1 and the reason in error. */
static int replacement_open(const struct place *seen, char error[DIR_RESTORE_ERROR_SIZE])
{
    int fd = dir_restore(seen->path, AT_FDCWD, error);
    for (unsigned i = 0; i < NAME_COUNT && fd >= 0; i++) {
        if (seen->names[i][0] == '\0' || faccessat(fd, seen->names[i], F_OK, 0) != 0)
            continue;
        snprintf(error, DIR_RESTORE_ERROR_SIZE,
                 "%.200s is now another directory, which contains %.80s. Move that away, or "
                 "restore the previous directory",
                 seen->path, seen->names[i]);
        close(fd);
        fd = -1;
    }
    return fd;
}

/* Marks the RDB file in the working directory, which is about to be left. The AOF and nodes.conf
 * are marked by their owners. Returns that directory, or -1. */
static int former_mark(const struct place *seen)
{
    if (seen->names[NAME_RDB][0] == '\0')
        return -1;
    int fd = dir_open(AT_FDCWD, ".");
    if (fd >= 0)
        outdated_file_mark(fd, seen->names[NAME_RDB], seen->path);
    return fd;
}

/* The directory is still in use if fchdir() has failed, or CONFIG SET dir has named it. */
static void former_close(const struct place *seen, int fd)
{
    if (path_check(AT_FDCWD, ".", fd) == PATH_SAME)
        outdated_file_unmark(fd, seen->names[NAME_RDB]);
    close(fd);
}

/* Under the lock. */
static void blocked_set(bool now, const char *error)
{
    if (atomic_exchange_explicit(&blocked, now, memory_order_relaxed) == now)
        return;
    atomic_fetch_add_explicit(&changes, 1, memory_order_relaxed);
    if (now)
        log_warning("Cannot restore dir: %s. Nothing is saved until then", error);
    else
        log_notice("The path of dir can be used again");
}

/* Under the lock. */
static bool replacement_enter(int fd, char error[DIR_RESTORE_ERROR_SIZE])
{
    if (fchdir(fd) != 0) {
        snprintf(error, DIR_RESTORE_ERROR_SIZE, "cannot enter %.200s: %s", place.path,
                 strerror(errno));
        return false;
    }
    place.entries++;
    atomic_fetch_add_explicit(&changes, 1, memory_order_relaxed);
    log_warning("The directory %s (dir) was deleted or renamed. The node writes its files there "
                "again",
                place.path);
    return true;
}

bool work_dir_restore(char error[DIR_RESTORE_ERROR_SIZE])
{
    bool usable = false;
    /* Repeats if another thread has changed the working directory meanwhile. */
    for (bool outdated = true; outdated;) {
        pthread_mutex_lock(&lock);
        const struct place seen = place;
        pthread_mutex_unlock(&lock);
        bool same = seen.path[0] == '\0' || path_check(AT_FDCWD, seen.path, AT_FDCWD) == PATH_SAME;
        int fd = same ? -1 : replacement_open(&seen, error);
        int former_fd = fd < 0 ? -1 : former_mark(&seen);
        pthread_mutex_lock(&lock);
        outdated = place.entries != seen.entries;
        if (!outdated) {
            usable = same || (fd >= 0 && replacement_enter(fd, error));
            blocked_set(!usable, error);
        }
        pthread_mutex_unlock(&lock);
        if (former_fd >= 0)
            former_close(&seen, former_fd);
        if (fd >= 0)
            close(fd);
    }
    return usable;
}

static void *watch_main(void *arg)
{
    char error[DIR_RESTORE_ERROR_SIZE];
    while (!atomic_load_explicit(&watch_stops, memory_order_relaxed)) {
        (void)work_dir_restore(error);
        usleep(PATH_CHECK_US);
    }
    return NULL;
}

bool work_dir_watch_start(void)
{
    return beside_start(NULL, watch_main, NULL);
}

void work_dir_watch_stop(void)
{
    atomic_store_explicit(&watch_stops, true, memory_order_relaxed);
}

void work_dir_cluster_file_set(enum files_state state)
{
    atomic_store_explicit(&cluster_file, state, memory_order_relaxed);
}

uint64_t work_dir_changes(void)
{
    return atomic_load_explicit(&changes, memory_order_relaxed);
}

enum files_state work_dir_state(void)
{
    if (atomic_load_explicit(&blocked, memory_order_relaxed))
        return FILES_BLOCKED;
    return atomic_load_explicit(&cluster_file, memory_order_relaxed);
}
