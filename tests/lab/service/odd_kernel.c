/* An LD_PRELOAD module that injects clock, file system and disk faults into the node's system
 * calls. odd_kernel.py selects the faults through the file that ODD_KERNEL names. */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const struct odd {
    _Atomic(int32_t) clock_s;         /* offset of CLOCK_REALTIME */
    _Atomic(int32_t) slept_s;         /* time suspended, with the TSC stopped */
    _Atomic(int32_t) sync_fault;      /* errno for fdatasync() of incremental AOF files */
    _Atomic(int32_t) read_fault;      /* errno for read() of those files */
    _Atomic(int32_t) directory_fault; /* errno for fsync() of directories */
    _Atomic(int32_t) nfs;             /* flock() needs a writable descriptor */
} * odd;

__attribute__((constructor)) static void odd_map(void)
{
    const char *name = getenv("ODD_KERNEL");
    int fd = name ? open(name, O_RDONLY | O_CLOEXEC) : -1;
    void *page = mmap(NULL, sizeof(*odd), PROT_READ, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED)
        abort();
    odd = page;
    close(fd);
}

static bool is_increment(int fd)
{
    char link[32], path[512];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof(path) - 1);
    path[len > 0 ? len : 0] = '\0';
    return strstr(path, ".incr.aof") != NULL;
}

static int refused(int fault)
{
    errno = fault;
    return -1;
}

int clock_gettime(clockid_t id, struct timespec *now)
{
    int done = (int)syscall(SYS_clock_gettime, id, now);
    if (id == CLOCK_REALTIME && odd)
        now->tv_sec += odd->clock_s;
    if (id == CLOCK_BOOTTIME && odd)
        now->tv_sec += odd->slept_s;
    return done;
}

/* Linux added this call in 5.11, and older seccomp profiles reject it with EPERM. */
int epoll_pwait2(int fd, struct epoll_event *events, int most, const struct timespec *timeout,
                 const sigset_t *signals)
{
    return refused(EPERM);
}

/* Zeroes the unsynced part of the file: a full disk loses it, and later syncs report no error. */
static void forget_from(int fd, off_t synced)
{
    static const char zeros[4096];
    char link[32];
    struct stat info;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    int other = open(link, O_WRONLY | O_CLOEXEC); /* without O_APPEND */
    if (other < 0 || fstat(fd, &info) != 0)
        abort();
    for (off_t at = synced; at < info.st_size; at += (off_t)sizeof(zeros)) {
        size_t left = (size_t)(info.st_size - at);
        if (pwrite(other, zeros, left < sizeof(zeros) ? left : sizeof(zeros), at) < 0)
            abort();
    }
    close(other);
}

int fdatasync(int fd)
{
    static ino_t last; /* the last file that was synced, and its length then */
    static off_t synced;
    struct stat info;
    if (!is_increment(fd) || fstat(fd, &info) != 0)
        return (int)syscall(SYS_fdatasync, fd);
    if (odd->sync_fault) {
        if (odd->sync_fault != EIO)
            forget_from(fd, info.st_ino == last ? synced : 0);
        return refused(odd->sync_fault);
    }
    last = info.st_ino;
    synced = info.st_size;
    return (int)syscall(SYS_fdatasync, fd);
}

int fsync(int fd)
{
    struct stat info;
    return odd->directory_fault && fstat(fd, &info) == 0 && S_ISDIR(info.st_mode)
               ? refused(odd->directory_fault)
               : (int)syscall(SYS_fsync, fd);
}

ssize_t read(int fd, void *to, size_t len)
{
    return odd && odd->read_fault && is_increment(fd) ? refused(odd->read_fault)
                                                      : syscall(SYS_read, fd, to, len);
}

int flock(int fd, int operation)
{
    return odd->nfs && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY
               ? refused(EBADF)
               : (int)syscall(SYS_flock, fd, operation);
}
