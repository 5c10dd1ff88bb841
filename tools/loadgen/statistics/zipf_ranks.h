/* Ranks from 1 to a count, where rank n has the weight n^-exponent. Rejection-inversion sampling
 * (Hoermann and Derflinger, 1996) needs no table, whatever the count. Pure. */
#pragma once
#include <math.h>
#include <stdint.h>

struct zipf_ranks {
    double power;       /* 1 - exponent */
    double first, last; /* the range of the integral from which a rank is drawn */
    double squeeze;     /* a point at most this far below its rank is never rejected */
    uint32_t count;
};

static inline double zipf_ranks_integral(const struct zipf_ranks *z, double x)
{
    return z->power == 0 ? log(x) : pow(x, z->power) / z->power;
}

static inline double zipf_ranks_inverse(const struct zipf_ranks *z, double area)
{
    return z->power == 0 ? exp(area) : pow(area * z->power, 1 / z->power);
}

/* Returns the lowest value of the integral that is accepted for the rank. */
static inline double zipf_ranks_edge(const struct zipf_ranks *z, double rank)
{
    return zipf_ranks_integral(z, rank + 0.5) - pow(rank, z->power - 1);
}

static inline void zipf_ranks_init(struct zipf_ranks *z, uint32_t count, double exponent)
{
    /* A power close to 0 would leave the integral too few significant digits. */
    *z = (struct zipf_ranks){.power = fabs(1 - exponent) < 1e-5 ? 0 : 1 - exponent, .count = count};
    z->first = zipf_ranks_edge(z, 1);
    z->last = zipf_ranks_integral(z, count + 0.5);
    z->squeeze = 2 - zipf_ranks_inverse(z, zipf_ranks_edge(z, 2));
}

/* Returns the rank for 64 random bits, or 0 if the caller must draw again. */
static inline uint32_t zipf_ranks_try(const struct zipf_ranks *z, uint64_t random)
{
    double area = z->first + ((double)(random >> 11) + 0.5) / 0x1p53 * (z->last - z->first);
    double x = zipf_ranks_inverse(z, area);
    uint32_t rank = x < 1 ? 1 : x < z->count ? (uint32_t)(x + 0.5) : z->count;
    return rank - x <= z->squeeze || area >= zipf_ranks_edge(z, rank) ? rank : 0;
}
