#include "aof_watch.h"
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_move.h"
#include "aof_thread.h"
#include "clock.h"
#include "dir_restore.h"
#include "file_mode.h"
#include "log.h"
#include "rdb_crc.h"
#include "work_dir.h"

static_assert(AOF_ERROR_SIZE >= DIR_RESTORE_ERROR_SIZE, "the buffer is passed to dir_restore()");

/* The worst state among some files. */
struct finding {
    enum path_state state;
    char name[AOF_SUFFIXED_SIZE]; /* of the first file in that state */
};

static void finding_add(struct finding *f, enum path_state state, const char *name)
{
    if (state <= f->state)
        return;
    f->state = state;
    snprintf(f->name, sizeof(f->name), "%s", name);
}

/* ---- the files in the open directory ---- */

static int64_t modified_ns(const struct stat *file)
{
    return file->st_mtim.tv_sec * INT64_C(1000000000) + file->st_mtim.tv_nsec;
}

/* The size detects a file that was overwritten in place. A failed write may have left a part. */
static enum path_state open_file_check(const struct aof *a, const struct stat *found,
                                       const struct stat *opened)
{
    uint64_t size = (uint64_t)found->st_size;
    bool may_be_longer = atomic_load_explicit(&a->failed, memory_order_relaxed);
    bool size_fits = size == a->fd_size || (may_be_longer && size > a->fd_size);
    return stat_is_same_file(found, opened) && size_fits ? PATH_SAME : PATH_REPLACED;
}

/* Some file systems renumber the inodes of closed files, so the time identifies them too. */
static enum path_state closed_file_check(const struct aof_file_seen *seen, const struct stat *found)
{
    bool same = (uint64_t)found->st_size == seen->size &&
                (found->st_ino == seen->inode || modified_ns(found) == seen->modified_ns);
    return same ? PATH_SAME : PATH_REPLACED;
}

/* opened: the status of a->fd if that is this file, otherwise NULL. */
static enum path_state file_check(const struct aof *a, struct aof_file *file,
                                  const struct stat *opened)
{
    struct aof_file_seen *seen = &file->seen;
    struct stat found;
    if (opened)
        *seen = (struct aof_file_seen){true, opened->st_ino, a->fd_size, modified_ns(opened)};
    if (fstatat(a->folder_fd, file->name, &found, 0) != 0)
        return path_error_is_loss(errno) ? PATH_MISSING : PATH_SAME;
    if (opened)
        return open_file_check(a, &found, opened);
    if (!seen->known)
        *seen = (struct aof_file_seen){true, found.st_ino, (uint64_t)found.st_size,
                                       modified_ns(&found)};
    return closed_file_check(seen, &found);
}

/* Until the new base is installed, only the new incremental file must exist. */
static void data_files_check(struct aof *a, struct finding *f)
{
    struct stat status;
    bool is_open = a->fd >= 0 && fstat(a->fd, &status) == 0;
    for (size_t i = 0; i < a->manifest.count; i++) {
        struct aof_file *file = &a->manifest.files[i];
        bool appended = is_open && file->type == AOF_INCR && file->seq == a->fd_seq;
        enum path_state state = file_check(a, file, appended ? &status : NULL);
        if (state != PATH_MISSING || appended || !aof_is_restoring(a))
            finding_add(f, state, file->name);
    }
}

/* Compares the contents, because a save touches the manifest, and another has the same size. */
static enum path_state manifest_check(const struct aof *a, const char *name)
{
    uint8_t chunk[4096];
    uint64_t checksum = 0;
    ssize_t len;
    int fd = openat(a->folder_fd, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return path_error_is_loss(errno) ? PATH_MISSING : PATH_SAME;
    while ((len = read(fd, chunk, sizeof(chunk))) > 0)
        checksum = rdb_crc(checksum, chunk, (size_t)len);
    close(fd);
    return len < 0 || checksum == a->manifest_checksum ? PATH_SAME : PATH_REPLACED;
}

/* Makes sure that a->lock_fd is the lock file of that directory. Returns false, with the reason in
 * error, if the file cannot be opened or another process has locked it. */
static bool lock_restore(struct aof *a, int folder_fd, char error[AOF_ERROR_SIZE])
{
    char name[AOF_SUFFIXED_SIZE];
    aof_name_with(a, "lock", name);
    if (a->lock_fd >= 0 && path_check(folder_fd, name, a->lock_fd) == PATH_SAME)
        return true;
    int fd = openat(folder_fd, name, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0) {
        snprintf(error, AOF_ERROR_SIZE, "cannot create %.200s: %s", name, strerror(errno));
        return false;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        snprintf(error, AOF_ERROR_SIZE, "another node has locked %.200s", name);
        close(fd);
        return false;
    }
    if (a->lock_fd >= 0)
        close(a->lock_fd);
    a->lock_fd = fd;
    if (aof_lock_mark(a))
        return true;
    /* A start would take an empty lock file for that of an old release. */
    snprintf(error, AOF_ERROR_SIZE, "cannot write %.200s: %s", name, strerror(errno));
    unlinkat(folder_fd, name, 0);
    close(fd);
    a->lock_fd = -1;
    return false;
}

/* ---- noticing a loss ---- */

/* Records a new name of the directory. Returns false if it was deleted, or no path leads to it. */
static bool directory_follow(struct aof *a)
{
    char path[PATH_MAX], real[PATH_MAX];
    path_absolute(path, sizeof(path), a->folder);
    /* A rename of dir itself is marked by work_dir.h. */
    if (path_check(AT_FDCWD, path, a->folder_fd) == PATH_SAME)
        memcpy(a->watch.home, path, sizeof(path));
    else if (!dir_locate(a->watch.home, a->folder_fd, path))
        return false;
    outdated_path_record(&a->watch.marked, a->watch.home, path);
    /* A rewrite's writer thread reads a->path. */
    if (path_check(AT_FDCWD, a->path, a->folder_fd) != PATH_SAME &&
        !atomic_load_explicit(&a->rewriting, memory_order_seq_cst) && realpath(path, real))
        aof_path_set(a, real);
    return true;
}

/* While the AOF is disjoint, the manifest in memory is not the one on disk. */
static bool manifest_restore(struct aof *a, const char *name)
{
    if (a->disjoint || aof_is_restoring(a) || !foreign_file_keep(a->folder_fd, name) ||
        !aof_manifest_write(a) || !aof_directory_sync(a))
        return false;
    log_warning("%s was deleted or replaced, and has been written again", name);
    return true;
}

/* Also restores the lock file and the manifest, if nothing else is lost. */
static struct finding files_check(struct aof *a)
{
    char manifest[AOF_SUFFIXED_SIZE], lock[AOF_SUFFIXED_SIZE], error[AOF_ERROR_SIZE];
    struct finding f = {.state = PATH_SAME};
    if (!directory_follow(a))
        finding_add(&f, PATH_MISSING, "the directory");
    data_files_check(a, &f);
    enum path_state listed = manifest_check(a, aof_name_with(a, "manifest", manifest));
    if (f.state == PATH_SAME && a->lock_fd >= 0 && !lock_restore(a, a->folder_fd, error))
        finding_add(&f, PATH_REPLACED, aof_name_with(a, "lock", lock));
    if (listed == PATH_SAME || (listed == PATH_MISSING && aof_is_restoring(a)))
        return f;
    if (f.state != PATH_SAME || !manifest_restore(a, manifest))
        finding_add(&f, listed, manifest);
    return f;
}

bool aof_watch_check(struct aof *a)
{
    if (aof_is_lost(a))
        return false;
    if (a->folder_fd < 0)
        return true;
    a->watch.checked_us = clock_now_us();
    struct finding f = files_check(a);
    if (f.state == PATH_SAME)
        return true;
    a->watch.replaced = f.state == PATH_REPLACED;
    /* In this order: an lcore that sees the gap must not start a rewrite yet, and a shutdown that
     * sees it must wait. */
    atomic_store_explicit(&a->watch.lost, true, memory_order_seq_cst);
    atomic_store_explicit(&a->watch.restoring, true, memory_order_release);
    atomic_fetch_add_explicit(&a->watch.losses, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&a->breaks, 1, memory_order_release);
    log_warning("The append-only file in %s is lost: %s was %s. It lacks the dataset until a "
                "rewrite has restored it",
                a->path, f.name, a->watch.replaced ? "replaced" : "deleted or renamed");
    return false;
}

bool aof_watch_poll(struct aof *a)
{
    if (clock_now_us() - a->watch.checked_us >= PATH_CHECK_US)
        return aof_watch_check(a);
    return !aof_is_lost(a);
}

/* ---- restoring the directory ---- */

/* Leaves the thread as it is before the first cut. */
static void appending_stop(struct aof *a)
{
    atomic_store_explicit(&a->follows, UINT64_MAX, memory_order_release);
    aof_sync_abandon(a);
    if (a->log.block)
        chain_reader_close(&a->log);
    if (a->fd >= 0)
        aof_close_large(a->fd);
    a->fd = -1;
}

/* Returns true, and sets error, if the open directory has files that have replaced this node's. */
static bool has_replaced_files(struct aof *a, char error[AOF_ERROR_SIZE])
{
    char manifest[AOF_SUFFIXED_SIZE];
    struct finding f = {.state = PATH_SAME};
    data_files_check(a, &f);
    finding_add(&f, manifest_check(a, aof_name_with(a, "manifest", manifest)), manifest);
    if (f.state != PATH_REPLACED)
        return false;
    a->watch.replaced = true;
    snprintf(error, AOF_ERROR_SIZE,
             "%.200s/%.200s is not the file that this node wrote. Move it away", a->path, f.name);
    return true;
}

/* Returns true if that directory has an AOF, parts of one, or a reference to another than ours. */
static bool has_other_aof(const struct aof *a, int folder_fd)
{
    char manifest[AOF_SUFFIXED_SIZE], target[PATH_MAX];
    struct aof other = {.folder_fd = folder_fd};
    memcpy(other.name, a->name, sizeof(other.name));
    return aof_has_data(&other, "", (char[AOF_ERROR_SIZE]){0}) ||
           faccessat(folder_fd, aof_name_with(a, "manifest", manifest), F_OK, 0) == 0 ||
           (aof_moved_to(&other, target) && strcmp(target, a->path) != 0);
}

/* Continues in the directory at path, on the mount of former_fd, unless it has another AOF. */
static bool directory_adopt(struct aof *a, const char *path, int former_fd,
                            char error[AOF_ERROR_SIZE])
{
    int fd = dir_restore(path, former_fd, error);
    if (fd < 0)
        return false;
    bool taken = has_other_aof(a, fd);
    if (taken)
        snprintf(error, AOF_ERROR_SIZE,
                 "%.200s is now another directory with AOF files. Move it away", path);
    if (taken || !lock_restore(a, fd, error)) {
        close(fd);
        return false;
    }
    close(a->folder_fd);
    a->folder_fd = fd;
    atomic_store_explicit(&a->watch.directory, dir_identity(fd), memory_order_relaxed);
    return true;
}

/* After CONFIG SET dir, the AOF continues in the new dir if the previous one was deleted, which
 * must not return. BGREWRITEAOF also moves it there from a place that stays unusable. */
static bool place_restore(struct aof *a, char error[AOF_ERROR_SIZE])
{
    char path[PATH_MAX];
    const char *home = a->watch.home;
    bool exists = directory_follow(a);
    bool may_stay = exists || access(dirname(strcpy(path, home)), F_OK) == 0;
    if (exists ? !has_replaced_files(a, error) && lock_restore(a, a->folder_fd, error)
               : may_stay && directory_adopt(a, home, a->folder_fd, error))
        return true;
    path_absolute(path, sizeof(path), a->folder);
    bool requested = atomic_load_explicit(&a->may_move, memory_order_relaxed);
    if ((may_stay && (!requested || strcmp(path, home) == 0)) ||
        !directory_adopt(a, path, AT_FDCWD, error))
        return false;
    log_warning("The append-only file continues in %s. If dir has changed, run CONFIG REWRITE, "
                "because a start in the previous dir does not find it",
                path);
    return true;
}

static void restore(struct aof *a)
{
    char error[AOF_ERROR_SIZE];
    appending_stop(a);
    if (atomic_load_explicit(&a->rewriting, memory_order_seq_cst))
        return; /* the first lcore aborts that rewrite */
    if (!work_dir_restore(error) || !place_restore(a, error)) {
        atomic_store_explicit(&a->error, 0, memory_order_relaxed);
        (void)aof_trouble(a, "restored", error);
        return;
    }
    (void)directory_follow(a);
    atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
    atomic_store_explicit(&a->watch.lost, false, memory_order_seq_cst);
    aof_error_clear(a);
}

void aof_watch_run(struct aof *a)
{
    bool requested = atomic_load_explicit(&a->watch.requested, memory_order_relaxed);
    if (requested) /* a shutdown must not precede the marker of a renamed dir */
        (void)work_dir_restore((char[DIR_RESTORE_ERROR_SIZE]){0});
    bool intact = requested ? aof_watch_check(a) : aof_watch_poll(a);
    if (requested)
        atomic_store_explicit(&a->watch.requested, false, memory_order_release);
    if (!intact && !atomic_load_explicit(&a->stop, memory_order_relaxed))
        restore(a);
}

void aof_watch_base_installed(struct aof *a)
{
    if (!aof_is_lost(a))
        atomic_store_explicit(&a->watch.restoring, false, memory_order_release);
}

void aof_watch_reset(struct aof *a)
{
    a->watch.checked_us = 0;
    atomic_store_explicit(&a->watch.lost, false, memory_order_relaxed);
    atomic_store_explicit(&a->watch.restoring, false, memory_order_relaxed);
}

void aof_watch_request(struct aof *a)
{
    atomic_store_explicit(&a->watch.requested, true, memory_order_relaxed);
    mailbox_wake(&a->orders);
}

bool aof_watch_is_pending(const struct aof *a)
{
    return aof_is_on(a) && atomic_load_explicit(&a->opened, memory_order_relaxed) &&
           atomic_load_explicit(&a->watch.requested, memory_order_acquire);
}
