#include "stamp.h"
#include "section.h"

_Atomic(uint64_t) *ks_stamp(const struct keyspace *k, uint16_t slot)
{
    return &k->writes[slot].stamp;
}

static uint64_t stamp_get(const struct ks *ks, int slot)
{
    return atomic_load_explicit(&ks->shared->writes[slot].stamp, memory_order_relaxed);
}

static void stamp_set(struct ks *ks, int slot, uint64_t stamp)
{
    atomic_store_explicit(&ks->shared->writes[slot].stamp, stamp, memory_order_relaxed);
}

/* Returns NO_SLOT unless exactly one slot is locked. */
static int only_slot(const struct ks_private *p)
{
    return p->many ? p->many_one : p->held;
}

static hot_noinline uint64_t many_newest(const struct ks *ks)
{
    const struct slot_set *held = &ks->p->held_many;
    uint64_t newest = 0;
    for (int s = slot_set_next(held, 0); s != NO_SLOT; s = slot_set_next(held, (unsigned)s + 1)) {
        uint64_t stamp = stamp_get(ks, s);
        newest = stamp > newest ? stamp : newest;
    }
    return newest;
}

uint64_t ks_stamps_newest(const struct ks *ks)
{
    const struct ks_private *p = ks->p;
    if (likely_false(p->claim != NULL))
        return KS_STAMP_UNKNOWN;
    if (likely_true(only_slot(p) != NO_SLOT))
        return stamp_get(ks, only_slot(p));
    return p->many && !p->many_all ? many_newest(ks) : KS_STAMP_UNKNOWN;
}

static hot_noinline void many_set(struct ks *ks, uint64_t stamp)
{
    const struct slot_set *held = &ks->p->held_many;
    for (int s = slot_set_next(held, 0); s != NO_SLOT; s = slot_set_next(held, (unsigned)s + 1))
        stamp_set(ks, s, stamp);
}

void ks_stamps_set(struct ks *ks, uint64_t stamp)
{
    if (likely_true(only_slot(ks->p) != NO_SLOT))
        stamp_set(ks, only_slot(ks->p), stamp);
    else
        many_set(ks, stamp);
}

bool ks_stamp_raise(struct ks *ks, uint16_t slot, uint64_t stamp)
{
    if (stamp_get(ks, slot) >= stamp)
        return true;
    if (ks_holds(ks, slot) && !ks->p->held_shared) {
        stamp_set(ks, slot, stamp);
        return true;
    }
    if (!ks_holds_none(ks))
        return false;
    /* Not ks_lock(), which may detach a flushed index and call hooks. */
    if (!slot_try_lock(&ks->shared->writes[slot].lock))
        section_lock_wait(ks->shared, slot);
    if (stamp_get(ks, slot) < stamp)
        stamp_set(ks, slot, stamp);
    slot_unlock(&ks->shared->writes[slot].lock);
    return true;
}
