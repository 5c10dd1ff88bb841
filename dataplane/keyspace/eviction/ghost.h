/* S3-FIFO's ghost set: fingerprints of recently evicted keys, each with the queue that it left and
 * its age, counted in later evictions from that queue. Private to keyspace/.
 *
 * The set is a lossy cache of 16-way sets. A lookup of an unknown key succeeds once in 2,000 times,
 * and an overfull set forgets its oldest key. Neither affects more than the choice of a queue.
 *
 * Mapping and unmapping a large table take milliseconds, so both are done in slices. A zeroed
 * struct has no table.
 *
 * Several lcores may use one table without a lock, each through its own copy of struct ghost, whose
 * eviction counts the caller keeps roughly equal. A cell is written with one relaxed store, and a
 * set is read with a racing vector load. Concurrent changes of a set can lose a key. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Keys from the main queue age this many times faster when they compete for a place. */
#define GHOST_MAIN_AGING 3
/* One in so many keys from the small queue, chosen by hash, is remembered eight times as long. */
#define GHOST_SAMPLE_EVERY 128

struct ghost {
    struct ghost_set *sets;
    size_t bytes;          /* mapped */
    size_t touched_bytes;  /* of these, backed by memory */
    uint64_t capacity;     /* number of cached keys for which it was sized */
    unsigned stamp_shift;  /* evictions per unit of a time stamp, as a power of two */
    uint64_t evictions[2]; /* from the small and the main queue */
};

struct ghost_hit {
    bool from_main;
    bool sampled; /* one of the keys that are remembered longer */
    uint64_t age;
};

/* Maps a table for a cache of that many keys. Returns false when out of memory. */
bool ghost_map(struct ghost *g, uint64_t keys);
/* Faults in one more page. Returns true when the table is ready for use. */
bool ghost_touch_some(struct ghost *g);
/* Unmaps a few pages of a table that is no longer used. Returns true when none is left. */
bool ghost_unmap_some(struct ghost *g);
/* Returns true if the table's size suits a cache of that many keys. */
bool ghost_suits(const struct ghost *g, uint64_t keys);

/* id identifies a key; its upper half must be a hash. */
void ghost_prefetch(const struct ghost *g, uint64_t id);
void ghost_add(struct ghost *g, uint64_t id, bool from_main);
/* Removes the key and describes it in *hit. Returns false if it is not in the set. */
bool ghost_take(struct ghost *g, uint64_t id, struct ghost_hit *hit);
