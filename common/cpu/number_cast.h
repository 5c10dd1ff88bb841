/* Converts doubles to integers. Out-of-range conversions are undefined in C; these functions return
 * what Redis does on the same architecture, because scripts may depend on it. */
#pragma once
#include <limits.h>
#include <math.h>
#include <stdint.h>

#define TWO_TO_63 9223372036854775808.0

#ifdef __x86_64__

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

#else /* arm64 saturates, and converts NaN to 0 */

static inline int64_t number_to_i64(double n)
{
    return isnan(n) ? 0 : n < -TWO_TO_63 ? INT64_MIN : n >= TWO_TO_63 ? INT64_MAX : (int64_t)n;
}

static inline uint64_t number_to_u64(double n)
{
    return n >= 2 * TWO_TO_63 ? UINT64_MAX : n > 0 ? (uint64_t)n : 0;
}

static inline int number_to_int(double n)
{
    return isnan(n) ? 0 : n < INT_MIN ? INT_MIN : n > INT_MAX ? INT_MAX : (int)n;
}

#endif
