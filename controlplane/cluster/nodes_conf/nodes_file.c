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
    int current_fd;      /* holds the lock of the file itself; -1: there is none yet */
    char path[PATH_MAX]; /* as it was given, for messages */
    char name[NAME_MAX + 1], tmp_name[NAME_MAX + 1], lock_name[NAME_MAX + 1];
    struct nodes_file *copy; /* in the next working directory; NULL: there was none */
    struct stat refused;     /* the last directory that could not get a copy */
    char home[PATH_MAX];     /* the absolute path of folder_fd; empty: unknown */
    struct stat current;     /* of current_fd, when its text was last read or written */
    uint64_t checksum;       /* of that text */
    bool abandoned;          /* a copy whose last replacement has failed */
};

static bool fail(const struct nodes_file *f, char *err, const char *what)
{
    const char *why = strerror(errno);
    snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s: %s: %s", f->path, what, why);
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

static bool split_path(struct nodes_file *f, const char *path, char folder[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;
    size_t folder_len = slash ? (size_t)(slash - path) : 0;
    errno = ENAMETOOLONG;
    if (strlen(path) >= PATH_MAX || !name_join(f->name, name, "") ||
        !name_join(f->tmp_name, name, ".tmp") || !name_join(f->lock_name, name, ".lock"))
        return false;
    memcpy(folder, path, folder_len);
    strcpy(folder + folder_len, slash == path ? "/" : folder_len == 0 ? "." : "");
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
    char folder[PATH_MAX];
    if (!split_path(f, path, folder))
        return fail(f, err, "invalid file name");
    path_absolute(f->home, sizeof(f->home), folder);
    f->folder_fd = dir_open(AT_FDCWD, folder);
    return f->folder_fd >= 0 || fail(f, err, "can't open the directory");
}

/* Returns false if the file cannot be read. */
static bool checksum_read(int fd, uint64_t *checksum)
{
    uint8_t chunk[4096];
    ssize_t len;
    *checksum = 0;
    for (off_t at = 0; (len = pread(fd, chunk, sizeof(chunk), at)) > 0; at += len)
        *checksum = rdb_crc(*checksum, chunk, (size_t)len);
    return len == 0;
}

static bool open_all(struct nodes_file *f, const char *path, char *err)
{
    if (!open_folder(f, path, err))
        return false;
    f->lock_fd = openat(f->folder_fd, f->lock_name, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
    if (f->lock_fd < 0)
        return fail(f, err, "can't open the lock file");
    if (!lock(f, f->lock_name, &f->lock_fd, err) || !open_current(f, true, err))
        return false;
    if (f->current_fd >= 0 && fstat(f->current_fd, &f->current) == 0 &&
        f->current.st_size <= NODES_CONF_SIZE_MAX)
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
    _Static_assert(NODES_FILE_ERROR_SIZE >= OUTDATED_FILE_ERROR_SIZE, "err is passed on");
    if (!f || outdated_file_check(f->folder_fd, f->name, err))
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

static bool is_at_home(const struct nodes_file *f)
{
    return f->home[0] == '\0' || path_check(AT_FDCWD, f->home, f->folder_fd) == PATH_SAME;
}

/* Returns true if the name in that directory leads to the file that this node last wrote. */
static bool is_unchanged(const struct nodes_file *f, int folder_fd)
{
    struct stat found;
    if (fstatat(folder_fd, f->name, &found, 0) != 0)
        return f->current_fd < 0 || !path_error_is_loss(errno);
    return stat_is_same_file(&found, &f->current) && found.st_size == f->current.st_size &&
           found.st_mtim.tv_sec == f->current.st_mtim.tv_sec &&
           found.st_mtim.tv_nsec == f->current.st_mtim.tv_nsec;
}

static bool is_intact(const struct nodes_file *f)
{
    return is_at_home(f) && is_unchanged(f, f->folder_fd) &&
           path_check(f->folder_fd, f->lock_name, f->lock_fd) == PATH_SAME;
}

bool nodes_file_is_intact(const struct nodes_file *f)
{
    for (; f; f = f->copy) {
        if (!f->abandoned && !is_intact(f))
            return false;
    }
    return true;
}

/* An empty file, or one with this node's last text, holds nothing that could be lost. */
static bool may_overwrite(const struct nodes_file *f, int folder_fd, char *err)
{
    struct stat found;
    uint64_t checksum;
    if (is_unchanged(f, folder_fd))
        return true;
    int fd = openat(folder_fd, f->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT || fail(f, err, "can't open the file");
    bool ours = fstat(fd, &found) == 0 && S_ISREG(found.st_mode) &&
                (found.st_size == 0 || (found.st_size == f->current.st_size &&
                                        checksum_read(fd, &checksum) && checksum == f->checksum));
    close(fd);
    if (!ours)
        snprintf(err, NODES_FILE_ERROR_SIZE,
                 "%.300s is not the file that this node wrote. Move it away", f->path);
    return ours;
}

static bool lock_restore(struct nodes_file *f, char *err)
{
    if (path_check(f->folder_fd, f->lock_name, f->lock_fd) == PATH_SAME)
        return true;
    int fd = openat(f->folder_fd, f->lock_name, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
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

/* Prepares a replacement: the directory is at its path and locked, and has no other node's file. */
static bool place_restore(struct nodes_file *f, char *err)
{
    _Static_assert(NODES_FILE_ERROR_SIZE >= DIR_RESTORE_ERROR_SIZE, "err is passed on");
    if (is_at_home(f))
        return may_overwrite(f, f->folder_fd, err) && lock_restore(f, err);
    int fd = work_dir_restore(err) ? dir_restore(f->home, f->folder_fd, err) : -1;
    if (fd < 0 || !may_overwrite(f, fd, err)) {
        close_fd(&fd);
        return false;
    }
    outdated_file_mark(f->folder_fd, f->name, f->home);
    close_fd(&f->folder_fd);
    f->folder_fd = fd;
    return lock_restore(f, err);
}

/* ---- replacing ---- */

static bool write_tmp(struct nodes_file *f, struct slice text, char *err)
{
    int flags = O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC;
    int fd = openat(f->folder_fd, f->tmp_name, flags, 0644);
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

static bool rename_tmp(struct nodes_file *f, char *err)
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
    if (!place_restore(f, err))
        return false;
    /* The file may also have been replaced during the sync. */
    if (!write_tmp(f, text, err) || !may_overwrite(f, f->folder_fd, err) || !rename_tmp(f, err)) {
        (void)unlinkat(f->folder_fd, f->tmp_name, 0);
        return false;
    }
    (void)fstat(f->current_fd, &f->current);
    f->checksum = rdb_crc(0, text.data, text.len);
    if (!dir_sync(f->folder_fd))
        return fail(f, err, "can't sync the directory");
    outdated_file_unmark(f->folder_fd, f->name);
    return true;
}

/* ---- the copy after CONFIG SET dir ---- */

/* A start from an outdated copy could vote twice in an epoch, so the copy is deleted. */
static void copy_delete(const struct nodes_file *copy)
{
    if (may_overwrite(copy, copy->folder_fd, (char[NODES_FILE_ERROR_SIZE]){0}) &&
        unlinkat(copy->folder_fd, copy->name, 0) == 0)
        (void)dir_sync(copy->folder_fd);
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
        snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s belongs to another node", path);
        ours = false;
    }
    free(found);
    nodes_file_close(present);
    return ours ? file_new(open_all, path, err) : NULL;
}

/* The copies form a stack, because the data may be in any directory that the node has passed. A
 * return to one of them removes the later ones. */
static void copies_follow(struct nodes_file *f, struct slice text)
{
    enum { COPIES_MAX = 8 };
    char folder[PATH_MAX], err[NODES_FILE_ERROR_SIZE] = "dir has changed too often";
    struct nodes_file names, *last = f;
    struct stat now, known;
    unsigned count = 0;
    if (!split_path(&names, f->path, folder) || stat(folder, &now) != 0)
        return;
    for (struct nodes_file *at = f; at; last = at, at = at->copy, count++) {
        if (fstat(at->folder_fd, &known) != 0 || !stat_is_same_file(&now, &known))
            continue;
        for (const struct nodes_file *later = at->copy; later; later = later->copy)
            copy_delete(later);
        nodes_file_close(at->copy);
        at->copy = NULL;
        return;
    }
    if (count <= COPIES_MAX && (last->copy = copy_open(f->path, text, err)))
        return;
    if (!stat_is_same_file(&now, &f->refused))
        copy_warn(err);
    f->refused = now;
}

/* Continues in the first copy's directory, once that has the text. */
static bool copy_promote(struct nodes_file *f, struct slice text)
{
    struct nodes_file *copy = f->copy;
    if (!copy || !replace(copy, text, (char[NODES_FILE_ERROR_SIZE]){0}))
        return false;
    copy_delete(f);
    const struct nodes_file former = *f;
    *f = *copy;
    f->abandoned = false;
    *copy = former;
    copy->copy = NULL;
    nodes_file_close(copy);
    return true;
}

/* After CONFIG SET dir, leaves a directory that cannot be restored. Returns true if it has. */
static bool home_change(struct nodes_file *f, struct slice text)
{
    char folder[PATH_MAX], home[PATH_MAX];
    struct nodes_file names;
    struct stat now, opened;
    if (is_at_home(f) || !work_dir_restore((char[DIR_RESTORE_ERROR_SIZE]){0}) ||
        !split_path(&names, f->path, folder))
        return false;
    path_absolute(home, sizeof(home), folder);
    if (strcmp(home, f->home) == 0 || stat(home, &now) != 0)
        return false;
    if (fstat(f->folder_fd, &opened) == 0 && stat_is_same_file(&now, &opened)) {
        memcpy(f->home, home, sizeof(home)); /* dir is the directory's new name */
    } else {
        copies_follow(f, text);
        if (!copy_promote(f, text))
            return false;
    }
    log_warning("cluster-config-file continues in %s. Run CONFIG REWRITE, because a start in the "
                "previous dir does not find it",
                f->home);
    return true;
}

bool nodes_file_replace(struct nodes_file *f, struct slice text, char err[NODES_FILE_ERROR_SIZE])
{
    if (!replace(f, text, err) && !(home_change(f, text) && replace(f, text, err)))
        return false;
    char why[NODES_FILE_ERROR_SIZE];
    /* First, so that a restored dir is not taken for one more directory. */
    for (struct nodes_file *copy = f->copy; copy; copy = copy->copy)
        (void)place_restore(copy, why);
    copies_follow(f, text);
    for (struct nodes_file *copy = f->copy; copy; copy = copy->copy) {
        copy->abandoned = !replace(copy, text, why);
        if (copy->abandoned) {
            copy_warn(why);
            copy_delete(copy);
        }
    }
    return true;
}
