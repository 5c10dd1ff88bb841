/* Finds expired keys for eviction, so that they go before live ones. Private to keyspace/.
 *
 * Each slot, and each group of 64 slots, has a lower bound on the expiry times of its keys. A slot
 * whose bound has passed is searched, which also renews the bound. Deleting a key or extending its
 * TTL leaves the bound too low, so a search can find nothing. Searches therefore spend credit, which
 * they earn with time and with each key that they delete. They continue without limit as long as
 * one key in 64 that they examine has expired.
 *
 * Any lcore may call these functions. One lcore searches at a time.
 *
 * Memory ordering: a writer lowers the slot's bound and then the group's. The searcher clears the
 * group's bound and then reads those of its slots. All of these accesses are seq_cst, so one of the
 * two restores the group's bound. A slot's bound is cleared under the slot lock, so a new key is
 * either noted afterwards or found by the search. */
#pragma once
#include "keyspace.h"

/* Returns NULL when out of memory; free() releases it. */
struct expired_first *expired_first_new(uint32_t slots);
/* [locked] A key with this expiry time is being stored in the slot. */
void expired_first_note(struct expired_first *x, uint16_t slot, int64_t expiry_ms);
/* Deletes the expired keys of one bucket chain, at the cost of eviction steps. Returns false if no
 * key can have expired, or if the credit is used up. No lock may be held. */
bool expired_first_step(struct ks *ks, struct expired_first *x);
