#include "aof_move.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include "aof_files.h"
#include "aof_repair.h"
#include "aof_thread.h"
#include "aof_watch.h"
#include "dir_restore.h"
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"

/* Replies wait for at most this much copying. */
#define STEP_BYTES ((uint64_t)4 << 20)

/* ---- references ---- */

const char *aof_name_with(const struct aof *a, const char *suffix, char name[AOF_SUFFIXED_SIZE])
{
    snprintf(name, AOF_SUFFIXED_SIZE, "%s.%.10s", a->name, suffix);
    return name;
}

static bool is_directory(int fd, const char *path)
{
    struct stat opened, named;
    return fstat(fd, &opened) == 0 && stat(path, &named) == 0 && stat_is_same_file(&opened, &named);
}

/* As aof_moved_to(), for any directory. */
static bool reference_read(const struct aof *a, int folder_fd, char path[PATH_MAX])
{
    char name[AOF_SUFFIXED_SIZE], text[2 * PATH_MAX] = "", *rest;
    if (faccessat(folder_fd, aof_name_with(a, "manifest", name), F_OK, 0) == 0)
        return false;
    int fd = openat(folder_fd, aof_name_with(a, "moved", name), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT)
        return false;
    if (fd >= 0) {
        (void)!read(fd, text, sizeof(text) - 1);
        close(fd);
    }
    const char *target = strtok_r(text, "\r\n", &rest), *own = strtok_r(NULL, "\r\n", &rest);
    /* A node that started from a copy of the directory would take the files from their owner. */
    bool valid = target && (!own || is_directory(folder_fd, own));
    snprintf(path, PATH_MAX, "%s", valid ? target : "");
    return true;
}

bool aof_moved_to(const struct aof *a, char path[PATH_MAX])
{
    return reference_read(a, a->folder_fd, path);
}

bool aof_leads_to(const struct aof *a, const char *from, const char *to)
{
    char path[PATH_MAX];
    bool arrived = false, moved = to[0] != '\0';
    for (unsigned moves = 0; moves < AOF_MOVES_MAX && moved; moves++, from = path) {
        int fd = dir_open(AT_FDCWD, from);
        if (fd < 0)
            return false;
        arrived = is_directory(fd, to);
        moved = !arrived && reference_read(a, fd, path);
        close(fd);
    }
    return arrived;
}

void aof_moved_forget(const struct aof *a)
{
    char name[AOF_SUFFIXED_SIZE];
    (void)unlinkat(a->folder_fd, aof_name_with(a, "moved", name), 0);
}

/* Replaces the reference atomically and durably. Returns false, with errno, on failure. */
[[nodiscard]] static bool reference_write(const struct aof *a, const char *path)
{
    char name[AOF_SUFFIXED_SIZE], temporary[AOF_SUFFIXED_SIZE];
    int fd = openat(a->folder_fd, aof_name_with(a, "moved.tmp", temporary),
                    O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0)
        return false;
    char text[2 * PATH_MAX + 2];
    snprintf(text, sizeof(text), "%s\n%s\n", path, a->path);
    bool good = file_write_all(fd, slice_str(text)) && fsync(fd) == 0;
    close(fd);
    return good &&
           renameat(a->folder_fd, temporary, a->folder_fd, aof_name_with(a, "moved", name)) == 0 &&
           aof_directory_sync(a);
}

/* Replaces the old files with a reference to the new ones. */
static void origin_retire(const struct aof *a, const char *path)
{
    char name[AOF_SUFFIXED_SIZE];
    bool good = reference_write(a, path) &&
                unlinkat(a->folder_fd, aof_name_with(a, "manifest", name), 0) == 0 &&
                aof_directory_sync(a);
    if (!good && errno != ENOENT)
        log_warning("Cannot record the move of the append-only file in %s: %s. Run CONFIG REWRITE, "
                    "because the node cannot start from that directory any more",
                    a->path, strerror(errno));
    /* Also after a failure: a start must not load outdated files. */
    for (size_t i = 0; i < a->manifest.count; i++)
        aof_file_remove(a, a->manifest.files[i].name);
    (void)aof_directory_sync(a); /* the sync above has reported a failing directory */
}

/* ---- when to move ---- */

void aof_path_set(struct aof *a, const char *path)
{
    pthread_mutex_lock(&a->path_lock);
    snprintf(a->path, sizeof(a->path), "%s", path);
    pthread_mutex_unlock(&a->path_lock);
}

/* Creates the directory with a reference to path. Fails with EEXIST if it has another AOF. */
static bool reference_create(struct aof *to, const char *folder, const char *path)
{
    char name[AOF_SUFFIXED_SIZE], other[PATH_MAX];
    if ((mkdir(folder, DATA_DIRECTORY_MODE) != 0 && errno != EEXIST) || !dir_sync_of(folder) ||
        (to->folder_fd = dir_open(AT_FDCWD, folder)) < 0)
        return false;
    bool taken = faccessat(to->folder_fd, aof_name_with(to, "manifest", name), F_OK, 0) == 0 ||
                 (aof_moved_to(to, other) && access(other, F_OK) == 0);
    strcpy(to->path, folder);
    errno = EEXIST;
    bool good = !taken && reference_write(to, path);
    int error = errno;
    close(to->folder_fd);
    errno = error;
    return good;
}

bool aof_dir_prepare(struct aof *a, const struct config *config)
{
    char folder[PATH_MAX], path[PATH_MAX];
    struct aof to = {.folder_fd = -1};
    /* The AOF thread records this too, but a restart can come before it has stopped. */
    if (!config->appendonly &&
        snprintf(path, sizeof(path), "%s/%s/%s." AOF_COVERS_SUFFIX, config->dir,
                 config->appenddirname, config->appendfilename) < PATH_MAX)
        aof_covers_write(AT_FDCWD, path, (struct aof_covers){});
    if (!aof_is_on(a) || !atomic_load_explicit(&a->opened, memory_order_acquire))
        return true;
    aof_names_set(&to, config);
    snprintf(folder, sizeof(folder), "%s/%s", config->dir, to.folder);
    pthread_mutex_lock(&a->path_lock);
    memcpy(path, a->path, sizeof(path));
    pthread_mutex_unlock(&a->path_lock);
    /* The path is outdated if the directory was renamed, or if a move has just ended. */
    bool good = access(path, F_OK) != 0 || aof_leads_to(&to, folder, path) ||
                aof_leads_to(&to, path, folder) || reference_create(&to, folder, path);
    aof_dir_check(a);
    return good;
}

void aof_dir_check(struct aof *a)
{
    atomic_store_explicit(&a->dir_unchecked, true, memory_order_release);
}

static bool dir_has_reference(const struct aof *a)
{
    return aof_leads_to(a, a->folder, a->path);
}

/* Returns true if the open directory is not appenddirname in the current dir. A directory that was
 * deleted is restored instead (aof_watch.h). */
static bool is_elsewhere(const struct aof *a)
{
    return a->folder_fd >= 0 && !is_directory(a->folder_fd, a->folder) &&
           path_check(AT_FDCWD, a->path, a->folder_fd) == PATH_SAME;
}

/* A running rewrite may be a move to the previous dir, so the check waits for its end. */
void aof_dir_follow(struct aof *a)
{
    if (atomic_load_explicit(&a->dir_unchecked, memory_order_relaxed) &&
        !atomic_load_explicit(&a->rewriting, memory_order_relaxed) &&
        atomic_exchange_explicit(&a->dir_unchecked, false, memory_order_acquire) &&
        is_elsewhere(a) && dir_has_reference(a))
        atomic_store_explicit(&a->scheduled, true, memory_order_relaxed);
}

/* ---- the new directory ---- */

int aof_base_place(struct aof *a, char name[AOF_NAME_SIZE], char error[AOF_ERROR_SIZE])
{
    if (aof_is_lost(a)) {
        snprintf(error, AOF_ERROR_SIZE, "the files were deleted or replaced");
        return -1;
    }
    bool requested = atomic_exchange_explicit(&a->may_move, false, memory_order_relaxed);
    if (!is_elsewhere(a) || !(requested || dir_has_reference(a))) {
        aof_base_name(a, name);
        return a->folder_fd;
    }
    struct aof *to = a->destination = aof_new();
    if (!to) {
        snprintf(error, AOF_ERROR_SIZE, "out of memory");
        return -1;
    }
    memcpy(to->name, a->name, sizeof(to->name));
    memcpy(to->folder, a->folder, sizeof(to->folder));
    if (!aof_files_open(to, AOF_TO_DETACH, error) ||
        !(aof_is_empty(to, 0) || aof_files_keep(to, error)))
        return -1;
    if (!reference_write(to, a->path)) {
        snprintf(error, AOF_ERROR_SIZE, "cannot write to %.256s: %s", to->path, strerror(errno));
        return -1;
    }
    uint64_t seq = atomic_load_explicit(&a->base_seq, memory_order_relaxed);
    if (seq > atomic_load_explicit(&to->base_seq, memory_order_relaxed))
        atomic_store_explicit(&to->base_seq, seq, memory_order_relaxed);
    aof_base_name(to, name);
    return to->folder_fd;
}

/* Extends the copy of the last incremental file to that size, durably. */
[[nodiscard]] static bool incr_copy(const struct aof *a, struct aof *to, uint64_t size)
{
    uint8_t chunk[32 << 10];
    while (to->fd_size < size) {
        ssize_t len = pread(a->fd, chunk, sizeof(chunk), (off_t)to->fd_size);
        if (len <= 0 || !file_write_all(to->fd, slice_from(chunk, (size_t)len)))
            return false;
        to->fd_size += (uint64_t)len;
    }
    return fdatasync(to->fd) == 0;
}

/* The old file grows by less than each step copies, so the copy catches up. */
static bool incr_transfer(struct aof *a, struct aof *to)
{
    while (to->fd_size + STEP_BYTES < a->fd_size) {
        if (!incr_copy(a, to, to->fd_size + STEP_BYTES))
            return false;
        (void)aof_copy(a, STEP_BYTES / 2);
        aof_sync_now(a);
    }
    aof_sync_now(a);
    return incr_copy(a, to, a->fd_size);
}

/* Completes the new directory. The numbers of the files continue those of both directories. */
static bool destination_commit(struct aof *a, struct aof *to)
{
    struct aof_manifest replaced = to->manifest;
    struct aof_file base = {.seq = atomic_load_explicit(&to->base_seq, memory_order_relaxed) + 1,
                            .type = AOF_BASE};
    uint64_t seq = aof_manifest_seq(&replaced, AOF_INCR) + 1;
    aof_base_name(to, base.name);
    to->manifest = (struct aof_manifest){0};
    bool good = a->rewrite_seq > 0 && aof_manifest_add(&to->manifest, &base) &&
                aof_incr_create(to, seq > a->rewrite_seq ? seq : a->rewrite_seq) &&
                incr_transfer(a, to) && aof_manifest_write(to);
    if (good && !aof_directory_sync(to))
        aof_fatal(to, "synced");
    if (!good) {
        log_warning("Cannot move the append-only file to %s: %s", to->path, strerror(errno));
        aof_file_remove(to, base.name);
    }
    const struct aof_manifest *unused = good ? &replaced : &to->manifest;
    for (size_t i = 0; i < unused->count; i++)
        aof_file_remove(to, unused->files[i].name);
    aof_manifest_free(&replaced);
    return good;
}

static void destination_adopt(struct aof *a, struct aof *to)
{
    aof_files_close(a);
    a->fd = to->fd;
    a->folder_fd = to->folder_fd;
    a->lock_fd = to->lock_fd;
    a->fd_seq = to->fd_seq;
    a->manifest = to->manifest;
    a->manifest_checksum = to->manifest_checksum;
    memcpy(a->watch.home, to->watch.home, sizeof(a->watch.home));
    a->allocated_size = a->fd_size;
    aof_path_set(a, to->path);
    atomic_store_explicit(&a->watch.directory, dir_identity(a->folder_fd), memory_order_relaxed);
    to->fd = to->folder_fd = to->lock_fd = -1;
    to->manifest = (struct aof_manifest){0};
    aof_moved_forget(a);
    aof_doubt_end(a);
    log_notice("The append-only file has moved to %s", a->path);
}

bool aof_move_finish(struct aof *a, bool has_base)
{
    struct aof *to = a->destination;
    bool moved = has_base && destination_commit(a, to);
    if (moved) {
        origin_retire(a, to->path);
        destination_adopt(a, to);
    }
    a->destination = NULL;
    aof_free(to);
    return moved;
}
