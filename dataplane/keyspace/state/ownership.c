/* Whether the data is this node's own, or a copy of a primary's. */
#include "ks_internal.h"

enum { FOLLOWS_PRIMARY = 1, FOLLOWS_SITE = 2 };

static void follows_set(struct keyspace *k, uint8_t bit, bool on)
{
    if (on)
        atomic_fetch_or_explicit(&k->follows, bit, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&k->follows, (uint8_t)~bit, memory_order_relaxed);
}

void ks_follow(struct keyspace *k, bool follows)
{
    follows_set(k, FOLLOWS_PRIMARY, follows);
}

void ks_follow_site(struct keyspace *k, bool follows)
{
    follows_set(k, FOLLOWS_SITE, follows);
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
