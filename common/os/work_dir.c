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
#include "log.h"
#include "outdated_file.h"

struct place {
    char path[PATH_MAX];   /* absolute; empty: unknown */
    char stored[PATH_MAX]; /* the same, or the name after a rename that CONFIG REWRITE has stored */
    char left[PATH_MAX], left_now[PATH_MAX]; /* both names of a renamed directory that was left */
    char rdb[NAME_MAX + 1];
    uint64_t entries; /* counts the changes of the working directory */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct place place;
static char obstacle[DIR_RESTORE_ERROR_SIZE]; /* the last one that was logged; under the lock */
static _Atomic(bool) blocked;                 /* w: under the lock, as changes */
static _Atomic(uint64_t) changes;
static pthread_mutex_t check_lock = PTHREAD_MUTEX_INITIALIZER;
static struct outdated_path marked, stored_marked; /* under check_lock */
static _Atomic(bool) watch_stops;

bool work_dir_enter(const char *path)
{
    char former[PATH_MAX], now[PATH_MAX];
    pthread_mutex_lock(&lock);
    path_absolute(former, sizeof(former), ".");
    bool entered = chdir(path) == 0;
    int error = errno;
    if (entered) {
        path_absolute(now, sizeof(now), ".");
        /* Entering the same directory by its new name must not hide the rename. */
        bool leaves = place.path[0] == '\0' || strcmp(former, now) != 0;
        if (leaves && strcmp(former, place.stored) != 0) {
            strcpy(place.left, place.stored);
            strcpy(place.left_now, former);
        }
        if (leaves)
            strcpy(place.stored, strcpy(place.path, now));
        place.entries++;
        atomic_store_explicit(&blocked, false, memory_order_relaxed);
    }
    pthread_mutex_unlock(&lock);
    errno = error;
    return entered;
}

void work_dir_rdb_set(const char *name)
{
    pthread_mutex_lock(&lock);
    snprintf(place.rdb, sizeof(place.rdb), "%s", name);
    pthread_mutex_unlock(&lock);
}

void work_dir_name_store(void)
{
    pthread_mutex_lock(&lock);
    path_absolute(place.stored, sizeof(place.stored), ".");
    pthread_mutex_unlock(&lock);
}

/* Returns the directory that is to replace the working directory, or -1 and the reason in error. */
static int replacement_open(const struct place *seen, char error[DIR_RESTORE_ERROR_SIZE])
{
    int fd = dir_restore(seen->path, AT_FDCWD, error);
    if (fd < 0 || faccessat(fd, seen->rdb, F_OK, 0) != 0)
        return fd;
    snprintf(error, DIR_RESTORE_ERROR_SIZE,
             "%.200s is now another directory, which contains %.80s. Move that away", seen->path,
             seen->rdb);
    close(fd);
    return -1;
}

/* Under the lock. */
static void blocked_set(bool now, const char *error)
{
    bool was = atomic_exchange_explicit(&blocked, now, memory_order_relaxed);
    if (was != now)
        atomic_fetch_add_explicit(&changes, 1, memory_order_relaxed);
    if (now && (!was || strcmp(error, obstacle) != 0))
        log_warning("Cannot restore dir: %s. Nothing is saved until then", strcpy(obstacle, error));
    else if (was && !now)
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
    log_warning("The directory %s (dir) was deleted. The node writes its files there again",
                place.path);
    return true;
}

bool work_dir_restore(char error[DIR_RESTORE_ERROR_SIZE])
{
    char current[PATH_MAX];
    bool usable = false;
    pthread_mutex_lock(&check_lock);
    /* Repeats if the control thread has changed the working directory meanwhile. */
    for (bool outdated = true; outdated;) {
        pthread_mutex_lock(&lock);
        const struct place seen = place;
        pthread_mutex_unlock(&lock);
        bool exists = dir_locate(seen.path, AT_FDCWD, current);
        int fd = exists ? -1 : replacement_open(&seen, error);
        pthread_mutex_lock(&lock);
        outdated = place.entries != seen.entries;
        if (!outdated) {
            usable = exists || (fd >= 0 && replacement_enter(fd, error));
            blocked_set(!usable, error);
            place.left[0] = '\0';
        }
        pthread_mutex_unlock(&lock);
        if (seen.left[0] != '\0' && access(seen.left_now, F_OK) == 0)
            outdated_path_record(&marked, seen.left, seen.left_now);
        const char *now = exists ? current : seen.path;
        if (usable)
            outdated_path_record(&marked, seen.path, now);
        if (usable && strcmp(seen.stored, seen.path) != 0 && strcmp(seen.stored, now) != 0)
            outdated_path_record(&stored_marked, seen.stored, now);
        if (fd >= 0)
            close(fd);
    }
    pthread_mutex_unlock(&check_lock);
    return usable;
}

static void *watch_main(void *arg)
{
    for (; !atomic_load_explicit(&watch_stops, memory_order_relaxed); usleep(PATH_CHECK_US))
        (void)work_dir_restore((char[DIR_RESTORE_ERROR_SIZE]){0});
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

uint64_t work_dir_changes(void)
{
    return atomic_load_explicit(&changes, memory_order_relaxed);
}

bool work_dir_is_lost(void)
{
    return atomic_load_explicit(&blocked, memory_order_relaxed);
}
