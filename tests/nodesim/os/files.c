/* The system calls for files and directories, with the host's disk faults. */
#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include "disk.h"

struct open_file {
    struct file file;
    struct inode *inode;
    char path[PATH_SIZE];
    size_t offset;
    unsigned sync_failures; /* of the inode, that it has reported or that preceded it */
};

static const struct file_ops open_file_ops;

static struct host *host(void)
{
    return current->process->host;
}

static struct open_file *open_file_get(int fd)
{
    return (struct open_file *)file_get(fd, &open_file_ops);
}

/* Precedes every change. */
static void disk_access(uint64_t ns)
{
    system_call();
    if (ns > 0)
        sleep_ns(ns);
    while (host()->disk_hangs_until_ns > now_ns)
        sleep_ns(host()->disk_hangs_until_ns - now_ns);
    while (host()->changes_hang)
        sleep_ns(5 * MS);
}

/* Returns the inode of a descriptor, or of the working directory. */
static struct inode *inode_of(int fd)
{
    if (fd != AT_FDCWD)
        return open_file_get(fd)->inode;
    struct inode *entered = current->process->directory_inode;
    return entered != NULL ? entered : disk_find(host()->disk, "/");
}

/* A directory that was deleted stays empty, even if another one has its path now. Updates the
 * stored path of a directory that was renamed. */
static bool is_deleted(int directory)
{
    char *path =
        directory == AT_FDCWD ? current->process->directory : open_file_get(directory)->path;
    const struct inode *inode = inode_of(directory);
    if (path[0] == '\0' || disk_find(host()->disk, path) == inode)
        return false;
    const struct names *names = &host()->disk->current;
    for (unsigned i = 0; i < names->count; i++) {
        if (names->list[i].inode == inode) {
            strcpy(path, names->list[i].path);
            return false;
        }
    }
    return true;
}

/* Stores the absolute path, and returns its inode. Returns NULL and sets errno if there is none.
 * The path is empty if it cannot be created either. */
static struct inode *resolve(int directory, const char *name, char path[PATH_SIZE])
{
    char joined[2 * PATH_SIZE + 2], *rest;
    size_t len = 0;
    if (name[0] != '/' && is_deleted(directory)) {
        path[0] = '\0';
        errno = ENOENT;
        return NULL;
    }
    snprintf(joined, sizeof(joined), "%s/%.*s",
             name[0] == '/'          ? ""
             : directory == AT_FDCWD ? current->process->directory
                                     : open_file_get(directory)->path,
             PATH_SIZE, name);
    strcpy(path, "/");
    for (char *part = strtok_r(joined, "/", &rest); part; part = strtok_r(NULL, "/", &rest)) {
        CHECK(strcmp(part, "..") != 0 && len + strlen(part) + 1 < PATH_SIZE);
        if (strcmp(part, ".") != 0)
            len += (size_t)sprintf(path + len, "/%s", part);
    }
    errno = ENOENT;
    return disk_find(host()->disk, path);
}

static bool may_create(const char *path)
{
    char parent[PATH_SIZE];
    errno = ENOENT;
    if (path[0] == '\0')
        return false;
    snprintf(parent, sizeof(parent), "%.*s", (int)(strrchr(path, '/') - path), path);
    return parent[0] == '\0' || disk_find(host()->disk, parent) != NULL;
}

/* ---- open files ---- */

static void inode_touch(struct inode *inode)
{
    inode->modified_ns = inode->changed_ns = host_wall_ns(host());
}

static ssize_t read_at(const struct inode *inode, void *to, size_t len, size_t at)
{
    if (inode->is_directory)
        return refuse(EISDIR);
    len = at < inode->data.len ? smaller(len, inode->data.len - at) : 0;
    if (len > 0)
        memcpy(to, inode->data.data + at, len);
    return (ssize_t)len;
}

/* Returns the offset after the write. A full disk sometimes takes a part. */
static ssize_t write_at(struct open_file *f, const void *from, size_t *len, size_t at)
{
    disk_access(0);
    if ((f->file.flags & O_ACCMODE) == O_RDONLY)
        return refuse(EBADF);
    if (f->file.flags & O_APPEND)
        at = f->inode->data.len;
    if (host()->disk_full && at + *len > f->inode->data.len) {
        *len = os_below(4) == 0 ? os_below(*len) : 0;
        if (*len == 0)
            return refuse(ENOSPC);
    }
    inode_write(f->inode, at, from, *len);
    inode_touch(f->inode);
    return (ssize_t)(at + *len);
}

static ssize_t open_file_read(struct file *file, void *to, size_t len)
{
    struct open_file *f = (struct open_file *)file;
    ssize_t got = read_at(f->inode, to, len, f->offset);
    f->offset += got > 0 ? (size_t)got : 0;
    return got;
}

static ssize_t open_file_write(struct file *file, const void *from, size_t len)
{
    struct open_file *f = (struct open_file *)file;
    /* A write can also be short without a lasting error. */
    if (len > 1 && (strstr(f->path, ".aof") || strstr(f->path, ".rdb")) && os_below(32) == 0)
        len = 1 + os_below(len - 1);
    ssize_t end = write_at(f, from, &len, f->offset);
    if (end < 0)
        return -1;
    f->offset = (size_t)end;
    return (ssize_t)len;
}

static void open_file_close(struct file *file)
{
    struct open_file *f = (struct open_file *)file;
    if (f->inode->lock_owner == f)
        f->inode->lock_owner = NULL;
    free(f);
}

static const struct file_ops open_file_ops = {open_file_read, open_file_write,
                                              .close = open_file_close};

int os_openat(int directory, const char *name, int flags, ...)
{
    char path[PATH_SIZE];
    if (flags & (O_CREAT | O_TRUNC))
        disk_access(0);
    struct inode *inode = resolve(directory, name, path);
    if (inode == NULL && !(flags & O_CREAT && may_create(path)))
        return -1;
    if (inode != NULL && flags & O_CREAT && flags & O_EXCL)
        return refuse(EEXIST);
    if (inode == NULL)
        disk_link(host()->disk, path, inode = inode_new(host(), false), NULL);
    if (flags & O_CREAT && inode->is_directory)
        return refuse(EISDIR);
    if (flags & O_DIRECTORY && !inode->is_directory)
        return refuse(ENOTDIR);
    if ((flags & O_TMPFILE) == O_TMPFILE)
        inode = inode_new(host(), false);
    if (flags & O_TRUNC) {
        inode_resize(inode, 0);
        inode_touch(inode);
    }
    struct open_file *f = calloc(1, sizeof(*f));
    f->inode = inode;
    f->sync_failures = inode->sync_failures;
    strcpy(f->path, path);
    return file_install(current->process, &f->file, &open_file_ops, flags);
}

int os_open(const char *path, int flags, ...)
{
    return os_openat(AT_FDCWD, path, flags);
}

int os_mkostemp(char *name, int flags)
{
    sprintf(name + strlen(name) - 6, "%06u", (unsigned)os_below(1000000));
    return os_open(name, O_RDWR | O_CREAT | O_EXCL);
}

ssize_t os_pread(int fd, void *to, size_t len, off_t at)
{
    system_call();
    const struct open_file *f = open_file_get(fd);
    const struct text *dropped = &f->inode->dropped, *synced = &f->inode->synced;
    ssize_t got = read_at(f->inode, to, len, (size_t)at);
    /* A direct read returns the disk's version of the bytes that a failed sync has dropped. */
    size_t end = f->file.flags & O_DIRECT && got > 0 ? smaller(at + got, dropped->len) : 0;
    for (size_t i = (size_t)at; i < end; i++)
        if (dropped->data[i])
            ((char *)to)[i - at] = i < synced->len ? synced->data[i] : '\0';
    return got;
}

ssize_t os_pwrite(int fd, const void *from, size_t len, off_t at)
{
    return write_at(open_file_get(fd), from, &len, (size_t)at) < 0 ? -1 : (ssize_t)len;
}

off_t os_lseek(int fd, off_t offset, int whence)
{
    struct open_file *f = open_file_get(fd);
    if (f == NULL)
        return refuse(ESPIPE);
    size_t base = whence == SEEK_SET ? 0 : whence == SEEK_CUR ? f->offset : f->inode->data.len;
    return (off_t)(f->offset = base + (size_t)offset);
}

int os_ftruncate(int fd, off_t len)
{
    disk_access(0);
    inode_resize(open_file_get(fd)->inode, (size_t)len);
    inode_touch(open_file_get(fd)->inode);
    return 0;
}

int os_fallocate(int fd, int mode, off_t at, off_t len)
{
    struct text *data = &open_file_get(fd)->inode->data;
    CHECK(mode & FALLOC_FL_KEEP_SIZE);
    if (mode & FALLOC_FL_PUNCH_HOLE && (size_t)at < data->len)
        memset(data->data + at, 0, smaller((size_t)len, data->len - (size_t)at));
    return 0;
}

/* Bytes that are appended during the call are not covered. */
int os_fsync(int fd)
{
    struct open_file *f = open_file_get(fd);
    if (f == NULL)
        return -1;
    size_t len = f->inode->data.len;
    disk_access(host()->sync_ns / 2 + os_below(host()->sync_ns));
    while (host()->syncs_hang)
        sleep_ns(5 * MS);
    if (host()->sync_error != 0)
        inode_sync_fail(f->inode, host()->sync_error);
    if (f->sync_failures != f->inode->sync_failures) {
        f->sync_failures = f->inode->sync_failures;
        if (f->inode->is_directory && host()->sync_error == 0) {
            host()->disk->late_error.pid = current->process->pid;
            host()->disk->late_error.time_ns = now_ns;
        }
        return refuse(f->inode->sync_error);
    }
    if (!f->inode->is_directory)
        inode_sync(f->inode, len);
    else if (!is_deleted(fd))
        disk_sync_directory(host()->disk, f->path);
    return 0;
}

int os_fdatasync(int fd) __attribute__((alias("os_fsync")));

int os_posix_fadvise(int fd, off_t at, off_t len, int advice)
{
    if (advice == POSIX_FADV_DONTNEED)
        inode_evict(open_file_get(fd)->inode);
    return 0;
}

int os_sync_file_range(int fd, off_t at, off_t len, unsigned flags)
{
    return 0; /* it makes nothing durable */
}

int os_flock(int fd, int operation)
{
    struct open_file *f = open_file_get(fd);
    if (f->inode->lock_owner != NULL && f->inode->lock_owner != f)
        return refuse(EWOULDBLOCK);
    f->inode->lock_owner = operation & LOCK_UN ? NULL : f;
    return 0;
}

/* ---- attributes ---- */

static int stat_store(const struct inode *inode, struct stat *to)
{
    if (inode == NULL)
        return -1;
    *to = (struct stat){.st_ino = inode->number,
                        .st_mode = inode->is_directory ? S_IFDIR | 0755 : S_IFREG | 0644,
                        .st_nlink = 1,
                        .st_size = (off_t)inode->data.len,
                        .st_mtim = timespec_from(inode->modified_ns),
                        .st_ctim = timespec_from(inode->changed_ns)};
    return 0;
}

int os_fstat(int fd, struct stat *to)
{
    struct open_file *f = open_file_get(fd);
    *to = (struct stat){.st_mode = S_IFIFO};
    return f != NULL ? stat_store(f->inode, to) : fd < 0 ? -1 : 0;
}

int os_fstatat(int directory, const char *name, struct stat *to, int flags)
{
    if (flags & AT_EMPTY_PATH)
        return stat_store(inode_of(directory), to);
    return stat_store(resolve(directory, name, (char[PATH_SIZE]){0}), to);
}

int os_stat(const char *path, struct stat *to)
{
    return os_fstatat(AT_FDCWD, path, to, 0);
}

int os_lstat(const char *path, struct stat *to) __attribute__((alias("os_stat")));

static struct statx_timestamp timestamp_from(int64_t ns)
{
    struct timespec t = timespec_from(ns);
    return (struct statx_timestamp){.tv_sec = t.tv_sec, .tv_nsec = (uint32_t)t.tv_nsec};
}

int os_statx(int fd, const char *empty, int flags, unsigned mask, struct statx *to)
{
    const struct inode *inode = inode_of(fd);
    *to = (struct statx){.stx_mask = STATX_BTIME,
                         .stx_btime = timestamp_from(inode->born_ns),
                         .stx_mtime = timestamp_from(inode->modified_ns),
                         .stx_ctime = timestamp_from(inode->changed_ns)};
    return 0;
}

int os_fstatvfs(int fd, struct statvfs *to)
{
    fsblkcnt_t blocks = 1 << 20, available = host()->disk_full ? 0 : blocks;
    *to = (struct statvfs){.f_blocks = blocks, .f_bfree = available, .f_bavail = available};
    return 0;
}

static int times_set(struct inode *inode, const struct timespec times[2])
{
    if (inode == NULL)
        return -1;
    inode_touch(inode);
    if (times != NULL)
        inode->modified_ns = times[1].tv_sec * (int64_t)SECONDS + times[1].tv_nsec;
    return 0;
}

int os_futimens(int fd, const struct timespec times[2])
{
    return times_set(open_file_get(fd)->inode, times);
}

int os_utimensat(int directory, const char *name, const struct timespec times[2], int flags)
{
    return times_set(resolve(directory, name, (char[PATH_SIZE]){0}), times);
}

int os_faccessat(int directory, const char *name, int mode, int flags)
{
    return resolve(directory, name, (char[PATH_SIZE]){0}) != NULL ? 0 : -1;
}

int os_access(const char *path, int mode)
{
    return os_faccessat(AT_FDCWD, path, mode, 0);
}

/* ---- names ---- */

void (*on_name_change)(const struct host *host);

static void name_change(const char *path, struct inode *inode, const char *former)
{
    disk_link(host()->disk, path, inode, former);
    host()->name_changes++;
    if (on_name_change != NULL)
        on_name_change(host());
}

static int name_add(int from_directory, const char *from, int directory, const char *to, bool moves)
{
    char former[PATH_SIZE], path[PATH_SIZE];
    disk_access(0);
    struct inode *inode = resolve(from_directory, from, former);
    int fd;
    if (sscanf(from, "/proc/self/fd/%d", &fd) == 1)
        inode = open_file_get(fd)->inode;
    const struct inode *replaced = resolve(directory, to, path);
    if (replaced != NULL && inode != NULL && (!moves || replaced->is_directory))
        return refuse(moves ? EISDIR : EEXIST);
    if (inode == NULL || !may_create(path))
        return refuse(ENOENT);
    CHECK(!inode->is_directory);
    inode->changed_ns = host_wall_ns(host());
    name_change(path, inode, moves ? former : NULL);
    return 0;
}

int os_renameat(int from_directory, const char *from, int directory, const char *to)
{
    return name_add(from_directory, from, directory, to, true);
}

int os_rename(const char *from, const char *to)
{
    return name_add(AT_FDCWD, from, AT_FDCWD, to, true);
}

int os_linkat(int from_directory, const char *from, int directory, const char *to, int flags)
{
    return name_add(from_directory, from, directory, to, false);
}

int os_unlinkat(int directory, const char *name, int flags)
{
    char path[PATH_SIZE];
    disk_access(0);
    const struct inode *inode = resolve(directory, name, path);
    if (inode == NULL || inode->is_directory != !!(flags & AT_REMOVEDIR))
        return refuse(inode == NULL ? ENOENT : inode->is_directory ? EISDIR : ENOTDIR);
    const struct names *names = &host()->disk->current;
    for (unsigned i = 0; i < names->count; i++)
        if (path_is_in(names->list[i].path, path))
            return refuse(ENOTEMPTY);
    name_change(path, NULL, NULL);
    return 0;
}

int os_unlink(const char *path)
{
    return os_unlinkat(AT_FDCWD, path, 0);
}

int os_mkdirat(int directory, const char *name, mode_t mode)
{
    char path[PATH_SIZE];
    disk_access(0);
    if (resolve(directory, name, path) != NULL)
        return refuse(EEXIST);
    if (!may_create(path))
        return -1;
    disk_link(host()->disk, path, inode_new(host(), true), NULL);
    return 0;
}

int os_mkdir(const char *path, mode_t mode)
{
    return os_mkdirat(AT_FDCWD, path, mode);
}

char *os_realpath(const char *name, char *path)
{
    return resolve(AT_FDCWD, name, path) != NULL ? path : NULL;
}

ssize_t os_readlink(const char *path, char *to, size_t size)
{
    char found[PATH_SIZE];
    int fd = AT_FDCWD;
    bool is_directory = strcmp(path, "/proc/self/cwd") == 0 ||
                        (sscanf(path, "/proc/self/fd/%d", &fd) == 1 && open_file_get(fd) != NULL &&
                         inode_of(fd)->is_directory);
    if (!is_directory || resolve(fd, ".", found) == NULL)
        return refuse(ENOENT);
    size = smaller(size, strlen(found));
    memcpy(to, found, size);
    return (ssize_t)size;
}

int os_chdir(const char *name)
{
    char path[PATH_SIZE];
    struct inode *inode = resolve(AT_FDCWD, name, path);
    if (inode == NULL || !inode->is_directory)
        return refuse(inode == NULL ? ENOENT : ENOTDIR);
    strcpy(current->process->directory, path);
    current->process->directory_inode = inode;
    return 0;
}

int os_fchdir(int fd)
{
    strcpy(current->process->directory, open_file_get(fd)->path);
    current->process->directory_inode = inode_of(fd);
    return 0;
}

char *os_getcwd(char *path, size_t size)
{
    return os_realpath(".", path);
}

/* ---- reading directories ---- */

struct listing {
    int fd;
    struct names unread;
    struct dirent entry;
};

struct listing *os_fdopendir(int fd)
{
    if (fd < 0)
        return NULL;
    struct listing *l = malloc(sizeof(*l));
    l->fd = fd;
    l->unread = host()->disk->current;
    return l;
}

struct listing *os_opendir(const char *path)
{
    return os_fdopendir(os_open(path, O_RDONLY | O_DIRECTORY));
}

struct dirent *os_readdir(struct listing *l)
{
    while (l->unread.count > 0) {
        const struct name *n = &l->unread.list[--l->unread.count];
        if (path_is_in(n->path, open_file_get(l->fd)->path)) {
            l->entry.d_type = n->inode->is_directory ? DT_DIR : DT_REG;
            strcpy(l->entry.d_name, strrchr(n->path, '/') + 1);
            return &l->entry;
        }
    }
    return NULL;
}

int os_dirfd(struct listing *l)
{
    return l->fd;
}

int os_closedir(struct listing *l)
{
    os_close(l->fd);
    free(l);
    return 0;
}
