/* The flag by which a dict, quicklist or stream knows that it has frozen views (frozen.h).
 *
 * Memory ordering. The flag is set under the key's slot lock or claim, which orders it before the
 * next write. It is cleared without either, by a release store. A writer that acquires the cleared
 * flag therefore changes the value after all reads of the last view. */
#pragma once
#include <stdatomic.h>
#include "check.h"

struct frozen_mark {
    _Atomic(bool) set;
};

static inline bool frozen_any(const struct frozen_mark *mark)
{
    return likely_false(atomic_load_explicit(&mark->set, memory_order_acquire));
}
