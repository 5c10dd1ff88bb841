#include <stdlib.h>
#include "claim.h"
#include "directory.h"
#include "hot.h"
#include "observers.h"
#include "reserve.h"
#include "wait_queue.h"

/* Queues of a slot in a hash table of its own, which is there while somebody waits and which its
 * lock holder alone looks into. FLUSHALL looks at the pointer only, as at the watches. */

struct ks_wait_queue {
    struct chain_node node;
    struct ks_wait *first, *last;
    size_t count;
    uint64_t sequence;  /* the highest */
    uint32_t swaps;     /* ks_swaps() when one moved here last */
    uint32_t also_gone; /* waiters with that flag */
    bool mixed;         /* those that moved here are not in order yet */
    enum obj_type type;
    size_t name_len;
    uint8_t name[];
};

struct ks_wait_table {
    struct chain_table queues; /* by the key's hash, whose low bits are as good as any */
};

static struct ks_wait_table *table_of(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].waits, memory_order_relaxed);
}

static struct ks_wait_queue *queue_of(struct chain_node *node)
{
    return container_from(node, struct ks_wait_queue, node);
}

static struct ks_wait_queue *queue_find(const struct ks_wait_table *t, const struct key *key,
                                        enum obj_type type)
{
    if (!t)
        return NULL;
    for (struct chain_node *n = chain_first(&t->queues, key->hash); n; n = chain_next(n)) {
        struct ks_wait_queue *q = queue_of(n);
        if (q->type == type && slice_equal(slice_from(q->name, q->name_len), key->name))
            return q;
    }
    return NULL;
}

/* Returns true if clients wait for the same key with another type. */
static bool queue_has_twin(const struct ks_wait_table *t, const struct ks_wait_queue *q)
{
    struct slice name = slice_from(q->name, q->name_len);
    for (struct chain_node *n = chain_first(&t->queues, q->node.hash); n; n = chain_next(n)) {
        const struct ks_wait_queue *other = queue_of(n);
        if (other != q && slice_equal(slice_from(other->name, other->name_len), name))
            return true;
    }
    return false;
}

struct ks_interest ks_interest(const struct keyspace *k)
{
    return (struct ks_interest){
        .watched = atomic_load_explicit(&k->watched_keys, memory_order_relaxed),
        .waited = atomic_load_explicit(&k->waited_keys, memory_order_relaxed),
        .waited_also_gone = atomic_load_explicit(&k->waited_keys_also_gone, memory_order_relaxed),
    };
}

static void table_drop(struct keyspace *k, uint16_t slot, struct ks_wait_table *t)
{
    if (t->queues.count > 0)
        return;
    atomic_store_explicit(&k->writes[slot].waits, NULL, memory_order_relaxed);
    bitmap_clear(k->waited, slot);
    free(t);
}

static struct ks_wait_table *table_make(struct keyspace *k, uint16_t slot)
{
    struct ks_wait_table *t = table_of(k, slot);
    if (t)
        return t;
    t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    atomic_store_explicit(&k->writes[slot].waits, t, memory_order_relaxed);
    bitmap_set(k->waited, slot);
    return t;
}

static struct ks_wait_queue *queue_make(struct keyspace *k, const struct key *key,
                                        enum obj_type type)
{
    struct ks_wait_table *t = table_make(k, key->slot);
    struct ks_wait_queue *q = queue_find(t, key, type);
    if (q || !t)
        return q;
    q = calloc(1, sizeof(*q) + key->name.len);
    if (q)
        q->node.hash = key->hash;
    if (!q || !chain_table_add(&t->queues, &q->node)) {
        free(q);
        table_drop(k, key->slot, t);
        return NULL;
    }
    q->type = type;
    q->name_len = key->name.len;
    if (q->name_len > 0)
        memcpy(q->name, key->name.data, q->name_len);
    if (!queue_has_twin(t, q))
        atomic_fetch_add_explicit(&k->waited_keys, 1, memory_order_relaxed);
    return q;
}

static void queue_append(struct ks_wait_queue *q, struct ks_wait *w)
{
    w->queue = q;
    w->next = NULL;
    w->prev = q->last;
    if (q->last)
        q->last->next = w;
    else
        q->first = w;
    q->last = w;
}

static void queue_enter(struct keyspace *k, struct ks_wait_queue *q, struct ks_wait *w)
{
    queue_append(q, w);
    q->count++;
    if (w->also_gone && q->also_gone++ == 0)
        atomic_fetch_add_explicit(&k->waited_keys_also_gone, 1, memory_order_relaxed);
}

bool ks_wait_add(struct ks *ks, const struct key *key, enum obj_type type, struct ks_wait *w)
{
    struct keyspace *k = ks->shared;
    CHECK_DEBUG(ks_holds(ks, key->slot));
    struct ks_wait_queue *q = queue_make(k, key, type);
    if (!q)
        return false;
    w->sequence = ++q->sequence;
    queue_enter(k, q, w);
    atomic_fetch_add_explicit(&k->watch_count, 1, memory_order_acq_rel);
    return true;
}

void ks_wait_remove(struct ks *ks, uint16_t slot, struct ks_wait *w)
{
    struct keyspace *k = ks->shared;
    struct ks_wait_queue *q = w->queue;
    CHECK_DEBUG(ks_holds(ks, slot));
    if (!q)
        return;
    if (w->prev)
        w->prev->next = w->next;
    else
        q->first = w->next;
    if (w->next)
        w->next->prev = w->prev;
    else
        q->last = w->prev;
    w->queue = NULL;
    q->count--;
    atomic_fetch_sub_explicit(&k->watch_count, 1, memory_order_relaxed);
    if (w->also_gone && --q->also_gone == 0)
        atomic_fetch_sub_explicit(&k->waited_keys_also_gone, 1, memory_order_relaxed);
    if (q->first)
        return;
    struct ks_wait_table *t = table_of(k, slot);
    if (!queue_has_twin(t, q))
        atomic_fetch_sub_explicit(&k->waited_keys, 1, memory_order_relaxed);
    chain_table_remove(&t->queues, &q->node);
    free(q);
    table_drop(k, slot, t);
}

bool ks_wait_move(struct ks *ks, uint16_t from, const struct key *key, enum obj_type type,
                  struct ks_wait *w)
{
    if (!w->queue)
        return false; /* it has ended, which its owner is about to hear */
    ks_lock(ks, from);
    ks_wait_remove(ks, from, w);
    ks_unlock(ks, from);
    ks_lock(ks, key->slot);
    struct ks_wait_queue *q;
    MUST(q = queue_make(ks->shared, key, type));
    bool first = q->swaps != ks->shared->swaps;
    q->swaps = ks->shared->swaps;
    q->mixed |= q->sequence > w->sequence;
    if (q->sequence < w->sequence)
        q->sequence = w->sequence;
    queue_enter(ks->shared, q, w);
    atomic_fetch_add_explicit(&ks->shared->watch_count, 1, memory_order_acq_rel);
    ks_unlock(ks, key->slot);
    return first;
}

static struct ks_wait *merge(struct ks_wait *a, struct ks_wait *b)
{
    struct ks_wait *first, **end = &first;
    while (a && b) {
        struct ks_wait **next = a->sequence < b->sequence ? &a : &b;
        *end = *next;
        end = &(*next)->next;
        *next = *end;
    }
    *end = a ? a : b;
    return first;
}

/* Each lcore's are in order, but lcores move theirs at the same time. */
static void queue_sort(struct ks_wait_queue *q)
{
    struct ks_wait *sorted[32] = {0}, *next; /* 2^i of them, or none */
    for (struct ks_wait *w = q->first; w; w = next) {
        unsigned i = 0;
        next = w->next;
        w->next = NULL;
        for (; sorted[i]; sorted[i++] = NULL)
            w = merge(sorted[i], w);
        sorted[i] = w;
    }
    struct ks_wait *all = NULL;
    for (unsigned i = 0; i < count_of(sorted); i++)
        all = merge(sorted[i], all);
    q->first = q->last = NULL;
    for (struct ks_wait *w = all; w; w = next) {
        next = w->next;
        queue_append(q, w);
    }
    q->mixed = false;
}

bool ks_wait_any(struct ks *ks, uint16_t slot)
{
    return wait_any(ks->shared, slot);
}

/* Rewrites a free lock with release, so that its next holder sees this thread's claim. A load is
 * not enough: taking a lock is only an acquire, so on arm64 the holder may read the claim counts
 * before other CPUs see the lock as taken. Returns false if the lock is taken. A shared lock counts
 * as free, because its readers push nothing. */
static bool lock_is_free(_Atomic(uint32_t) *lock)
{
    uint32_t state = atomic_load_explicit(lock, memory_order_relaxed);
    return (state == LOCK_FREE || state == LOCK_SHARED) &&
           atomic_compare_exchange_strong_explicit(lock, &state, state, memory_order_acq_rel,
                                                   memory_order_relaxed);
}

bool ks_claim_awaits_push(struct ks *ks, uint32_t *cursor)
{
    struct keyspace *k = ks->shared;
    if (atomic_load_explicit(&k->watch_count, memory_order_acquire) == 0)
        return false;
    for (uint32_t i = *cursor / 64; i < (k->slots + 63) / 64; i++) {
        uint64_t word = atomic_load_explicit(&k->waited[i], memory_order_relaxed);
        for (; word; word &= word - 1) {
            uint32_t slot = 64 * i + (uint32_t)__builtin_ctzll(word);
            if (slot >= *cursor && !lock_is_free(&k->writes[slot].lock)) {
                *cursor = slot;
                return true;
            }
        }
    }
    return false;
}

struct ks_wait *ks_wait_first(struct ks *ks, const struct key *key, enum obj_type type)
{
    CHECK_DEBUG(ks_holds(ks, key->slot));
    struct ks_wait_queue *q = queue_find(table_of(ks->shared, key->slot), key, type);
    if (q && q->mixed)
        queue_sort(q);
    return q ? q->first : NULL;
}

struct ks_wait *ks_wait_last(const struct ks_wait *w)
{
    return w->queue->last;
}

size_t ks_wait_count(const struct ks_wait *w)
{
    return w->queue->count;
}

hot_noinline void wait_tell(struct ks *ks, const struct key *key, enum obj_type type)
{
    if (ks->on_ready && queue_find(table_of(ks->shared, key->slot), key, type))
        ks->on_ready(ks->hook_arg, key, type);
}

void wait_tell_all(struct ks *ks, uint16_t slot, uint64_t root)
{
    struct ks_wait_table *t = table_of(ks->shared, slot);
    for (uint32_t i = 0; i < t->queues.size && ks->on_ready; i++) {
        for (struct chain_node *n = *chain_bucket_at(&t->queues, i); n; n = n->next) {
            const struct ks_wait_queue *q = queue_of(n);
            struct key key = {
                .name = slice_from(q->name, q->name_len), .hash = n->hash, .slot = slot};
            struct place place;
            if (index_find(root, n->hash, key.name, &place))
                ks->on_ready(ks->hook_arg, &key, q->type);
        }
    }
}
