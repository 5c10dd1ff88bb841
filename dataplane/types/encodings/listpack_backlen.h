/* The listpack elements whose back-length the servers encode differently.
 *
 * An element of exactly 2^14 - 1, 2^21 - 1 or 2^28 - 1 bytes is *disputed*. Most servers give its
 * back-length a leading zero byte. Redis 8.8.0 to 8.8.4 and 8.10.0 to 8.10.3, and Valkey 9.1.0 to
 * 9.1.2, write the *short* form without that byte, and misread the long one. Listpacks in memory
 * have only the long form. Decoders accept both, and encoders avoid a listpack for such an element
 * if the type has another format.
 *
 * Pure; any thread. */
#pragma once
#include "listpack.h"

/* Returns true if a string of len bytes would be a disputed element. */
static inline bool listpack_string_is_disputed(size_t len)
{
    constexpr size_t string_header_bytes = 5;
    size_t body = string_header_bytes + len;
    return body == (1 << 14) - 1 || body == (1 << 21) - 1 || body == (1 << 28) - 1;
}

/* Returns true if a valid listpack has a disputed element. It walks only one of at least 16 KB. */
[[nodiscard]] bool listpack_has_disputed(const uint8_t *lp);

/* Like listpack_entry_check(), but accepts only an element in the short form. */
[[nodiscard]] size_t listpack_short_entry_check(const uint8_t *p, size_t room);

/* Converting a listpack that is valid except for `count` elements in the short form. This starts
 * the conversion by enlarging the block. Returns false when out of memory. */
[[nodiscard]] bool listpack_widen_begin(uint8_t **lp, uint64_t count);
/* Moves the element that ends at offset `end` into place, and returns its former offset, which is
 * `end` for the next call. The first is the former offset of the end marker. Decrements *count
 * for a short element; the listpack is valid when that is 0. */
[[nodiscard]] size_t listpack_widen_step(uint8_t *lp, size_t end, uint64_t *count);
