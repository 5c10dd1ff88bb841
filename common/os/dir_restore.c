#include "dir_restore.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "dir_sync.h"
#include "log.h"

bool path_error_is_loss(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ESTALE;
}

enum path_state path_check(int at_fd, const char *path, int fd)
{
    struct stat named, opened;
    if (fstatat(at_fd, path, &named, 0) != 0)
        return path_error_is_loss(errno) ? PATH_MISSING : PATH_SAME;
    if (fstatat(fd, "", &opened, AT_EMPTY_PATH) != 0)
        return path_error_is_loss(errno) ? PATH_REPLACED : PATH_SAME;
    return stat_is_same_file(&named, &opened) ? PATH_SAME : PATH_REPLACED;
}

void path_absolute(char *to, size_t size, const char *path)
{
    char directory[PATH_MAX];
    int len = -1;
    if (path[0] == '/')
        len = snprintf(to, size, "%s", path);
    else if (strcmp(path, ".") == 0 && getcwd(to, size))
        return;
    else if (getcwd(directory, sizeof(directory)))
        len = snprintf(to, size, "%s/%s", strcmp(directory, "/") == 0 ? "" : directory, path);
    if (len < 0 || (size_t)len >= size)
        to[0] = '\0';
}

uint64_t dir_identity(int fd)
{
    struct stat status;
    if (fstat(fd, &status) != 0)
        return DIR_IDENTITY_UNKNOWN;
    return (uint64_t)status.st_dev << 32 ^ status.st_ino;
}

bool dir_locate(const char *home, int fd, char path[PATH_MAX])
{
    char link[32];
    struct stat opened;
    snprintf(path, PATH_MAX, "%s", home);
    if (home[0] == '\0' || path_check(AT_FDCWD, home, fd) == PATH_SAME)
        return true;
    snprintf(link, sizeof(link), fd == AT_FDCWD ? "/proc/self/cwd" : "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, PATH_MAX - 1);
    path[len > 0 ? len : 0] = '\0';
    /* The node may lack the permission to look up the new path. */
    return fstatat(fd, "", &opened, AT_EMPTY_PATH) == 0 && opened.st_nlink > 0 && len > 0 &&
           path_check(AT_FDCWD, path, fd) == PATH_SAME;
}

/* A link keeps the name until it is replaced. Linux refuses one to another user's file. */
bool foreign_file_keep(int dir_fd, const char *name)
{
    char kept[PATH_MAX];
    struct stat file;
    bool exists = fstatat(dir_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0;
    if (!exists || S_ISDIR(file.st_mode)) /* a file cannot replace a directory */
        return exists || errno == ENOENT;
    snprintf(kept, sizeof(kept), "%s.foreign-%llu", name, (unsigned long long)file.st_ino);
    if (linkat(dir_fd, name, dir_fd, kept, 0) != 0 && renameat(dir_fd, name, dir_fd, kept) != 0)
        return false;
    log_warning("%s was added or changed while the node was running. That file is kept as %s, "
                "and the node writes its own again",
                name, kept);
    return true;
}

/* The ID distinguishes bind mounts of one file system. Linux reports it since 5.8. */
static bool is_same_mount(const struct statx *a, const struct statx *b)
{
    bool has_ids = a->stx_mask & b->stx_mask & STATX_MNT_ID;
    return a->stx_dev_major == b->stx_dev_major && a->stx_dev_minor == b->stx_dev_minor &&
           (!has_ids || a->stx_mnt_id == b->stx_mnt_id);
}

/* Opens the deepest directory of the path that exists, and sets *len to the length of its path. */
static int ancestor_open(const char *path, size_t *len)
{
    char ancestor[PATH_MAX];
    snprintf(ancestor, sizeof(ancestor), "%s", path);
    for (;;) {
        *len = strlen(ancestor);
        int fd = dir_open(AT_FDCWD, *len > 0 ? ancestor : "/");
        char *slash = strrchr(ancestor, '/');
        if (fd >= 0 || errno != ENOENT || !slash)
            return fd;
        *slash = '\0';
    }
}

/* Takes fd, and creates the relative path below it. Returns the last directory, or -1 and errno. */
static int descendants_create(int fd, const char *path, mode_t mode)
{
    char names[PATH_MAX], *rest;
    snprintf(names, sizeof(names), "%s", path);
    const char *name = strtok_r(names, "/", &rest);
    for (; name && fd >= 0; name = strtok_r(NULL, "/", &rest)) {
        bool created = (mkdirat(fd, name, mode) == 0 || errno == EEXIST) && dir_sync(fd);
        int child = created ? dir_open(fd, name) : -1;
        int error = errno;
        close(fd);
        errno = error;
        fd = child;
    }
    return fd;
}

int dir_restore(const char *path, int former_fd, char error[DIR_RESTORE_ERROR_SIZE])
{
    struct statx former, found;
    size_t len;
    int fd = ancestor_open(path, &len);
    if (fd < 0 || statx(former_fd, "", AT_EMPTY_PATH, STATX_MODE | STATX_MNT_ID, &former) != 0 ||
        statx(fd, "", AT_EMPTY_PATH, STATX_MNT_ID, &found) != 0) {
        snprintf(error, DIR_RESTORE_ERROR_SIZE, "cannot open %.200s: %s", path, strerror(errno));
    } else if (!is_same_mount(&former, &found)) {
        snprintf(error, DIR_RESTORE_ERROR_SIZE,
                 "%.200s now leads to another mount. Restore the previous mount or link", path);
    } else {
        fd = descendants_create(fd, path + len, former.stx_mode & ALLPERMS);
        /* Another process may have created the directory without syncing its parent. */
        if (fd >= 0 && dir_sync_of(path))
            return fd;
        snprintf(error, DIR_RESTORE_ERROR_SIZE, "cannot create %.200s: %s", path, strerror(errno));
    }
    if (fd >= 0)
        close(fd);
    return -1;
}
