#include "nodes_file.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include "dir_sync.h"
#include "file_mode.h"
#include "file_write.h"
#include "log.h"
#include "nodes_conf.h"
#include "outdated_file.h"
#include "rdb_crc.h"
#include "startup_retry.h"
#include "reserve.h"
#include "work_dir.h"

struct nodes_file {
    int folder_fd, lock_fd;
    int current_fd; /* holds the lock of the file itself; -1: there is none yet */
    char path[PATH_MAX], folder[PATH_MAX]; /* as they were given */
    char name[NAME_MAX + 1], tmp_name[NAME_MAX + 1], lock_name[NAME_MAX + 1];
    struct nodes_file *copy;     /* in the next working directory; NULL: there was none */
    struct stat refused;         /* the last directory that could not get a copy */
    struct outdated_path marked; /* the directory of an absolute path */
    uint64_t checksum;           /* of the text that was last read or written */
    bool abandoned;              /* a copy whose last replacement has failed */
};

static bool fail(const struct nodes_file *f, char *err, const char *what)
{
    snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s: %s: %s", f->path, what, strerror(errno));
    return false;
}

static void close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* ---- opening ---- */

static bool name_join(char to[NAME_MAX + 1], const char *name, const char *suffix)
{
    return snprintf(to, NAME_MAX + 1, "%s%s", name, suffix) <= NAME_MAX;
}

static bool split_path(struct nodes_file *f, const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;
    size_t folder_len = slash ? (size_t)(slash - path) : 0;
    errno = ENAMETOOLONG;
    if (strlen(path) >= PATH_MAX || !name_join(f->name, name, "") ||
        !name_join(f->tmp_name, name, ".tmp") || !name_join(f->lock_name, name, ".lock"))
        return false;
    memcpy(f->folder, path, folder_len);
    strcpy(f->folder + folder_len, slash == path ? "/" : folder_len == 0 ? "." : "");
    strcpy(f->path, path);
    errno = EISDIR;
    return name[0] != '\0';
}

static int lock_soon(int fd)
{
    unsigned waited_ms = 0;
    int done;
    do
        done = flock(fd, LOCK_EX | LOCK_NB);
    while (done != 0 && errno == EWOULDBLOCK && startup_retry_wait(&waited_ms));
    return done;
}

/* Exclusive. A descriptor for reading does, and lets the file system become read-only; but NFS
 * (EBADF) locks only what is open for writing. */
static bool lock(struct nodes_file *f, const char *name, int *fd, char *err)
{
    int done = lock_soon(*fd);
    if (done != 0 && errno == EBADF) {
        close(*fd);
        *fd = openat(f->folder_fd, name, O_RDWR | O_NONBLOCK | O_CLOEXEC);
        if (*fd < 0)
            return fail(f, err, "can't open the file for writing");
        done = lock_soon(*fd);
    }
    if (done == 0)
        return true;
    if (errno != EWOULDBLOCK)
        return fail(f, err, "can't lock the file");
    snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s is in use by another node", f->path);
    return false;
}

static bool lock_take(struct nodes_file *f, char *err)
{
    if (f->lock_fd >= 0 && path_check(f->folder_fd, f->lock_name, f->lock_fd) == PATH_SAME)
        return true;
    int fd = openat(f->folder_fd, f->lock_name, O_RDONLY | O_CREAT | O_CLOEXEC, DATA_FILE_MODE);
    if (fd < 0)
        return fail(f, err, "can't open the lock file");
    if (!lock(f, f->lock_name, &fd, err)) {
        close_fd(&fd);
        return false;
    }
    close_fd(&f->lock_fd);
    f->lock_fd = fd;
    return true;
}

/* The file itself, if there is one. */
static bool open_current(struct nodes_file *f, bool locks, char *err)
{
    struct stat st;
    f->current_fd = openat(f->folder_fd, f->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (f->current_fd < 0)
        return errno == ENOENT || fail(f, err, "can't open the file");
    if (fstat(f->current_fd, &st) != 0)
        return fail(f, err, "can't stat the file");
    if (!S_ISREG(st.st_mode)) {
        snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s is not a regular file", f->path);
        return false;
    }
    return !locks || lock(f, f->name, &f->current_fd, err);
}

static bool open_folder(struct nodes_file *f, const char *path, char *err)
{
    if (!split_path(f, path))
        return fail(f, err, "invalid file name");
    f->folder_fd = dir_open(AT_FDCWD, f->folder);
    return f->folder_fd >= 0 || fail(f, err, "can't open the directory");
}

/* Returns false if the file cannot be read. */
static bool checksum_read(int fd, uint64_t *checksum)
{
    uint8_t chunk[4096];
    ssize_t len;
    *checksum = 0;
    for (off_t at = 0; (len = pread(fd, chunk, sizeof(chunk), at)) > 0 && at <= NODES_CONF_SIZE_MAX;
         at += len)
        *checksum = rdb_crc(*checksum, chunk, (size_t)len);
    return len >= 0;
}

static bool open_all(struct nodes_file *f, const char *path, char *err)
{
    if (!open_folder(f, path, err) || !lock_take(f, err) || !open_current(f, true, err))
        return false;
    if (f->current_fd >= 0)
        (void)checksum_read(f->current_fd, &f->checksum);
    (void)unlinkat(f->folder_fd, f->tmp_name, 0);
    return true;
}

/* Without its lock file: it could be made. */
static bool look_at_all(struct nodes_file *f, const char *path, char *err)
{
    if (!open_folder(f, path, err))
        return false;
    if (faccessat(f->folder_fd, f->lock_name, R_OK, 0) != 0 &&
        (errno != ENOENT || faccessat(f->folder_fd, ".", W_OK | X_OK, 0) != 0))
        return fail(f, err, "can't open the lock file");
    return open_current(f, false, err);
}

static struct nodes_file *file_new(bool (*open_it)(struct nodes_file *f, const char *path,
                                                   char *err),
                                   const char *path, char *err)
{
    struct nodes_file *f = must_calloc(1, sizeof(*f));
    f->folder_fd = f->lock_fd = f->current_fd = -1;
    if (open_it(f, path, err))
        return f;
    nodes_file_close(f);
    return NULL;
}

/* Returns f, or closes it and returns NULL if a start must not use the file. */
static struct nodes_file *unless_outdated(struct nodes_file *f, char *err)
{
    static_assert(NODES_FILE_ERROR_SIZE >= OUTDATED_FILE_ERROR_SIZE, "err is passed on");
    if (!f || outdated_path_check(f->folder, err))
        return f;
    nodes_file_close(f);
    return NULL;
}

struct nodes_file *nodes_file_open(const char *path, char err[NODES_FILE_ERROR_SIZE])
{
    return unless_outdated(file_new(open_all, path, err), err);
}

struct nodes_file *nodes_file_look(const char *path, char err[NODES_FILE_ERROR_SIZE])
{
    return unless_outdated(file_new(look_at_all, path, err), err);
}

void nodes_file_close(struct nodes_file *f)
{
    if (!f)
        return;
    nodes_file_close(f->copy);
    close_fd(&f->current_fd);
    close_fd(&f->lock_fd);
    close_fd(&f->folder_fd);
    free(f);
}

/* ---- reading ---- */

bool nodes_file_read(struct nodes_file *f, char **text, size_t *len,
                     char err[NODES_FILE_ERROR_SIZE])
{
    struct stat st;
    *text = NULL;
    *len = 0;
    if (f->current_fd < 0)
        return true;
    if (fstat(f->current_fd, &st) != 0)
        return fail(f, err, "can't stat the file");
    errno = EFBIG;
    if (st.st_size > NODES_CONF_SIZE_MAX)
        return fail(f, err, "can't read the file");
    size_t size = (size_t)st.st_size;
    char *data = must_malloc(size + 1);
    ssize_t got = 0;
    while (*len < size && (got = pread(f->current_fd, data + *len, size - *len, (off_t)*len)) > 0)
        *len += (size_t)got;
    if (*len == size) {
        *text = data;
        return true;
    }
    free(data);
    errno = got < 0 ? errno : EIO;
    return fail(f, err, "can't read the file");
}

/* ---- files that were deleted, renamed or replaced ---- */

static bool is_missing(const struct nodes_file *f)
{
    return faccessat(f->folder_fd, f->name, F_OK, 0) != 0 && path_error_is_loss(errno);
}

/* Returns true if the name leads to the file that this node last wrote, with the same text. */
static bool is_unchanged(const struct nodes_file *f)
{
    uint64_t checksum;
    if (f->current_fd < 0)
        return is_missing(f);
    return path_check(f->folder_fd, f->name, f->current_fd) == PATH_SAME &&
           (!checksum_read(f->current_fd, &checksum) || checksum == f->checksum);
}

bool nodes_file_is_intact(struct nodes_file *f)
{
    char current[PATH_MAX];
    if (f->path[0] == '/' && dir_locate(f->folder, f->folder_fd, current))
        outdated_path_record(&f->marked, f->folder, current);
    for (; f; f = f->copy) {
        bool locked = path_check(f->folder_fd, f->lock_name, f->lock_fd) == PATH_SAME;
        if (!f->abandoned && !(locked && is_unchanged(f)))
            return false;
    }
    return true;
}

/* Sets aside a file that this node has not written, unless a Redis or Valkey node has locked it. */
static bool foreign_keep(struct nodes_file *f, char *err)
{
    if (is_unchanged(f))
        return true;
    bool edited =
        f->current_fd >= 0 && path_check(f->folder_fd, f->name, f->current_fd) == PATH_SAME;
    int fd = edited ? -1 : openat(f->folder_fd, f->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool kept = (fd < 0 || lock(f, f->name, &fd, err)) &&
                (foreign_file_keep(f->folder_fd, f->name) ||
                 fail(f, err, "can't set aside the file that has replaced it"));
    close_fd(&fd);
    return kept;
}

/* ---- replacing ---- */

[[nodiscard]] static bool write_tmp(struct nodes_file *f, struct slice text, char *err)
{
    int flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC;
    int fd = openat(f->folder_fd, f->tmp_name, flags, DATA_FILE_MODE);
    if (fd < 0)
        return fail(f, err, "can't create the temporary file");
    bool done = true;
    if (!file_write_all(fd, text))
        done = fail(f, err, "can't write the temporary file");
    else if (fsync(fd) != 0)
        done = fail(f, err, "can't sync the temporary file");
    close(fd);
    return done;
}

[[nodiscard]] static bool rename_tmp(struct nodes_file *f, char *err)
{
    /* Open for reading only: a descriptor for writing would keep the file system from becoming
     * read-only. */
    int fd = openat(f->folder_fd, f->tmp_name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return fail(f, err, "can't open the temporary file");
    if (!lock(f, f->tmp_name, &fd, err)) {
        close_fd(&fd);
        return false;
    }
    if (renameat(f->folder_fd, f->tmp_name, f->folder_fd, f->name) != 0) {
        close(fd);
        return fail(f, err, "can't rename the temporary file");
    }
    close_fd(&f->current_fd);
    f->current_fd = fd;
    return true;
}

static bool replace(struct nodes_file *f, struct slice text, char *err)
{
    if (!lock_take(f, err))
        return false;
    if (!write_tmp(f, text, err) || !foreign_keep(f, err) || !rename_tmp(f, err)) {
        (void)unlinkat(f->folder_fd, f->tmp_name, 0);
        return false;
    }
    f->checksum = rdb_crc(0, text.data, text.len);
    return dir_sync(f->folder_fd) || fail(f, err, "can't sync the directory");
}

/* ---- the copy after CONFIG SET dir ---- */

/* A start from an outdated copy could vote twice in an epoch, so the copy is deleted. */
static void copy_delete(const struct nodes_file *copy)
{
    if (!is_unchanged(copy))
        return;
    bool deleted = unlinkat(copy->folder_fd, copy->name, 0) == 0 && dir_sync(copy->folder_fd);
    if (!deleted && errno != ENOENT)
        log_warning("Cannot delete the outdated copy of %s in another dir: %s. Do not start the "
                    "node from that copy",
                    copy->name, strerror(errno));
}

static void copy_warn(const char *why)
{
    log_warning(
        "Cannot copy cluster-config-file to the new dir, so the node cannot restart there: %s",
        why);
}

/* Returns the first word of the line with the flag "myself", or an empty slice. */
static struct slice own_id(struct slice text)
{
    const uint8_t *flag = text.len > 0 ? memmem(text.data, text.len, " myself", 7) : NULL;
    const uint8_t *start = flag, *end = flag;
    for (; flag && start > text.data && start[-1] != '\n'; start--)
        if (*start == ' ')
            end = start;
    return slice_from(start, (size_t)(end - start));
}

/* Returns NULL, with the reason in err, if the file cannot be opened or is another node's. */
static struct nodes_file *copy_open(const char *path, struct slice text, char *err)
{
    char *found = NULL;
    size_t len = 0;
    struct nodes_file *present = file_new(look_at_all, path, err);
    bool ours = present && nodes_file_read(present, &found, &len, err);
    if (ours && len > 0 && !slice_equal(own_id(slice_from(found, len)), own_id(text))) {
        snprintf(err, NODES_FILE_ERROR_SIZE,
                 "%.300s belongs to another node. Move it away if that node is not running", path);
        ours = false;
    }
    free(found);
    nodes_file_close(present);
    struct nodes_file *copy = ours ? file_new(open_all, path, err) : NULL;
    if (copy) /* a file that is already there may be a backup, so it counts as foreign */
        close_fd(&copy->current_fd);
    return copy;
}

/* Returns true if the configured path leads to the directory of that file. */
static bool is_current(const struct nodes_file *f)
{
    return path_check(AT_FDCWD, f->folder, f->folder_fd) == PATH_SAME;
}

/* The copies form a stack, because the data may be in any directory that the node has passed. A
 * return to one of them removes the later ones. Returns false, with the reason in err, if the
 * current directory cannot get a copy. */
static bool copies_follow(struct nodes_file *f, struct slice text, char *err)
{
    enum { COPIES_MAX = 8 };
    struct nodes_file *at = f;
    unsigned count = 0;
    bool found;
    for (; !(found = is_current(at)) && at->copy; at = at->copy)
        count++;
    if (!found) {
        snprintf(err, NODES_FILE_ERROR_SIZE, "dir has changed too often");
        return count < COPIES_MAX && (at->copy = copy_open(f->path, text, err));
    }
    for (struct nodes_file *later = at->copy; later; later = later->copy)
        copy_delete(later);
    nodes_file_close(at->copy);
    at->copy = NULL;
    return true;
}

/* Closes f, and continues with the next copy in its place. */
static void copy_promote(struct nodes_file *f)
{
    struct nodes_file *copy = f->copy;
    const struct nodes_file former = *f;
    *f = *copy;
    f->abandoned = false;
    *copy = former;
    copy->copy = NULL;
    nodes_file_close(copy);
}

/* Creates the directory of the configured path if it is missing. */
static bool folder_restore(const struct nodes_file *f, char *err)
{
    static_assert(NODES_FILE_ERROR_SIZE >= DIR_RESTORE_ERROR_SIZE, "err is passed on");
    char path[PATH_MAX];
    if (f->path[0] != '/' && !work_dir_restore(err))
        return false;
    if (strcmp(f->folder, ".") == 0 || is_current(f))
        return true;
    path_absolute(path, sizeof(path), f->folder);
    int fd = dir_restore(path, f->folder_fd, err);
    return fd >= 0 && close(fd) == 0;
}

/* Leaves each directory whose file was deleted, unless the configured path leads to it. */
static bool deleted_leave(struct nodes_file *f, struct slice text, char *err)
{
    for (struct nodes_file *at = f; at;) {
        bool is_unwritten =
            at->current_fd < 0 && faccessat(at->folder_fd, at->lock_name, F_OK, 0) == 0;
        bool missing = !is_unwritten && is_missing(at);
        if (missing && !folder_restore(f, err))
            return false;
        if (!missing || is_current(at)) {
            at = at->copy;
            continue;
        }
        if (!at->copy && !(at->copy = copy_open(f->path, text, err)))
            return at != f;
        copy_promote(at);
        log_warning("cluster-config-file was deleted from an earlier directory, and continues in "
                    "the current one. If dir has changed, run CONFIG REWRITE");
    }
    return true;
}

bool nodes_file_replace(struct nodes_file *f, struct slice text, char err[NODES_FILE_ERROR_SIZE])
{
    char why[NODES_FILE_ERROR_SIZE];
    struct stat now;
    if (!deleted_leave(f, text, err) || !replace(f, text, err))
        return false;
    if (f->path[0] != '/' && stat(f->folder, &now) == 0 && !copies_follow(f, text, why)) {
        if (!stat_is_same_file(&now, &f->refused))
            copy_warn(why);
        f->refused = now;
    }
    for (struct nodes_file *copy = f->copy; copy; copy = copy->copy) {
        copy->abandoned = !replace(copy, text, why);
        if (copy->abandoned) {
            copy_warn(why);
            copy_delete(copy);
        }
    }
    return true;
}
