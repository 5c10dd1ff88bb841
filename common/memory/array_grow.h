/* Arrays that store only their count. The capacity is the next power of two. */
#pragma once
#include "reserve.h"

/* Returns the array, which may be NULL while count is 0, with room for one more element. */
static inline void *array_grow(void *array, size_t count, size_t element_size)
{
    bool full = (count & (count - 1)) == 0;
    return full ? must_realloc(array, (count ? 2 * count : 1) * element_size) : array;
}
