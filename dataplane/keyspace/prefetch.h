/* Batched key lookups, which overlap the cache misses of many keys.
 *
 * There are three passes, each using the cache lines that the previous one prefetched: slots,
 * buckets and entries. The results are only hints
 * (docs/internals/dataplane-rules.md, 11), except for ks_prefetched_value() and
 * ks_get_prefetched(). */
#pragma once
#include "keyspace.h"

enum ks_lookup_use {
    LOOKUP_NONE, /* there is no key */
    LOOKUP_READ,
    LOOKUP_READ_MANY, /* ks_get_many() will also read the slot's version */
    LOOKUP_WRITE,     /* the slot's lock will be taken */
    LOOKUP_SHARED,    /* the same, perhaps in shared mode (shared_read.h) */
};

struct ks_lookup {
    struct key key;        /* input: name; output: the other fields */
    struct ks_database in; /* input */
    uint8_t use;           /* input: enum ks_lookup_use */
    /* The key's probable entry (the name was not compared), or NULL. It was in the index at an
     * instant when no multi-key write was in progress in the slot. */
    const struct entry *seen;
};

/* [read] Performs count lookups that are stride bytes apart. Entries are read in array order, so no
 * result is older than the ones before it. */
void ks_prefetch(const struct ks *ks, struct ks_lookup *first, uint32_t count, size_t stride);

/* [read] Repeats recent lookups, whose keys may have changed since. Stops at the first one that
 * finds no entry. Returns the number of entries found. */
uint32_t ks_lookup_refresh(const struct ks *ks, struct ks_lookup *first, uint32_t count,
                           size_t stride);

/* [read] As ks_get_many(), but starts from the entries that ks_prefetch() has found. The caller
 * must know that ks_own_changes() is the same as then. Returns false, with no effect, if
 * ks_get_many() is needed, which is always so with several lcores. */
bool ks_get_prefetched(struct ks *ks, const struct ks_lookup *lookups, unsigned n,
                       const struct entry **out, unsigned flags);

/* ks_prefetch() fetches only the start of an entry, because a CPU drops prefetches when too many
 * are outstanding. Code that copies a value of more than KS_VALUE_PREFETCHED bytes calls this for
 * the entry KS_VALUES_AHEAD places later. e may be NULL or of any type. */
#define KS_VALUE_PREFETCHED 48
#define KS_VALUES_AHEAD 2
void ks_prefetch_value(const struct entry *e);
/* [read] For the command KS_VALUES_AHEAD places after the current one: prefetches the value that it
 * reads, or the slot and the entry that it writes, in case the CPU has dropped their prefetch. The
 * SET fast path takes less time per command, so it looks further ahead. */
#define KS_REPLACES_AHEAD 6
void ks_prefetch_again(const struct ks *ks, const struct ks_lookup *lookup);

/* Returns the value of lookup->seen if that entry is an unexpired inline string with the right key.
 * Otherwise data is NULL, which means unknown. A successful call is equivalent to ks_get() without
 * flags, except that the caller counts the hit.
 *
 * The value is as of the lookup. This is correct for a client as long as all its commands since the
 * lookup were such reads, in lookup order. clock is the result of ks_clock_now(), which may be
 * shared by many calls. */
struct slice ks_prefetched_value(struct ks *ks, const struct ks_lookup *lookup, uint32_t clock);
#define KS_CLOCK_COUNTS UINT32_MAX /* LFU: every access updates the entry */
uint32_t ks_clock_now(struct ks *ks);
