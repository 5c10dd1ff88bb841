/* Measures the user-space CPU time of another process by sampling its threads with perf events. The
 * kernel's own accounting samples only once per tick, which is too coarse for a run of a second.
 * Owner: one thread. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define USER_TIME_THREADS_MAX 128

struct user_time {
    unsigned threads;
    const struct perf_event_mmap_page *rings[USER_TIME_THREADS_MAX];
};

/* Starts sampling the threads that exist now, until the caller exits. Returns false, with errno
 * set, if the kernel refuses. */
bool user_time_start(struct user_time *t, pid_t pid);
/* Returns the time of all threads since the start. */
uint64_t user_time_ns(const struct user_time *t);
