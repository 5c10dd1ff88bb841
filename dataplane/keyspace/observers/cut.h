/* A cut through the keyspace: all entries as they were at one instant, while it lives on
 * (docs/internals/cluster-rules.md, 14 and 15). Slots are walked in the order of the keys' hashes,
 * so whether a key was passed is one comparison. Who is about to change a key that was not passed
 * has its old entries kept first, and the key noted, so that each entry of the cut is seen exactly
 * once.
 *
 * What happens to entries is up to the owner (struct ks_cut_ops). The index of a slot that FLUSHALL
 * empties stays with the cut until it has been walked.
 *
 * Shared by all lcores: each slot's part belongs to the holder of the slot's lock. Without a cut a
 * change costs one look at a pointer. Bounds: 8 to 16 bytes for a key that is changed before it is
 * passed; out of memory the cut fails, and no writer notices. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "check.h"
#include "keyspace.h"
#include "threshold.h"

struct ks_cut;

/* An aggregate that is accounted with more is large: for a writer, who holds its slot's lock, and
 * for the walk, which comes past all of them. */
#define CUT_KEEP_BYTES_MAX THRESHOLD(VIEWS, 8192, 0)
#define CUT_WALK_BYTES_MAX THRESHOLD(VIEWS, 512, 0)

/* All under the slot's lock; lcore: whose. */
struct ks_cut_ops {
    /* e is about to change or to go: a string, or a small aggregate. A large string may be
     * referred to (bigstr_get()), all else must be done with on return. */
    void (*keep)(void *arg, unsigned lcore, uint16_t slot, const struct entry *e);
    /* The same for a large aggregate, of which the owner opens a view that outlives the change. */
    void (*keep_large)(void *arg, unsigned lcore, uint16_t slot, const struct entry *e);
};

/* NULL: out of memory. */
struct ks_cut *ks_cut_new(const struct keyspace *k, const struct ks_cut_ops *ops, void *arg);
/* Inside a write barrier, and no other cut is there: it is one of this instant. */
void ks_cut_begin(struct keyspace *k, struct ks_cut *cut);
/* Nothing is kept any more. Any thread. */
void ks_cut_end(struct keyspace *k, struct ks_cut *cut);
/* Later, when every lcore has been between two commands since. */
void ks_cut_free(struct ks *ks, struct ks_cut *cut);
/* Something was lost: it is no complete picture. */
bool ks_cut_failed(const struct ks_cut *cut);

/* ---- walking: one lcore at a time for a slot; no lock is held ---- */
#define CUT_STRINGS_MAX 64
struct cut_piece {
    /* Strings, good until the caller's next quiescent state. Aggregates went to ks_cut_ops. */
    const struct entry *strings[CUT_STRINGS_MAX];
    unsigned string_count;
};
enum cut_walked { CUT_MORE, CUT_SLOT_DONE };
/* Walks a few buckets. */
enum cut_walked ks_cut_walk(struct ks *ks, struct ks_cut *cut, uint16_t slot,
                            struct cut_piece *piece);

/* ---- before changes ---- */
static inline bool ks_cut_lives(const struct ks *ks)
{
    return likely_false(atomic_load_explicit(ks->cut, memory_order_acquire) != NULL);
}
/* After ks_prefetch() of the same lookups: prefetches what their writes will have to keep. */
struct ks_lookup;
void ks_cut_prefetch(const struct ks *ks, const struct ks_lookup *first, uint32_t count,
                     size_t stride);
/* [locked] Keeps what the cut has under the key, so that its value may be changed in place. */
void ks_cut_keep(struct ks *ks, const struct key *key);
