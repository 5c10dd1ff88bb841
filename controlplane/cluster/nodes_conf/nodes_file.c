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
#include "startup_retry.h"
#include "reserve.h"

struct nodes_file {
    int folder_fd, lock_fd;
    int current_fd;      /* holds the lock of the file itself; -1: there is none yet */
    char path[PATH_MAX]; /* as it was given, for messages */
    char name[NAME_MAX + 1], tmp_name[NAME_MAX + 1], lock_name[NAME_MAX + 1];
    struct nodes_file *copy; /* in the next working directory; NULL: there was none */
    struct stat refused;     /* the last directory that could not get a copy */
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
    f->folder_fd = dir_open(AT_FDCWD, folder);
    return f->folder_fd >= 0 || fail(f, err, "can't open the directory");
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

struct nodes_file *nodes_file_open(const char *path, char err[NODES_FILE_ERROR_SIZE])
{
    return file_new(open_all, path, err);
}

struct nodes_file *nodes_file_look(const char *path, char err[NODES_FILE_ERROR_SIZE])
{
    return file_new(look_at_all, path, err);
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
    if (!write_tmp(f, text, err) || !rename_tmp(f, err)) {
        (void)unlinkat(f->folder_fd, f->tmp_name, 0);
        return false;
    }
    return dir_sync(f->folder_fd) || fail(f, err, "can't sync the directory");
}

/* ---- the copy after CONFIG SET dir ---- */

static bool is_same(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

/* A start from an outdated copy could vote twice in an epoch, so the copy is deleted. */
static void copy_delete(const struct nodes_file *copy)
{
    if (unlinkat(copy->folder_fd, copy->name, 0) == 0)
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
    struct nodes_file *present = nodes_file_look(path, err);
    bool ours = present && nodes_file_read(present, &found, &len, err);
    if (ours && len > 0 && !slice_equal(own_id(slice_from(found, len)), own_id(text))) {
        snprintf(err, NODES_FILE_ERROR_SIZE, "%.300s belongs to another node", path);
        ours = false;
    }
    free(found);
    nodes_file_close(present);
    return ours ? nodes_file_open(path, err) : NULL;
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
        if (fstat(at->folder_fd, &known) != 0 || !is_same(&now, &known))
            continue;
        for (const struct nodes_file *later = at->copy; later; later = later->copy)
            copy_delete(later);
        nodes_file_close(at->copy);
        at->copy = NULL;
        return;
    }
    if (count <= COPIES_MAX && (last->copy = copy_open(f->path, text, err)))
        return;
    if (!is_same(&now, &f->refused))
        copy_warn(err);
    f->refused = now;
}

bool nodes_file_replace(struct nodes_file *f, struct slice text, char err[NODES_FILE_ERROR_SIZE])
{
    if (!replace(f, text, err))
        return false;
    copies_follow(f, text);
    for (struct nodes_file *copy = f->copy; copy; copy = copy->copy) {
        char why[NODES_FILE_ERROR_SIZE];
        if (!replace(copy, text, why)) {
            copy_warn(why);
            copy_delete(copy);
        }
    }
    return true;
}
