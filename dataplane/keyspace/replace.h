/* Short strings that take the place of others, many in a row: what most SETs of a burst do.
 *
 * ks_put() asks about the keyspace each time: who hears of the change, whether a snapshot wants the
 * old value, how much memory there is. Here that is asked once for many of them. They come between
 * two quiescent states, with no lock held and only reads between them. Who changes an answer
 * waits until each lcore has been there before he relies on it; a write barrier keeps its claim so
 * long.
 *
 * Owner: the lcore of the handle. */
#pragma once
#include "prefetch.h"

struct ks_replaces {
    uint32_t clock; /* of their entries */
    bool may_grow;  /* no maxmemory: they may take more room than what was there */
    bool notifies;  /* on_change is called, as by ks_put() */
};

/* Before the first one. False: something is on that each change must look at. */
bool ks_replaces_begin(struct ks *ks, struct ks_replaces *r);

/* The key has this value now, for ever, as by ks_put(). False: nothing was done, and ks_put() is to
 * do it: there is no such key, or a value of another kind, or somebody else is at the slot. */
bool ks_replace(struct ks *ks, const struct ks_replaces *r, const struct ks_lookup *look,
                struct slice value);
/* The same until expiry_ms, or EXPIRY_NONE, and where what is there has an expiry. */
bool ks_replace_with_expiry(struct ks *ks, const struct ks_replaces *r,
                            const struct ks_lookup *look, struct slice value, int64_t expiry_ms);
