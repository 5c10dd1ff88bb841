/* Appending to a text whose size a client or a file controls. Unlike text_append(), this does not
 * take the memory that the node's small allocations rely on (reserve.h). A failure sets t->failed,
 * and all later calls fail too.
 *
 * Owner: that of the text. */
#pragma once
#include <string.h>
#include "reserve.h"
#include "slice.h"
#include "text.h"

/* Makes room for len more bytes and a NUL. Returns false if memory is short. */
static inline bool large_text_grow(struct text *t, size_t len)
{
    constexpr size_t UNCHECKED_BYTES = 64 << 10;
    size_t needed = t->len + len;
    if (needed >= t->size && needed > UNCHECKED_BYTES &&
        !reserve_can_map(2 * needed + RESERVE_LAST_HEADROOM))
        t->failed = true;
    return text_grow(t, len, true);
}

static inline void large_text_append(struct text *t, struct slice more)
{
    if (large_text_grow(t, more.len))
        text_append(t, (const char *)more.data, more.len);
}
