/* One pass of active defragmentation over an lcore's share of the slots: index, entries and values
 * (docs/internals/adr/0019-active-defragmentation.md).
 *
 * A move is not a change. It reaches neither watchers, tracking clients, the replication log nor a
 * snapshot, and it keeps the entry's head word and the accounted memory. At a claimed key, the
 * pass waits for TURN_DEFRAG (turn.h).
 *
 * Memory ordering: blocks that lock-free readers can reach (index, entries, large strings, the
 * first block of an aggregate) are copied under the slot's lock, published with a release store and
 * retired. The other blocks of an aggregate are read only under that lock or a claim, and are freed
 * immediately.
 *
 * Owner: the lcore of the handle. The state holds no pointers into the keyspace. */
#pragma once
#include "keyspace.h"
#include "mover.h"

/* The operations on aggregates; both run under the slot's lock. */
struct defrag_ops {
    /* Returns a copy of the object's first block that takes over all other blocks, or NULL. */
    void *(*relocate)(enum obj_type type, void *object, struct mover *m);
    /* Moves the other blocks while the budget lasts, and always makes some progress. Returns true
     * when the object is done. */
    bool (*move_parts)(enum obj_type type, void *object, struct mover_cursor *cursor,
                       struct mover *m);
};

/* To start a pass, set ops and mover.forced, and zero the rest. */
struct ks_defrag {
    const struct defrag_ops *ops;
    struct mover mover;

    uint32_t slot;
    uint64_t prefix;  /* of the hashes in the current bucket chain */
    bool in_chain;    /* the index blocks of that chain are done */
    uint32_t word;    /* the words of that chain that are done */
    bool in_value;    /* the current key has taken a step already */
    bool value_moved; /* and one of its blocks was moved */
    struct mover_cursor value;
};

/* Does a few microseconds of work, or none if the slot is locked or a claim is in the way.
 * Returns false when the pass is complete. The caller holds no lock. */
bool ks_defrag_step(struct ks *ks, struct ks_defrag *d);
