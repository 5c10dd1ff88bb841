/* Request arrival times of a Poisson process: exponential gaps with a given mean. The same seed
 * gives the same times. No I/O; one owning thread. */
#pragma once
#include <stdint.h>

#define ARRIVALS_GAPS 4096

struct arrivals {
    uint64_t random;
    double next, mean_gap; /* in the caller's unit of time */
    const float *gaps;     /* ARRIVALS_GAPS entries with a mean of 1 */
};

/* Not thread-safe: it rewrites a table that all instances share. */
void arrivals_init(struct arrivals *a, double begin, double mean_gap, uint64_t seed);

/* Returns the next arrival time and advances past it. */
static inline double arrivals_take(struct arrivals *a)
{
    double now = a->next;
    a->random = a->random * 6364136223846793005 + 1442695040888963407;
    a->next += a->mean_gap * (double)a->gaps[a->random >> 32 & (ARRIVALS_GAPS - 1)];
    return now;
}
