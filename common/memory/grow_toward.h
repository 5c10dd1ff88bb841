/* Sizes a buffer whose final size a peer has announced, but may never send.
 *
 * Memory that is allocated ahead of the data may be resident: it can lie in a huge page, or have
 * been used before. So the buffer stays within a factor of what has arrived. Its steps are counted
 * back from the final size, so that all moves together copy only 1 / (factor - 1) of that. Pure. */
#pragma once
#include <stdint.h>

/* Returns a size from need to need * factor. Requires 0 < need <= final_size, and factor >= 2. */
static inline uint64_t grow_toward(uint64_t need, uint64_t final_size, uint64_t factor)
{
    uint64_t size = final_size;
    while (size > need * factor)
        size = (size - 1) / factor + 1;
    return size;
}
