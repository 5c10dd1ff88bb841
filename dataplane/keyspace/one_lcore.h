/* Lets readers omit synchronisation that only matters between lcores. Private to keyspace/. */
#pragma once
#include "ks_internal.h"

/* The result is constant while lcores run, because all handles are created before they start. */
static inline bool keyspace_has_one_lcore(const struct keyspace *k)
{
    return atomic_load_explicit(&k->lcores, memory_order_relaxed) == 1;
}
