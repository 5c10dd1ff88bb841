#include "expired_first.h"
#include <stdlib.h>
#include <sys/mman.h>
#include "evict.h"

#define GROUP_SLOTS 64
#define CREDIT_PER_MS 256 /* keys examined; about 1% of an lcore */
#define CREDIT_PER_DELETION 64
#define CREDIT_MAX 16384
#define STEPS_PER_CHAIN 8
#define STEPS_PER_GROUP 8

/* Bounds are stored as INT64_MAX minus the time, so that untouched memory means "never". */
struct expired_first {
    _Atomic(int64_t) groups[KS_SLOTS_MAX / GROUP_SLOTS];
    _Atomic(uint32_t) lock; /* of the next five fields */
    bool searching;         /* in slot, from prefix on */
    uint16_t slot;
    uint64_t prefix;
    int64_t credit;
    int64_t credited_ms;
    uint32_t slot_count;
    _Atomic(int64_t) slots[];
};

static size_t state_bytes(uint32_t slots)
{
    return sizeof(struct expired_first) + slots * sizeof(int64_t);
}

struct expired_first *expired_first_new(uint32_t slots)
{
    struct expired_first *x =
        mmap(NULL, state_bytes(slots), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (x == MAP_FAILED)
        return NULL;
    x->slot_count = slots;
    return x;
}

void expired_first_free(struct expired_first *x)
{
    if (x)
        munmap(x, state_bytes(x->slot_count));
}

/* Returns true if the stored value was raised. */
static bool bound_raise(_Atomic(int64_t) *bound, int64_t value)
{
    int64_t old = atomic_load_explicit(bound, memory_order_seq_cst);
    while (likely_false(old < value))
        if (atomic_compare_exchange_weak_explicit(bound, &old, value, memory_order_seq_cst,
                                                  memory_order_seq_cst))
            return true;
    return false;
}

static bool bound_has_passed(const _Atomic(int64_t) *bound, int64_t now_ms)
{
    return atomic_load_explicit(bound, memory_order_relaxed) > INT64_MAX - now_ms;
}

static void slot_note(struct expired_first *x, uint16_t slot, int64_t expiry_ms)
{
    int64_t value = INT64_MAX - (expiry_ms > 0 ? expiry_ms : 0);
    if (bound_raise(&x->slots[slot], value))
        bound_raise(&x->groups[slot / GROUP_SLOTS], value);
}

void expired_first_flush(struct expired_first *x, struct expired_first_lcore *l)
{
    for (unsigned i = 0; i < l->count; i++)
        slot_note(x, l->slots[i], l->expiry_ms[i]);
    l->count = 0;
}

static void group_renew(struct expired_first *x, uint32_t group)
{
    int64_t most = 0;
    atomic_store_explicit(&x->groups[group], 0, memory_order_seq_cst);
    for (uint32_t slot = group * GROUP_SLOTS; slot < (group + 1) * GROUP_SLOTS; slot++) {
        int64_t value = atomic_load_explicit(&x->slots[slot], memory_order_seq_cst);
        most = value > most ? value : most;
    }
    bound_raise(&x->groups[group], most);
}

/* Moves x->slot to the next group whose bound has passed. Returns false if there is none. */
static bool group_seek(struct ks *ks, struct expired_first *x)
{
    uint32_t groups = x->slot_count / GROUP_SLOTS, group = x->slot / GROUP_SLOTS, passed = 0;
    for (; passed < groups && !bound_has_passed(&x->groups[group], ks_now(ks)); passed++) {
        group = group + 1 < groups ? group + 1 : 0;
        x->slot = (uint16_t)(group * GROUP_SLOTS);
    }
    ks->p->evict_steps -= (int32_t)(passed / 16);
    return passed < groups;
}

static void slot_advance(struct expired_first *x)
{
    if (x->slot % GROUP_SLOTS == GROUP_SLOTS - 1)
        group_renew(x, x->slot / GROUP_SLOTS);
    x->slot = (uint16_t)(x->slot + 1u < x->slot_count ? x->slot + 1 : 0);
}

/* Starts the search of the next slot in this group whose bound has passed, if there is one. */
static void slot_seek(struct ks *ks, struct expired_first *x)
{
    ks->p->evict_steps -= STEPS_PER_GROUP;
    while (!bound_has_passed(&x->slots[x->slot], ks_now(ks))) {
        slot_advance(x);
        if (x->slot % GROUP_SLOTS == 0)
            return;
    }
    ks_lock(ks, x->slot);
    atomic_store_explicit(&x->slots[x->slot], 0, memory_order_seq_cst);
    ks_unlock(ks, x->slot);
    x->searching = true;
    x->prefix = 0;
}

static void chain_search(struct ks *ks, struct expired_first *x)
{
    uint64_t root = slot_root_at(ks->shared, x->slot, ks_epoch(ks->shared));
    struct chain_expired found = {.first_ms = INT64_MAX};
    unsigned depth = 0;
    if (root)
        found = chain_expire(ks, index_locate(root, x->prefix, &depth), x->slot);
    slot_note(x, x->slot, found.first_ms);
    x->credit += (int64_t)found.deleted * CREDIT_PER_DELETION - found.seen - 1;
    ks->p->evict_steps -=
        (int32_t)(STEPS_PER_CHAIN + found.seen + found.stale * STEPS_PER_EVICTION);
    x->prefix = prefix_after(x->prefix, depth);
    x->searching = x->prefix != 0;
    if (!x->searching)
        slot_advance(x);
}

static bool step_locked(struct ks *ks, struct expired_first *x)
{
    /* Lcores' clocks differ a little, and the wall clock may be set back. */
    int64_t elapsed_ms = ks_now(ks) - x->credited_ms;
    if (elapsed_ms > 0 || elapsed_ms < -1000) {
        x->credit += llabs(elapsed_ms) * CREDIT_PER_MS;
        x->credited_ms = ks_now(ks);
    }
    if (x->credit > CREDIT_MAX)
        x->credit = CREDIT_MAX;
    if (x->credit <= 0 || (!x->searching && !group_seek(ks, x)))
        return false;
    if (!x->searching)
        slot_seek(ks, x);
    if (x->searching)
        chain_search(ks, x);
    return true;
}

bool expired_first_step(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    if (likely_true(l->idle_ms == ks_now(ks)))
        return false;
    expired_first_flush(x, l);
    if (!slot_try_lock(&x->lock)) { /* another lcore is making room */
        ks->p->evict_steps -= STEPS_PER_EVICTION;
        return true;
    }
    bool advanced = step_locked(ks, x);
    slot_unlock(&x->lock);
    if (!advanced)
        l->idle_ms = ks_now(ks);
    return advanced;
}
