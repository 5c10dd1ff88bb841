#include "process.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define PIDFILE_MAX_BYTES 32

static int ready_fd = -1; /* to the waiting parent */
static char pidfile[PATH_MAX];
static int replaced_pid; /* of the living process that the file named; 0: none */

static void parent_wait(int fd, pid_t child)
{
    char byte;
    ssize_t got;
    int status = 0;
    do {
        got = read(fd, &byte, 1);
    } while (got < 0 && errno == EINTR);
    if (got == 1)
        _exit(0);
    waitpid(child, &status, 0);
    _exit(WIFEXITED(status) && WEXITSTATUS(status) != 0 ? WEXITSTATUS(status) : 1);
}

bool process_background(char *err, size_t err_size)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        snprintf(err, err_size, "can't daemonize: pipe: %s", strerror(errno));
        return false;
    }
    pid_t child = fork();
    if (child < 0) {
        snprintf(err, err_size, "can't daemonize: fork: %s", strerror(errno));
        close(ends[0]);
        close(ends[1]);
        return false;
    }
    if (child > 0) {
        close(ends[1]);
        parent_wait(ends[0], child);
    }
    close(ends[0]);
    ready_fd = ends[1];
    setsid();
    return true;
}

void process_ready(void)
{
    replaced_pid = 0;
    if (ready_fd < 0)
        return;
    int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int fd = STDIN_FILENO; null >= 0 && fd <= STDERR_FILENO; fd++)
        dup2(null, fd);
    if (null > STDERR_FILENO)
        close(null);
    (void)!write(ready_fd, "", 1);
    close(ready_fd);
    ready_fd = -1;
}

void process_files_limit(unsigned files)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= files)
        return;
    limit.rlim_cur = limit.rlim_max < files ? limit.rlim_max : files;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

/* Reads the PID, or 0 if the file is missing, unreadable or empty. Returns false if the file has
 * other content. Zeros, which a power cut can leave, count as empty. */
static bool pid_read(const char *path, int *pid)
{
    char text[PIDFILE_MAX_BYTES + 1] = "";
    *pid = 0;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return true;
    ssize_t len = read(fd, text, sizeof(text));
    close(fd);
    if (len > PIDFILE_MAX_BYTES)
        return false;
    for (ssize_t i = 0; i < len; i++) {
        if (text[i] != '\0' && !strchr("0123456789 \t\r\n", text[i]))
            return false;
    }
    long number = strtol(text, NULL, 10);
    *pid = number <= INT_MAX ? (int)number : 0;
    return true;
}

/* In a container the number from before may be ours again. */
static bool is_another_process(int pid)
{
    return pid > 0 && pid != getpid() && (kill(pid, 0) == 0 || errno != ESRCH);
}

static bool pid_write(const char *path, int pid)
{
    FILE *file = fopen(path, "we");
    bool written = file != NULL && fprintf(file, "%d\n", pid) > 0;
    if (file != NULL && fclose(file) != 0)
        written = false;
    return written;
}

bool process_pidfile_write(const char *path, char *err, size_t err_size)
{
    if (path[0] == '\0')
        return true;
    int pid;
    if (!pid_read(path, &pid)) {
        snprintf(err, err_size,
                 "can't write pidfile '%.256s': the file contains something other than a PID, and "
                 "was not changed",
                 path);
        return false;
    }
    replaced_pid = is_another_process(pid) ? pid : 0;
    if (!pid_write(path, (int)getpid())) {
        snprintf(err, err_size, "can't write pidfile '%.256s': %s", path, strerror(errno));
        return false;
    }
    if (realpath(path, pidfile) == NULL)
        pidfile[0] = '\0';
    return true;
}

void process_pidfile_remove(void)
{
    int pid;
    if (pidfile[0] == '\0' || !pid_read(pidfile, &pid) || pid != getpid())
        return;
    if (replaced_pid == 0 || !pid_write(pidfile, replaced_pid))
        unlink(pidfile);
}
