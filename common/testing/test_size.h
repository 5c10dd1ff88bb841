/* The size of a random or repetitive test: small in CI, and larger with scripts/test --long. */
#pragma once
#include <stdlib.h>

/* Returns long_run if SLOTWIRE_LONG is set and not empty. Any thread may call it. */
static inline unsigned test_size(unsigned usual, unsigned long_run)
{
    const char *wanted = getenv("SLOTWIRE_LONG");
    return wanted && *wanted ? long_run : usual;
}
