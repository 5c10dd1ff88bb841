/* A cut through the keyspace: all entries as they were at one instant, while it lives on
 * (docs/internals/cluster-rules.md, 14 and 15). Slots are walked in the order of the keys' hashes, so whether
 * a key was passed is one comparison. Who is about to change a key that was not passed has its old
 * entries kept first, and the key noted, so that each entry of the cut is seen exactly once.
 *
 * What happens to entries is up to the owner (struct ks_cut_ops). Small ones are dealt with at once
 * by whoever changes them; a large aggregate that lives on (HSET …) must be worked through before
 * its change, by the writer under a claim (ks_cut_large(), ks_cut_note()); one that goes (DEL, SET,
 * expiry) is handed over whole, and so is the index of a slot that FLUSHALL empties.
 *
 * Shared by all lcores: each slot's part belongs to the holder of the slot's lock. Without a cut a
 * change costs one look at a pointer. Bounds: 8 to 16 bytes for a key that is changed before it is
 * passed; out of memory the cut fails, and no writer notices. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "check.h"
#include "keyspace.h"

struct ks_cut;

/* An aggregate that is accounted with more is large: for a writer, who holds its slot's lock, and
 * for the walk, which comes past all of them. */
#define CUT_KEEP_BYTES_MAX 8192
#define CUT_WALK_BYTES_MAX 512

/* All under the slot's lock; lcore: whose. */
struct ks_cut_ops {
    /* e is about to change or to go: a string, or a small aggregate. A large string may be
     * referred to (bigstr_get()), all else must be done with on return. */
    void (*keep)(void *arg, unsigned lcore, uint16_t slot, const struct entry *e);
    /* A large aggregate that nobody can reach any more, and its bytes; ks_cut_release() when done.
     */
    void (*adopt)(void *arg, unsigned lcore, uint16_t slot, struct entry *e, uint64_t bytes);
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
    /* Strings, good until the caller's next quiescent state. Small aggregates went to keep(). */
    const struct entry *strings[CUT_STRINGS_MAX];
    unsigned string_count;
    const struct entry *large; /* CUT_LARGE: names the key until the next quiescent state, or … */
    bool flushed;              /* … stays until it is noted, since nobody else can reach it */
};
enum cut_walked { CUT_MORE, CUT_LARGE, CUT_SLOT_DONE };
/* A few buckets. CUT_LARGE: an aggregate stands next that the caller must claim (shared), look up
 * with ks_cut_large(), work through and note; a flushed one needs no claim. */
enum cut_walked ks_cut_walk(struct ks *ks, struct ks_cut *cut, uint16_t slot,
                            struct cut_piece *piece);

/* ---- before changes ---- */
static inline bool ks_cut_lives(const struct ks *ks)
{
    return likely_false(atomic_load_explicit(ks->cut, memory_order_acquire) != NULL);
}
/* [locked] Keeps what the cut has under the key. False: it is large, nothing was done. */
bool ks_cut_keep(struct ks *ks, const struct key *key);
/* [locked] The large aggregate that stands in the way, or NULL: it was kept or noted meanwhile.
 * Under a claim of the key it stays as it is. */
const struct entry *ks_cut_large(struct ks *ks, const struct key *key);
/* [locked] done, which stands under the key, was worked through. */
void ks_cut_note(struct ks *ks, struct ks_cut *cut, const struct key *key,
                 const struct entry *done);
/* An adopted one is done with. */
void ks_cut_release(struct ks *ks, struct entry *e);
