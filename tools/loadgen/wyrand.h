/* wyrand: random numbers whose state is small enough to be stored in each request. Pure. */
#pragma once
#include <stdint.h>

static inline uint64_t random_next(uint64_t *state)
{
    *state += 0xa0761d6478bd642f;
    unsigned __int128 product = (unsigned __int128)*state * (*state ^ 0xe7037ed1a0b428db);
    return (uint64_t)(product >> 64) ^ (uint64_t)product;
}

static inline uint32_t random_below(uint64_t *state, uint32_t bound)
{
    return (uint32_t)((unsigned __int128)random_next(state) * bound >> 64);
}
