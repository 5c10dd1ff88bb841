/* An LD_PRELOAD module that adds time to every fsync() and fdatasync(), and measures them.
 * SLOW_SYNC names a file that holds a struct slow_sync, which the servers share with measure.py.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S 1000000000

static struct slow_sync {
    _Atomic(int64_t) added_ns;
    _Atomic(int64_t) count, total_ns; /* of all syncs, with the added time */
} * shared;

__attribute__((constructor)) static void shared_map(void)
{
    const char *path = getenv("SLOW_SYNC");
    int fd = open(path != NULL ? path : "", O_RDWR | O_CLOEXEC);
    if (fd < 0 || (shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd,
                                 0)) == MAP_FAILED) {
        perror("Cannot map the file that SLOW_SYNC names");
        exit(EXIT_FAILURE);
    }
    close(fd);
}

static int64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * NS_PER_S + t.tv_nsec;
}

static int sync_slowly(long number, int fd)
{
    int64_t start_ns = now_ns(), added_ns = atomic_load(&shared->added_ns);
    struct timespec left = {.tv_sec = added_ns / NS_PER_S, .tv_nsec = added_ns % NS_PER_S};
    if (syscall(number, fd) != 0)
        return -1;
    while (added_ns > 0 && nanosleep(&left, &left) != 0 && errno == EINTR)
        continue;
    atomic_fetch_add(&shared->total_ns, now_ns() - start_ns);
    atomic_fetch_add(&shared->count, 1);
    return 0;
}

__attribute__((visibility("default"))) int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

__attribute__((visibility("default"))) int fdatasync(int fd)
{
    return sync_slowly(SYS_fdatasync, fd);
}
