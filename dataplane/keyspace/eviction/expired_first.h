/* Finds expired keys for eviction, so that they go before live ones. Private to keyspace/.
 *
 * Each slot, and each group of 64 slots, has a lower bound on the expiry times of its keys. A slot
 * whose bound has passed is searched, which also renews the bound. Deleting a key or extending its
 * TTL leaves the bound too low, so a search can find nothing. Searches therefore spend credit,
 * which they earn with time and with each key that they delete. They continue without limit as long
 * as one key in 64 that they examine has expired.
 *
 * Any lcore may call these functions. Each has its own position and credit, and clears the bound of
 * the slot that it searches, so the others skip that slot.
 *
 * Memory ordering: a writer lowers the slot's bound and then the group's. A searcher clears the
 * group's bound and then reads those of its slots. All of these accesses are seq_cst, so one of the
 * two restores the group's bound. A key is noted under its slot lock or later, and the slot's
 * bound is cleared under that lock, so the key lowers the new bound or is found by the search. */
#pragma once
#include "keyspace.h"

#define EXPIRY_NOTES 32

/* An lcore's state. Notes are applied in batches to overlap their cache misses. */
struct expired_first_lcore {
    int64_t expiry_ms[EXPIRY_NOTES];
    uint16_t slots[EXPIRY_NOTES];
    unsigned count;
    int64_t idle_ms; /* when expired_first_step() last had nothing to do */
    bool searching;  /* in slot, from prefix on */
    uint16_t slot;
    uint64_t prefix;
    int64_t credit;
    int64_t credited_ms;
};

/* Prepares a zeroed state. */
void expired_first_lcore_init(struct expired_first_lcore *l, unsigned index);

/* Returns NULL when out of memory. */
struct expired_first *expired_first_new(uint32_t slots);
void expired_first_free(struct expired_first *x);
/* Applies the lcore's notes. */
void expired_first_flush(struct expired_first *x, struct expired_first_lcore *l);

/* [locked] Notes that a key with this expiry time is being stored in the slot. */
static inline void expired_first_note(struct expired_first *x, struct expired_first_lcore *l,
                                      uint16_t slot, int64_t expiry_ms)
{
    l->expiry_ms[l->count] = expiry_ms;
    l->slots[l->count] = slot;
    if (++l->count == EXPIRY_NOTES)
        expired_first_flush(x, l);
}

/* Deletes the expired keys of one bucket chain, at the cost of eviction steps. Returns false if no
 * key can have expired, or if the credit is used up. No lock may be held. */
bool expired_first_step(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l);
