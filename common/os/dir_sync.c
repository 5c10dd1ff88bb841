#include "dir_sync.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int dir_open(int at_fd, const char *path)
{
    int fd = openat(at_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == EACCES)
        fd = openat(at_fd, path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return fd;
}

bool dir_sync(int dir_fd)
{
    return fsync(dir_fd) == 0 || errno == EINVAL || errno == EBADF || errno == EOPNOTSUPP ||
           errno == ENOSYS;
}

bool dir_sync_of(const char *path)
{
    char directory[PATH_MAX];
    const char *slash = strrchr(path, '/');
    /* Keep the trailing slash, so that the directory of "/name" is "/". */
    snprintf(directory, sizeof(directory), "%.*s", slash ? (int)(slash - path) + 1 : 1,
             slash ? path : ".");
    int fd = dir_open(AT_FDCWD, directory);
    if (fd < 0)
        return false;
    bool synced = dir_sync(fd);
    int why = errno;
    close(fd);
    errno = why;
    return synced;
}
