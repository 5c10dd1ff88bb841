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
#define RING_PAGES 32    /* 1.6 s of samples */

struct sample {
    struct perf_event_header header;
    __u64 address;
};

static bool thread_start(struct user_time *t, pid_t thread)
{
    struct perf_event_attr attr = {.type = PERF_TYPE_SOFTWARE,
                                   .size = sizeof(attr),
                                   .config = PERF_COUNT_SW_CPU_CLOCK,
                                   .sample_period = PERIOD_NS,
                                   .sample_type = PERF_SAMPLE_IP,
                                   .exclude_kernel = 1};
    if (t->threads == USER_TIME_THREADS_MAX) {
        errno = E2BIG;
        return false;
    }
    int fd = (int)syscall(SYS_perf_event_open, &attr, thread, -1, -1, PERF_FLAG_FD_CLOEXEC);
    if (fd < 0)
        return errno == ESRCH; /* the thread has exited */
    /* The kernel overwrites a read-only ring, so its head counts all samples. */
    void *ring = mmap(NULL, (1 + RING_PAGES) * (size_t)getpagesize(), PROT_READ, MAP_SHARED, fd, 0);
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

struct user_time_mark user_time_now(const struct user_time *t)
{
    struct user_time_mark mark = {0};
    for (unsigned i = 0; i < t->threads; i++)
        mark.heads[i] = __atomic_load_n(&t->rings[i]->data_head, __ATOMIC_ACQUIRE);
    return mark;
}

double user_time_ns(const struct user_time *t, const struct user_time_mark *from,
                    const struct user_time_mark *to)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < t->threads; i++)
        bytes += to->heads[i] - from->heads[i];
    return (double)(bytes / sizeof(struct sample) * PERIOD_NS);
}

void user_time_print(const struct user_time *t, const struct user_time_mark *from,
                     const struct user_time_mark *to, double weight, FILE *out)
{
    for (unsigned i = 0; i < t->threads; i++) {
        const struct perf_event_mmap_page *ring = t->rings[i];
        const char *data = (const char *)ring + ring->data_offset;
        for (uint64_t at = from->heads[i]; at < to->heads[i];) {
            const struct sample *s = (const void *)(data + at % ring->data_size);
            if (s->header.size == 0 || s->header.size % sizeof(*s) != 0)
                break; /* an unexpected record, after which a sample could wrap around */
            if (s->header.type == PERF_RECORD_SAMPLE)
                fprintf(out, "%llx %.1f\n", s->address, weight * PERIOD_NS);
            at += s->header.size;
        }
    }
}
