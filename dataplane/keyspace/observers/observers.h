/* How a change reaches watching, tracking and blocked clients, and a snapshot's cut. Private to the
 * keyspace. Owner: the lcore of ks. */
#pragma once
#include "ks_internal.h"

/* ---- watch.c ---- */
enum watch_event { WATCH_CHANGED, WATCH_EXPIRED, WATCH_EVICTED };
/* [locked] Behind the change, so that whoever hears of it finds the new state. */
void watch_tell(struct ks *ks, const struct key *key, enum watch_event event);
static inline void watch_touch(struct ks *ks, const struct key *key, enum watch_event event)
{
    if (likely_false(ks->shared->writes[key->slot].heard != 0))
        watch_tell(ks, key, event);
}
/* FLUSHALL is about to detach the index: watchers of live keys. */
void watch_touch_all(struct ks *ks, uint16_t slot, uint64_t root);

/* ---- track.c ---- */
/* [locked] The key has changed, and somebody may want to hear of it. by_command: else it was time,
 * or want of memory. */
void track_touch(struct ks *ks, const struct key *key, bool by_command);
/* [locked] Adds the lcore to those that track the key. */
void track_add(struct ks *ks, const struct key *key, unsigned lcore);
/* No handle is left. */
void track_free(struct keyspace *k);

/* ---- waiting.c ---- */
/* [locked] The key holds type now, which it did not. */
void wait_tell(struct ks *ks, const struct key *key, enum obj_type type);
/* [locked] FLUSHALL is about to detach the index: those who wait for keys that are in it. */
void wait_tell_all(struct ks *ks, uint16_t slot, uint64_t root);
static inline bool wait_any(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].waits, memory_order_relaxed) != NULL;
}

/* ---- cut.c ---- */
/* [locked] FLUSHALL detaches the slot's index. True: the cut has taken it over. */
bool cut_flush(struct ks *ks, uint16_t slot, uint64_t root);
/* [locked] The slot, empty after a flush, gets another index: nothing of it is the cut's. */
void cut_replace(struct ks *ks, uint16_t slot);
/* [locked] What the cut has under the key is kept, so that it may change in place. */
bool cut_settled(struct ks *ks, const struct key *key);
static inline bool cut_lives(const struct keyspace *k)
{
    return likely_false(atomic_load_explicit(&k->cut, memory_order_acquire) != NULL);
}
