#include "eal_folders.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include <rte_eal.h>

#define TELEMETRY_SOCKET "dpdk_telemetry.v2"

bool eal_folders_denied(void)
{
    /* EAL has no function that returns its choice before it starts. */
    char parent[PATH_MAX];
    const char *base = getenv("RUNTIME_DIRECTORY");
    if (base == NULL)
        base = getuid() == 0 ? "/var/run" : getenv("XDG_RUNTIME_DIR");
    snprintf(parent, sizeof(parent), "%s/dpdk", base == NULL ? "/tmp" : base);
    return (mkdir(parent, 0700) != 0 && errno != EEXIST) ||
           faccessat(AT_FDCWD, parent, W_OK | X_OK, AT_EACCESS) != 0;
}

void eal_folder_remove(const char *path)
{
    DIR *dir = opendir(path);
    if (dir == NULL)
        return;
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    rmdir(path);
}

/* A process of another pid namespace may share the directory: its telemetry answers. */
static bool telemetry_answers(const char *folder)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int len = snprintf(address.sun_path, sizeof(address.sun_path), "%s/" TELEMETRY_SOCKET, folder);
    if (len < 0 || (size_t)len >= sizeof(address.sun_path))
        return true; /* cannot be asked: left alone */
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return true;
    int error = connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 ? 0 : errno;
    close(fd);
    return error != ENOENT && error != ECONNREFUSED;
}

static bool folder_dead(const char *parent, const char *name, char *path)
{
    const size_t prefix = sizeof(EAL_PREFIX) - 1;
    if (strncmp(name, EAL_PREFIX, prefix) != 0 || name[prefix] < '1' || name[prefix] > '9')
        return false;
    char *end;
    long pid = strtol(name + prefix, &end, 10);
    if (*end != '\0' || pid > INT_MAX || kill((pid_t)pid, 0) == 0 || errno != ESRCH)
        return false;
    int len = snprintf(path, PATH_MAX, "%s/%s", parent, name);
    return len > 0 && len < PATH_MAX && !telemetry_answers(path);
}

void eal_folders_sweep(void)
{
    char parent[PATH_MAX];
    char path[PATH_MAX];
    snprintf(parent, sizeof(parent), "%s", rte_eal_get_runtime_dir());
    char *slash = strrchr(parent, '/');
    if (slash == NULL)
        return;
    *slash = '\0';
    DIR *dir = opendir(parent);
    if (dir == NULL)
        return;
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
        if (folder_dead(parent, entry->d_name, path))
            eal_folder_remove(path);
    closedir(dir);
}

/* "<prefix>map_<number>" */
static bool is_pages_file(const char *name, const char *prefix)
{
    size_t len = strlen(prefix);
    if (len == 0 || strncmp(name, prefix, len) != 0) {
        len = sizeof(EAL_PREFIX) - 1;
        if (strncmp(name, EAL_PREFIX, len) != 0)
            return false;
        len += strspn(name + len, "0123456789");
    }
    return strncmp(name + len, "map_", 4) == 0;
}

/* Every process that has mapped it holds a lock, a secondary one, too. */
static void pages_file_remove(int folder_fd, const char *name)
{
    int fd = openat(folder_fd, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (flock(fd, LOCK_EX | LOCK_NB) == 0)
        unlinkat(folder_fd, name, 0);
    close(fd);
}

void eal_pages_sweep(const char *folder, const char *prefix)
{
    DIR *dir = opendir(folder);
    if (dir == NULL)
        return;
    /* Who is making such files has the folder locked. */
    bool ours = flock(dirfd(dir), LOCK_EX | LOCK_NB) == 0;
    for (struct dirent *entry; ours && (entry = readdir(dir)) != NULL;)
        if (is_pages_file(entry->d_name, prefix))
            pages_file_remove(dirfd(dir), entry->d_name);
    closedir(dir);
}

bool eal_hugetlbfs_each(void (*visit)(const char *folder, const char *prefix), const char *prefix)
{
    bool found = false;
    FILE *mounts = setmntent("/proc/mounts", "r");
    if (mounts == NULL)
        return false;
    for (struct mntent *entry = getmntent(mounts); entry != NULL; entry = getmntent(mounts)) {
        if (strcmp(entry->mnt_type, "hugetlbfs") != 0)
            continue;
        found = true;
        if (visit != NULL)
            visit(entry->mnt_dir, prefix);
    }
    endmntent(mounts);
    return found;
}
