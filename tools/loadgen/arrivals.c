#include "arrivals.h"
#include <math.h>

static float gaps[ARRIVALS_GAPS];

static void gaps_init(void)
{
    double sum = 0;
    for (unsigned i = 0; i < ARRIVALS_GAPS; i++)
        sum += -log((i + 0.5) / ARRIVALS_GAPS);
    for (unsigned i = 0; i < ARRIVALS_GAPS; i++)
        gaps[i] = (float)(-log((i + 0.5) / ARRIVALS_GAPS) * ARRIVALS_GAPS / sum);
}

void arrivals_init(struct arrivals *a, double begin, double mean_gap, uint64_t seed)
{
    gaps_init();
    *a = (struct arrivals){.random = seed, .next = begin, .mean_gap = mean_gap, .gaps = gaps};
}
