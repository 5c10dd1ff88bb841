/* S3-FIFO eviction (Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023;
 * docs/internals/adr/0018-s3-fifo-with-queues-of-hash-records.md). Private to keyspace/.
 *
 * A new key enters the small queue. At its end, the key moves to the main queue if it has had a
 * hit. Otherwise it is evicted and remembered in a ghost set, and if it returns soon it enters the
 * main queue directly. At the end of the main queue, a key that has had hits goes round again. A
 * key of more than twice the mean size needs two hits for each of these steps, and one far below
 * the mean size needs none for the first. The small queue's share and the admission to the main
 * queue adapt to the workload (s3fifo_route.c).
 *
 * All lcores and databases share the queues (s3fifo_queues.h). They hold records, not pointers: a
 * slot, 40 bits of the hash, and a tag that is also in the entry's clock (entry_clock.h). So an
 * entry can be replaced, moved or deleted without a change to the queues. A record that matches no
 * entry is stale, and is dropped when it is met.
 *
 * Invariant: every eligible key has a record, except while s3fifo_upkeep.c is queueing all keys.
 * Eviction does not depend on this, because it samples keys if the queues are empty.
 *
 * Memory ordering: keyspace.s3fifo_mode is relaxed. Writers read it under their slot lock, and
 * after each change the keys of every slot are queued under that lock. A key is therefore queued by
 * its writer or by that walk. */
#pragma once
#include "evict.h"

/* The shared state and an lcore's. They return NULL when out of memory; free() releases the
 * lcore's. */
struct s3fifo *s3fifo_new(void);
void s3fifo_free(struct s3fifo *s);
struct s3fifo_lcore *s3fifo_lcore_new(unsigned index);

/* Deletes expired keys, or processes one record. Returns false if the queues are empty. No lock may
 * be held. */
bool s3fifo_evict_step(struct ks *ks);
/* Keys have been added without s3fifo_store(), so all must be queued again. Any lcore. */
void s3fifo_rescan(struct s3fifo *s);
/* Once per loop iteration, if the policy is S3-FIFO, the mode is not S3FIFO_OFF or s3fifo_used is
 * set: follows the policy and does one slice of background work. Returns true if more is left. */
bool s3fifo_upkeep(struct ks *ks);
