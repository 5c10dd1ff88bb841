/* An inline copy for short keys and values, which avoids the call overhead of memcpy(). */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Like memcpy(), but from may be NULL if len is 0. */
static inline void bytes_copy(uint8_t *to, const uint8_t *from, size_t len)
{
    if (__builtin_expect(len >= 16 && len <= 32, 1)) {
        uint8_t back[16];
        memcpy(back, from + len - 16, 16);
        memcpy(to, from, 16);
        memcpy(to + len - 16, back, 16);
    } else if (len >= 8 && len < 16) {
        uint64_t back;
        memcpy(&back, from + len - 8, 8);
        memcpy(to, from, 8);
        memcpy(to + len - 8, &back, 8);
    } else if (len > 32) {
        memcpy(to, from, len);
    } else if (len >= 4) {
        uint32_t back;
        memcpy(&back, from + len - 4, 4);
        memcpy(to, from, 4);
        memcpy(to + len - 4, &back, 4);
    } else if (len > 0) {
        to[0] = from[0];
        to[len / 2] = from[len / 2];
        to[len - 1] = from[len - 1];
    }
}
