/* Latencies in a log-linear histogram: bucket[p][s] counts the values from s << p upwards. Each
 * power of two has 128 buckets, so that a percentile is at most 0.8 % too low. Pure; one owner. */
#pragma once
#include <stdint.h>

#define HISTOGRAM_SUB 256
#define HISTOGRAM_POWERS 40

struct histogram {
    uint64_t count, max;
    uint64_t bucket[HISTOGRAM_POWERS][HISTOGRAM_SUB];
};

/* Adds the value `count` > 0 times. */
static inline void histogram_add_many(struct histogram *h, uint64_t value, uint64_t count)
{
    const uint64_t top = ((uint64_t)HISTOGRAM_SUB << (HISTOGRAM_POWERS - 1)) - 1;
    uint64_t held = value < top ? value : top;
    int power = __builtin_clzll(HISTOGRAM_SUB - 1) - __builtin_clzll(held | (HISTOGRAM_SUB - 1));
    h->bucket[power][held >> power] += count;
    h->count += count;
    if (value > h->max)
        h->max = value;
}

void histogram_add(struct histogram *h, uint64_t value);
void histogram_merge(struct histogram *h, const struct histogram *other);
/* The value below which percent of 100 lie; 0 when empty. */
uint64_t histogram_percentile(const struct histogram *h, double percent);
