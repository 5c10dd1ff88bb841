/* The seed of a random test. */
#pragma once
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* Returns SLOTWIRE_SEED, or 1 if it is not set. If it is empty, picks a new seed and prints it. */
static inline uint64_t test_seed(void)
{
    const char *text = getenv("SLOTWIRE_SEED");
    if (!text || *text)
        return text ? strtoull(text, NULL, 10) : 1;
    uint64_t seed = (uint64_t)time(NULL);
    printf("SLOTWIRE_SEED=%llu\n", (unsigned long long)seed);
    return seed;
}
