/* Converts Lua numbers to integers. Out-of-range conversions are undefined in C; these functions
 * return what Redis does on x86-64, because scripts may depend on it. */
#pragma once
#include <limits.h>
#include <stdint.h>

#define TWO_TO_63 9223372036854775808.0

static inline int64_t number_to_i64(double n)
{
    return n >= -TWO_TO_63 && n < TWO_TO_63 ? (int64_t)n : INT64_MIN;
}

static inline uint64_t number_to_u64(double n)
{
    if (n >= 2 * TWO_TO_63)
        return 0;
    return n >= TWO_TO_63 ? (uint64_t)n : (uint64_t)number_to_i64(n);
}

static inline int number_to_int(double n)
{
    return n > INT_MIN - 1.0 && n < INT_MAX + 1.0 ? (int)n : INT_MIN;
}
