/* Measures the user-space CPU time of another process by sampling its threads with perf events. The
 * kernel's own accounting samples only once per tick, which is too coarse for a run of a second.
 * Owner: one thread. */
#pragma once
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#define USER_TIME_THREADS_MAX 128

struct user_time {
    unsigned threads;
    const struct perf_event_mmap_page *rings[USER_TIME_THREADS_MAX];
};

/* A position in the samples of each thread. */
struct user_time_mark {
    uint64_t heads[USER_TIME_THREADS_MAX];
};

/* Starts sampling the threads that exist now, until the caller exits. Returns false, with errno
 * set, if the kernel refuses. */
bool user_time_start(struct user_time *t, pid_t pid);
struct user_time_mark user_time_now(const struct user_time *t);
/* Returns the time of all threads between two marks. */
double user_time_ns(const struct user_time *t, const struct user_time_mark *from,
                    const struct user_time_mark *to);
/* Prints one line per sample between two marks: its instruction address in hexadecimal, and its
 * nanoseconds times weight. The samples of the last second are available. */
void user_time_print(const struct user_time *t, const struct user_time_mark *from,
                     const struct user_time_mark *to, double weight, FILE *out);
