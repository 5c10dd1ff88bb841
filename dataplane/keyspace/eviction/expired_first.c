#include "expired_first.h"
#include <stdlib.h>
#include <sys/mman.h>
#include "evict.h"
#include "expire.h"

#define GROUP_SLOTS 64
#define CREDIT_PER_MS 256 /* keys examined; about 1% of an lcore */
#define CREDIT_PER_DELETION 64
#define CREDIT_MAX 16384
#define STEPS_PER_CHAIN 8
#define STEPS_PER_GROUP 8
/* An lcore may pause its search for long. The rest of a large slot stays visible to the others. */
#define LARGE_SLOT_DEPTH 8

/* Bounds are stored as INT64_MAX minus the time, so that untouched memory means "never". */
struct expired_first {
    _Atomic(int64_t) groups[KS_SLOTS_MAX / GROUP_SLOTS];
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

void expired_first_lcore_init(struct expired_first_lcore *l, unsigned index)
{
    l->slot = (uint16_t)(index * 97 * GROUP_SLOTS % SLOTS); /* lcores start far apart */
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

/* Moves l->slot to the next group whose bound has passed. Returns false if there is none. */
static bool group_seek(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    uint32_t groups = x->slot_count / GROUP_SLOTS, group = l->slot / GROUP_SLOTS, passed = 0;
    for (; passed < groups && !bound_has_passed(&x->groups[group], ks_now(ks)); passed++) {
        group = group + 1 < groups ? group + 1 : 0;
        l->slot = (uint16_t)(group * GROUP_SLOTS);
    }
    ks->p->evict_steps -= (int32_t)(passed / 16);
    return passed < groups;
}

static void slot_advance(struct expired_first *x, struct expired_first_lcore *l)
{
    if (l->slot % GROUP_SLOTS == GROUP_SLOTS - 1)
        group_renew(x, l->slot / GROUP_SLOTS);
    l->slot = (uint16_t)(l->slot + 1u < x->slot_count ? l->slot + 1 : 0);
}

/* Starts the search of the next slot in this group whose bound has passed, if there is one. */
static void slot_seek(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    ks->p->evict_steps -= STEPS_PER_GROUP;
    while (!bound_has_passed(&x->slots[l->slot], ks_now(ks))) {
        slot_advance(x, l);
        if (l->slot % GROUP_SLOTS == 0)
            return;
    }
    ks_lock(ks, l->slot);
    atomic_store_explicit(&x->slots[l->slot], 0, memory_order_seq_cst);
    ks_unlock(ks, l->slot);
    l->searching = true;
    l->prefix = 0;
}

static void chain_search(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    uint64_t root = slot_root_at(ks->shared, l->slot, ks_epoch(ks->shared));
    struct chain_expired found = {.first_ms = INT64_MAX};
    unsigned depth = 0;
    if (root)
        found = chain_expire(ks, index_locate(root, l->prefix, &depth), l->slot);
    slot_note(x, l->slot, found.first_ms);
    l->credit += (int64_t)found.deleted * CREDIT_PER_DELETION - found.seen - 1;
    ks->p->evict_steps -=
        (int32_t)(STEPS_PER_CHAIN + found.seen + found.stale * STEPS_PER_EVICTION);
    l->prefix = prefix_after(l->prefix, depth);
    l->searching = l->prefix != 0;
    if (!l->searching)
        slot_advance(x, l);
    else if (found.deleted > 0 && depth >= LARGE_SLOT_DEPTH)
        slot_note(x, l->slot, ks_now(ks) - 1);
}

static bool search_step(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    /* The wall clock may be set back. */
    int64_t elapsed_ms = ks_now(ks) - l->credited_ms;
    if (elapsed_ms > 0 || elapsed_ms < -1000) {
        l->credit += llabs(elapsed_ms) * CREDIT_PER_MS;
        l->credited_ms = ks_now(ks);
    }
    if (l->credit > CREDIT_MAX)
        l->credit = CREDIT_MAX;
    if (l->credit <= 0 || (!l->searching && !group_seek(ks, x, l)))
        return false;
    if (!l->searching)
        slot_seek(ks, x, l);
    if (l->searching)
        chain_search(ks, x, l);
    return true;
}

bool expired_first_step(struct ks *ks, struct expired_first *x, struct expired_first_lcore *l)
{
    if (likely_true(l->idle_ms == ks_now(ks)))
        return false;
    expired_first_flush(x, l);
    bool advanced = search_step(ks, x, l);
    if (!advanced)
        l->idle_ms = ks_now(ks);
    return advanced;
}
