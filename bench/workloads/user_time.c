#include "user_time.h"
#include <dirent.h>
#include <errno.h>
#include <linux/perf_event.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PERIOD_NS 199999 /* not a divisor of the periods of the servers' timers */

static bool thread_start(struct user_time *t, pid_t thread)
{
    struct perf_event_attr attr = {.type = PERF_TYPE_SOFTWARE,
                                   .size = sizeof(attr),
                                   .config = PERF_COUNT_SW_CPU_CLOCK,
                                   .sample_period = PERIOD_NS,
                                   .exclude_kernel = 1};
    if (t->threads == USER_TIME_THREADS_MAX) {
        errno = E2BIG;
        return false;
    }
    int fd = (int)syscall(SYS_perf_event_open, &attr, thread, -1, -1, PERF_FLAG_FD_CLOEXEC);
    if (fd < 0)
        return errno == ESRCH; /* the thread has exited */
    /* The kernel overwrites a read-only ring, so its head counts all samples. */
    void *ring = mmap(NULL, 2 * (size_t)getpagesize(), PROT_READ, MAP_SHARED, fd, 0);
    if (ring == MAP_FAILED) {
        close(fd);
        return false;
    }
    t->rings[t->threads++] = ring;
    return true;
}

bool user_time_start(struct user_time *t, pid_t pid)
{
    char path[32];
    snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
    DIR *tasks = opendir(path);
    if (tasks == NULL)
        return false;
    t->threads = 0;
    bool ok = true;
    for (const struct dirent *e; ok && (e = readdir(tasks)) != NULL;)
        ok = e->d_name[0] == '.' || thread_start(t, atoi(e->d_name));
    closedir(tasks);
    return ok;
}

uint64_t user_time_ns(const struct user_time *t)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < t->threads; i++)
        bytes += *(const volatile __u64 *)&t->rings[i]->data_head;
    return bytes / sizeof(struct perf_event_header) * PERIOD_NS;
}
