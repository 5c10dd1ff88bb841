/* What eviction's budget (evict.c) shares with the two ways of choosing a key: sampling
 * (evict_pool.c) and S3-FIFO (s3fifo.h). Private to keyspace/.
 *
 * Work is counted in steps of about 20 ns, which is the cost of one cache miss in a prefetched
 * batch. Whatever does the work subtracts it from ks_private.evict_steps. */
#pragma once
#include "ks_internal.h"

/* Deleting a key, with its notification and its record in the replication log. */
#define STEPS_PER_EVICTION 16

enum evict_result {
    EVICT_AGAIN, /* a key was evicted, or the search for one has advanced */
    EVICT_NONE,  /* the policy allows no key to be evicted */
};

/* An lcore's samples and best candidates. Returns NULL when out of memory; free() releases it. */
struct evict_pool *evict_pool_new(void);
/* Evicts at most one key, the best of a sample. No lock may be held. */
enum evict_result evict_pool_step(struct ks *ks, int policy);

/* [locked] Evicts the entry at place. Returns false if its key is claimed. */
bool entry_evict(struct ks *ks, const struct key *key, struct place *place);

/* Prefetches the part of an entry that holds its clock, its expiry time and a short key. */
static inline void entry_header_prefetch(const struct entry *e)
{
    __builtin_prefetch(e);
    __builtin_prefetch((const char *)e + 31);
}
