#include "listpack_backlen.h"
#include <stdlib.h>
#include "listpack_element.h"

constexpr size_t DISPUTED_BYTES_MIN = (1 << 14) - 1;

static bool is_disputed(const uint8_t *p)
{
    return p[0] == STR32 && listpack_string_is_disputed(load_le(p + 1, 4));
}

bool listpack_has_disputed(const uint8_t *lp)
{
    if (listpack_bytes(lp) < DISPUTED_BYTES_MIN)
        return false;
    for (const uint8_t *p = listpack_first(lp); p; p = listpack_next(p))
        if (is_disputed(p))
            return true;
    return false;
}

size_t listpack_short_entry_check(const uint8_t *p, size_t room)
{
    if (room < DISPUTED_BYTES_MIN || !is_disputed(p))
        return 0;
    size_t body = body_size(p), size = body + backlen_size(body) - 1;
    if (size > room)
        return 0;
    unsigned width;
    uint64_t stored = backlen_read(p + size - 1, size - body, &width);
    return stored == body && width == size - body ? size : 0;
}

bool listpack_widen_begin(uint8_t **lp, uint64_t count)
{
    size_t old_bytes = listpack_bytes(*lp), bytes = old_bytes + count;
    uint8_t *larger = realloc(*lp, bytes);
    if (!larger)
        return false;
    uint32_t stored = htole32((uint32_t)bytes);
    memcpy(larger, &stored, sizeof(stored));
    larger[bytes - 1] = larger[old_bytes - 1];
    *lp = larger;
    return true;
}

size_t listpack_widen_step(uint8_t *lp, size_t end, uint64_t *count)
{
    size_t start = (size_t)(element_before(lp + end) - lp), size = end - start;
    uint8_t *p = lp + start;
    if (size == entry_size(p)) {
        memmove(p + *count, p, size);
        return start;
    }
    size_t body = body_size(p);
    uint8_t *moved = memmove(p + --*count, p, body);
    backlen_write(moved + body, body);
    return start;
}
