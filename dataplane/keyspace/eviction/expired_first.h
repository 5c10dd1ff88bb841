/* Deletes expired keys for eviction, so that they go before live ones. Private to keyspace/.
 *
 * A search can find nothing, because a TTL was extended or the key is claimed or shielded. Searches
 * therefore spend credit, which they earn with time and with each key that they delete. */
#pragma once
#include "keyspace.h"

/* An lcore's state, initially zero. */
struct expired_first {
    int64_t idle_ms; /* when expired_first_step() last had nothing to do */
    int64_t credit;
    int64_t credited_ms;
};

/* Deletes a few expired keys, at the cost of eviction steps. Returns false if no key has expired,
 * or if the credit is used up. No lock may be held. */
bool expired_first_step(struct ks *ks, struct expired_first *x);
