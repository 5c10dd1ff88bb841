#include "histogram.h"

void histogram_add(struct histogram *h, uint64_t value)
{
    histogram_add_many(h, value, 1);
}

void histogram_merge(struct histogram *h, const struct histogram *other)
{
    for (unsigned p = 0; p < HISTOGRAM_POWERS; p++) {
        for (unsigned s = 0; s < HISTOGRAM_SUB; s++)
            h->bucket[p][s] += other->bucket[p][s];
    }
    h->count += other->count;
    if (other->max > h->max)
        h->max = other->max;
}

uint64_t histogram_percentile(const struct histogram *h, double percent)
{
    uint64_t wanted = (uint64_t)((double)h->count * percent / 100.0), seen = 0;
    for (unsigned p = 0; p < HISTOGRAM_POWERS; p++) {
        for (unsigned s = 0; s < HISTOGRAM_SUB; s++) {
            seen += h->bucket[p][s];
            if (seen > wanted)
                return (uint64_t)s << p;
        }
    }
    return h->max;
}
