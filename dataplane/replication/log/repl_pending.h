/* The bundle that a reply depends on (exec/gate/gate.h).
 *
 * Each slot's stamp is the bundle of its last change. Some changes can be seen before they are in a
 * bundle, and are *unplaced* until then: those of a late unit (repl_feed.h), and the
 * deletion of a key or hash field that a reader has seen as expired. They are numbered. A
 * dependency is either a bundle's sequence number, or REPL_UNPLACED with such a number. The greater
 * of two dependencies covers both.
 *
 * Owner: the calling lcore. It records its changes only while repl_feed.gated is set.
 *
 * Memory ordering. A writer stores a slot's stamp, or registers its unplaced change, before the
 * release store that makes the change visible. A reader that has acquired the change therefore
 * finds the one or the other. A change is unregistered with release, after its stamp was stored.
 */
#pragma once
#include "repl_feed.h"
#include "stamp.h"

#define REPL_UNPLACED (UINT64_C(1) << 63)

/* A node of an lcore's list of unplaced changes, which is ordered by number. */
struct repl_unplaced {
    struct repl_unplaced *next, *prev;
    uint64_t number;
};

/* ---- writers ---- */
/* Like repl_on_change(), for a change in that slot. */
void repl_pending_change(struct worker *w, uint16_t slot);
/* The open unit changes the slot, or has logged something about it. */
void repl_pending_unit(struct worker *w, uint16_t slot);
/* The open unit is about to change any slot, and lock-free readers will not meet its claim. */
void repl_pending_everything(struct worker *w);
/* The slot is about to change, and that is logged in this bundle. */
void repl_pending_stamp(struct worker *w, uint16_t slot, uint64_t seq);
/* The open unit may have changed any slot before repl_feed.gated was set. */
void repl_pending_adopt(struct worker *w);
/* For repl_end() of a unit with `pending`. seq is 0 if it has logged nothing. */
void repl_pending_end(struct worker *w, uint64_t seq);
/* For a change outside a unit. Remove it when it is logged. */
void repl_unplaced_add(struct worker *w, struct repl_unplaced *change);
void repl_unplaced_remove(struct worker *w, struct repl_unplaced *change);

/* ---- a replica, which logs its primary's commands after it has applied them ---- */
/* The key, or any key if it is NULL, is about to change. The change must be in one of the next two
 * bundles, which are *promised*: a reply may depend on them before they exist. */
void repl_pending_applied(struct worker *w, const struct key *key);
/* Call it when all applied changes are logged. Submits the unused promised bundles, empty. */
void repl_pending_logged(struct repl_log *l);

/* ---- readers: called after the read ---- */
/* Returns the newest bundle that is taken or promised. */
static inline uint64_t repl_newest_bundle(const struct repl_log *l)
{
    uint64_t promised = atomic_load_explicit(&l->promised_seq, memory_order_relaxed);
    uint64_t taken = repl_log_taken(l);
    return taken > promised ? taken : promised;
}

/* Returns the dependency on all changes so far, including the unplaced ones. */
static inline uint64_t repl_depends_on_all(const struct repl_log *l)
{
    return REPL_UNPLACED | atomic_load_explicit(&l->unplaced_count, memory_order_acquire);
}

static inline bool repl_is_changing_everything(const struct repl_log *l)
{
    return atomic_load_explicit(&l->everything_open, memory_order_acquire) > 0;
}

/* Returns the dependency of a command that has locked, claimed or atomically read any keys. */
static inline uint64_t repl_depends_on_log(const struct repl_log *l)
{
    return likely_false(repl_is_changing_everything(l)) ? repl_depends_on_all(l)
                                                        : repl_newest_bundle(l);
}

/* The same for a command that has read no key, but perhaps a function. */
static inline uint64_t repl_depends_on_no_slot(const struct repl_log *l)
{
    return likely_false(repl_is_changing_everything(l))
               ? repl_depends_on_all(l)
               : atomic_load_explicit(&l->everything_seq, memory_order_relaxed);
}

/* The same for keys in one slot of the keyspace. */
static inline uint64_t repl_depends_on_slot(const struct repl_log *l, uint16_t slot)
{
    uint64_t all = repl_depends_on_no_slot(l);
    uint64_t own = atomic_load_explicit(ks_stamp(l->keyspace, slot), memory_order_relaxed);
    return all > own ? all : own;
}

/* Returns the dependency on all that the running command has changed and will change. */
uint64_t repl_depends_on_unit(struct worker *w);
/* Returns a bundle that covers the dependency, or the dependency itself if none is known yet. */
uint64_t repl_dependency_resolve(const struct node *node, uint64_t dependency);
