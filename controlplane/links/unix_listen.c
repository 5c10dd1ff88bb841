#include <errno.h>
#include <grp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include "startup_retry.h"
#include "acceptor.h"

/* The socket file that this process has created last. Relaxed: they publish no other data, and a
 * reader that sees only one of the two stores leaves a stale socket. */
static _Atomic(dev_t) created_device;
static _Atomic(ino_t) created_inode;

static void created_note(const char *path)
{
    struct stat file;
    if (lstat(path, &file) != 0)
        return;
    atomic_store_explicit(&created_device, file.st_dev, memory_order_relaxed);
    atomic_store_explicit(&created_inode, file.st_ino, memory_order_relaxed);
}

void unix_listen_abandon(const char *path)
{
    struct stat file;
    if (lstat(path, &file) == 0 && S_ISSOCK(file.st_mode) &&
        file.st_dev == atomic_load_explicit(&created_device, memory_order_relaxed) &&
        file.st_ino == atomic_load_explicit(&created_inode, memory_order_relaxed))
        (void)unlink(path);
}

static int refuse(char *err, size_t err_size, const char *path, const char *why)
{
    snprintf(err, err_size, "can't listen on unixsocket '%.108s': %s", path, why);
    return -1;
}

/* Whether somebody answers there. */
static bool is_listened_on(const struct sockaddr_un *address)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return true;
    bool nobody = connect(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 &&
                  (errno == ECONNREFUSED || errno == ENOENT);
    close(fd);
    return !nobody;
}

/* NULL, or why the path cannot name a socket. *exists: there is one. */
static const char *path_judge(const char *path, bool *exists)
{
    struct stat file;
    *exists = false;
    if (strlen(path) >= sizeof(((struct sockaddr_un *)0)->sun_path))
        return "the path is longer than 107 bytes";
    if (lstat(path, &file) != 0)
        return errno == ENOENT ? NULL : strerror(errno);
    *exists = true;
    return S_ISSOCK(file.st_mode) ? NULL : "a file with that name exists and is not a socket";
}

bool unix_listen_test(const char *path, char *err, size_t err_size)
{
    bool exists;
    const char *why = path[0] == '\0' ? NULL : path_judge(path, &exists);
    if (why)
        (void)refuse(err, err_size, path, why);
    return why == NULL;
}

/* Makes room for the socket file; NULL, or why not. */
static const char *remove_stale(const struct sockaddr_un *address)
{
    unsigned waited_ms = 0;
    while (is_listened_on(address))
        if (!startup_retry_wait(&waited_ms))
            return "another process is listening on it";
    return unlink(address->sun_path) == 0 || errno == ENOENT ? NULL : strerror(errno);
}

/* Returns false, with the reason in err, if the group is unknown or the process may not use it. */
static bool group_set(const char *path, const char *group, char *err, size_t err_size)
{
    if (group == NULL || group[0] == '\0')
        return true;
    const struct group *entry = getgrnam(group);
    if (entry != NULL && lchown(path, (uid_t)-1, entry->gr_gid) == 0)
        return true;
    snprintf(err, err_size, "can't set unixsocketgroup '%.64s': %s", group,
             entry != NULL ? strerror(errno) : "no such group");
    return false;
}

int unix_listen(const char *path, unsigned permissions, const char *group, char *err,
                size_t err_size)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    bool exists;
    const char *why = path_judge(path, &exists);
    if (why)
        return refuse(err, err_size, path, why);
    strcpy(address.sun_path, path);
    why = exists ? remove_stale(&address) : NULL;
    if (why)
        return refuse(err, err_size, path, why);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return refuse(err, err_size, path, strerror(errno));
    /* Before bind, so that the file is never more open than it is meant to be; after it, since the
     * umask narrows what bind makes. */
    bool done = (permissions == 0 || fchmod(fd, (mode_t)permissions) == 0) &&
                bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
                (permissions == 0 || chmod(path, (mode_t)permissions) == 0);
    if (done && !group_set(path, group, err, err_size)) {
        (void)unlink(path);
        close(fd);
        return -1;
    }
    /* The backlog is large, because a non-blocking connect() fails when it is full. The kernel
     * limits it to net.core.somaxconn. */
    if (done && listen(fd, UNIX_BACKLOG) == 0) {
        created_note(path);
        return fd;
    }
    refuse(err, err_size, path, strerror(errno));
    close(fd);
    return -1;
}
