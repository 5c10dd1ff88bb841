/* Whether the data is this node's own, or a copy of a primary's. */
#include "ks_internal.h"

void ks_follow(struct keyspace *k, bool follows)
{
    atomic_store_explicit(&k->follows, follows, memory_order_relaxed);
}

bool ks_is_own(const struct ks *ks)
{
    return ks->master && !ks->applying &&
           !atomic_load_explicit(&ks->shared->follows, memory_order_relaxed);
}

bool ks_deletes_expired(const struct ks *ks)
{
    return ks_is_own(ks) && (ks->writes || !ks->is_paused || !ks->is_paused(ks->hook_arg));
}
