/* Prefetching for commands that name several members of a hash or set.
 * Owner: the holder of the key's lock. */
#pragma once
#include "container.h"
#include "dict.h"

/* Call it before accessing names[i * stride], for each i below count. object may be NULL. */
static inline void table_prefetch(const void *object, const struct slice *names, size_t i,
                                  size_t count, size_t stride)
{
    if (i % DICT_BATCH != 0 || count - i < 2 || !object)
        return;
    struct container c = container_get(object);
    if (c.form == FORM_TABLE && dict_is_large(c.body))
        dict_prefetch(c.body, names + i * stride, count - i, stride);
}
