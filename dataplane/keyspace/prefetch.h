/* Many keys looked up in one go: waiting for memory is done for all of them together.
 *
 * In three rounds, each behind the other's prefetches: the slots, the buckets, the entries. Results
 * are hints only (docs/internals/dataplane-rules.md, 11), but for ks_prefetched_value(). */
#pragma once
#include "keyspace.h"

enum ks_lookup_use {
    LOOKUP_NONE, /* there is no key */
    LOOKUP_READ,
    LOOKUP_WRITE, /* the slot's lock will be taken */
};

struct ks_lookup {
    struct key key;        /* its name is given; hash and slot are found */
    struct ks_database in; /* given */
    uint8_t use;           /* given: enum ks_lookup_use */
    uint8_t at;            /* where seen stands in its bucket, if that is the first of its chain */
    /* What may be the key's entry, on its way to the cache, or NULL. It is what stood there at one
     * instant, with no part of an EXEC. */
    const struct entry *seen;
};

/* [read] The first one and those behind it, count in all, which lie so many bytes apart. No entry
 * is seen earlier than those before it. */
void ks_prefetch(const struct ks *ks, struct ks_lookup *first, uint32_t count, size_t stride);

/* [read] The same for keys that were looked up a moment ago, and may have changed since: up to the
 * first one that is not seen. How many were. */
uint32_t ks_lookup_refresh(const struct ks *ks, struct ks_lookup *first, uint32_t count,
                           size_t stride);

/* The value that a key had when its entry was seen, if that is a string in it and has not
 * expired; data NULL: nothing is known. Where it is known this was a ks_get() without flags, with
 * all that belongs to it but that the caller counts the hit. For its client that moment is as good
 * as now, as long as all that he has asked for since has only read, too, in this way and in the
 * same order. clock: ks_clock_now(), once for many of them. */
struct slice ks_prefetched_value(struct ks *ks, const struct ks_lookup *look, uint32_t clock);
#define KS_CLOCK_COUNTS UINT32_MAX /* LFU: each use counts */
uint32_t ks_clock_now(struct ks *ks);
