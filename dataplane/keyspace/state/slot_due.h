/* Which slots have a deadline that has passed, readable without their locks. Private to keyspace/.
 *
 * Each slot, and each group of 64 slots, has a lower bound on its deadlines. Bounds are stored as
 * INT64_MAX minus the time, so that untouched memory means "never".
 *
 * Memory ordering: a writer stores the slot's bound and then reads the group's. due_group_renew()
 * clears the group's bound and then reads those of its slots. These accesses are seq_cst, so one of
 * the two restores the group's bound. The slot's lock orders everything else. */
#pragma once
#include "ks_internal.h"

static inline bool due_has_passed(const _Atomic(int64_t) *bound, int64_t now_ms)
{
    return INT64_MAX - atomic_load_explicit(bound, memory_order_relaxed) < now_ms;
}

/* Raises *value to at least `least`, with seq_cst. Any thread. */
void due_raise(_Atomic(int64_t) *value, int64_t least);
/* [locked] Sets the slot's bound, and whether it has deadlines of streams. */
void due_slot_set(struct keyspace *k, uint16_t slot, int64_t first_ms, bool has_streams);
/* Recomputes a group's bound. Any lcore. */
void due_group_renew(struct keyspace *k, uint32_t group);
