/* The keyspace side of the SET fast path: a series of short strings that replace existing ones.
 *
 * ks_put() checks global state on every call: the change hooks, a running snapshot and the memory
 * limits. ks_replaces_begin() checks it once for a series. The series must lie between two
 * quiescent states, with no lock held and only reads between the writes. A thread that changes the
 * checked state must therefore wait until every lcore has been between two commands before it
 * relies on the change; a write barrier holds its claim that long.
 *
 * Owner: the lcore of the handle. */
#pragma once
#include "prefetch.h"

#define KS_REPLACE_VALUE_MAX 127 /* bytes; longer values always need ks_put() */

struct ks_replaces {
    uint32_t clock;       /* LRU clock for the new entries */
    bool counts_accesses; /* LFU or S3-FIFO: a new entry inherits the old one's clock instead */
    bool may_grow;        /* maxmemory is not set, so an entry may move to a larger size class */
    bool notifies;        /* call on_change, as ks_put() does */
};

/* Starts a series. Returns false if the current state requires ks_put() for every write. */
bool ks_replaces_begin(struct ks *ks, struct ks_replaces *r);

/* Sets the key to value without a TTL, as ks_put() would. Returns false, with nothing changed, if
 * the caller must use ks_put(): for example, the key is missing or is not a short string, or its
 * slot is locked, claimed or watched. */
bool ks_replace(struct ks *ks, const struct ks_replaces *r, const struct ks_lookup *lookup,
                struct slice value);
/* As ks_replace(), but sets the expiry time to expiry_ms, which may be EXPIRY_NONE. */
bool ks_replace_with_expiry(struct ks *ks, const struct ks_replaces *r,
                            const struct ks_lookup *lookup, struct slice value, int64_t expiry_ms);
