#include "doctor_socket.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>
#include "doctor_check.h"

/* Probes the socket without establishing a connection: the kernel checks permissions and looks up
 * the bound socket before it rejects a datagram peer with EPROTOTYPE. Returns errno, or 0. */
static int error_of_datagram(const char *path)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    memcpy(to.sun_path, path, strnlen(path, sizeof(to.sun_path) - 1));
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int error = connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0 ? 0 : errno;
    if (fd >= 0)
        close(fd);
    return error;
}

/* An unexpected error counts as in use. */
bool doctor_socket_used(const char *path)
{
    int error = error_of_datagram(path);
    return error != ECONNREFUSED && error != ENOENT && error != ENOTDIR && error != EACCES;
}

#define WHOLE_PATH_SIZE (2 * DOCTOR_PATH_SIZE) /* including doctor_files.root */

static void dirname_of(const char *path, char *dir, size_t size)
{
    const char *slash = strrchr(path, '/');
    int len = slash == NULL ? 1 : (int)(slash - path) + (slash == path);
    snprintf(dir, size, "%.*s", len, slash == NULL ? "." : path);
}

/* In a sticky directory such as /tmp, only root and the file's or directory's owner may unlink. */
static bool can_remove(const struct stat *dir, const struct stat *file)
{
    uid_t user = geteuid();
    return !(dir->st_mode & S_ISVTX) || user == 0 || user == dir->st_uid || user == file->st_uid;
}

static enum doctor_socket_state probe_create(const char *path)
{
    char in[WHOLE_PATH_SIZE];
    struct stat dir, file;
    dirname_of(path, in, sizeof(in));
    if (stat(in, &dir) != 0)
        return errno == EACCES ? DOCTOR_SOCKET_DIR_DENIED : DOCTOR_SOCKET_NO_DIR;
    if (!S_ISDIR(dir.st_mode))
        return DOCTOR_SOCKET_NO_DIR;
    if (access(in, W_OK | X_OK) != 0)
        return DOCTOR_SOCKET_DIR_DENIED;
    if (lstat(path, &file) != 0)
        return DOCTOR_SOCKET_OK;
    if (!S_ISSOCK(file.st_mode))
        return DOCTOR_SOCKET_NOT_A_SOCKET;
    if (error_of_datagram(path) == EACCES)
        return DOCTOR_SOCKET_FOREIGN;
    if (doctor_socket_used(path))
        return DOCTOR_SOCKET_USED;
    return can_remove(&dir, &file) ? DOCTOR_SOCKET_OK : DOCTOR_SOCKET_STUCK;
}

static enum doctor_socket_state probe_connect(const char *path)
{
    struct stat file;
    if (stat(path, &file) != 0)
        return errno == EACCES ? DOCTOR_SOCKET_DENIED : DOCTOR_SOCKET_MISSING;
    if (!S_ISSOCK(file.st_mode))
        return DOCTOR_SOCKET_NOT_A_SOCKET;
    if (access(path, W_OK) != 0)
        return DOCTOR_SOCKET_DENIED;
    return doctor_socket_used(path) ? DOCTOR_SOCKET_OK : DOCTOR_SOCKET_DEAD;
}

void doctor_socket_probe(const struct doctor_files *files, struct doctor_socket *s)
{
    char path[WHOLE_PATH_SIZE];
    snprintf(path, sizeof(path), "%s%s", files->root, s->path);
    s->state = s->makes ? probe_create(path) : probe_connect(path);
}

/* The message for each state. The remedy is before, then the value selected by of, then after. */
static const struct {
    const char *what, *before;
    enum { NOTHING, DIRECTORY, PATH, PEER } of;
    const char *after;
} faults[] = {
    [DOCTOR_SOCKET_NO_DIR] = {"the socket's directory does not exist", "mkdir -p ", DIRECTORY, ""},
    [DOCTOR_SOCKET_DIR_DENIED] =
        {"this user has no permission to create a socket in that directory",
         "choose a directory that the node's user can write to, or run the node as root", NOTHING,
         ""},
    [DOCTOR_SOCKET_NOT_A_SOCKET] = {"the path exists and is not a socket", "choose another path",
                                    NOTHING, ""},
    [DOCTOR_SOCKET_USED] =
        {"another process listens on this socket",
         "choose another path, or stop that process; find it with ss -xlp | grep ", PATH, ""},
    [DOCTOR_SOCKET_FOREIGN] = {"this socket belongs to another user",
                               "choose another path, or run the node as root", NOTHING, ""},
    [DOCTOR_SOCKET_STUCK] = {"the socket is stale, and this user has no permission to remove it",
                             "rm ", PATH, ""},
    [DOCTOR_SOCKET_MISSING] = {"the socket does not exist", "start the ", PEER,
                               " side first, or append \",server\" to the nic directive"},
    [DOCTOR_SOCKET_DENIED] = {"this user has no permission to connect to the socket",
                              "run the node as root, or as the owner of ", PATH, ""},
    [DOCTOR_SOCKET_DEAD] = {"no process listens on this socket", "start the ", PEER, " side first"},
};

static bool is_of_user(enum doctor_socket_state state)
{
    return state == DOCTOR_SOCKET_DIR_DENIED || state == DOCTOR_SOCKET_FOREIGN ||
           state == DOCTOR_SOCKET_STUCK || state == DOCTOR_SOCKET_DENIED;
}

void doctor_check_socket(const struct doctor_socket *s, struct doctor_findings *findings)
{
    char dir[DOCTOR_PATH_SIZE];
    dirname_of(s->path, dir, sizeof(dir));
    const char *const words[] = {
        [NOTHING] = "", [DIRECTORY] = dir, [PATH] = s->path, [PEER] = s->peer};
    doctor_mark_checked(findings, DOCTOR_SOCKET);
    if (s->state == DOCTOR_SOCKET_OK)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_SOCKET, true);
    found->of_user = is_of_user(s->state);
    snprintf(found->what, sizeof(found->what), "%s", faults[s->state].what);
    snprintf(found->remedy, sizeof(found->remedy), "%s%s%s", faults[s->state].before,
             words[faults[s->state].of], faults[s->state].after);
}
