#include <stdlib.h>
#include "directory.h"
#include "hot.h"
#include "observers.h"
#include "reserve.h"
#include "section.h"

/* The table hangs off the slot's writer line while anybody watches a key of it, and changes under
 * the slot's lock only; FLUSHALL looks at the pointer without the lock, after watch_count: a
 * session that starts to watch at the same time locks its slot and meets the new epoch there. */

static struct chain_table *table_of(const struct keyspace *k, uint16_t slot)
{
    return atomic_load_explicit(&k->writes[slot].watches, memory_order_relaxed);
}

static struct ks_watch *watch_of(struct chain_node *node)
{
    return container_from(node, struct ks_watch, node);
}

/* Of those who watch the key; or NULL. */
static struct ks_watch *watch_first(const struct chain_table *t, uint64_t hash, struct slice name)
{
    for (struct chain_node *n = chain_first(t, hash); n; n = chain_next(n)) {
        struct ks_watch *w = watch_of(n);
        if (slice_equal(slice_from(w->name, w->name_len), name))
            return w;
    }
    return NULL;
}

static void table_add(struct keyspace *k, struct ks_watch *w)
{
    struct chain_table *t = table_of(k, w->slot);
    if (!t) {
        t = must_calloc(1, sizeof(*t));
        atomic_store_explicit(&k->writes[w->slot].watches, t, memory_order_relaxed);
        k->writes[w->slot].heard |= HEARD_WATCHES;
    }
    w->rest_dirty = false;
    w->prev = watch_first(t, w->node.hash, slice_from(w->name, w->name_len));
    w->next = w->prev ? w->prev->next : NULL;
    if (w->next)
        w->next->prev = w;
    if (w->prev) {
        w->prev->next = w;
        w->prev->rest_dirty = false;
        return;
    }
    MUST(chain_table_add(t, &w->node));
    atomic_fetch_add_explicit(&k->watched_keys, 1, memory_order_relaxed);
}

static void table_remove(struct keyspace *k, struct ks_watch *w)
{
    struct chain_table *t = table_of(k, w->slot);
    CHECK(t);
    if (w->next)
        w->next->prev = w->prev;
    if (w->prev) {
        w->prev->next = w->next;
        return;
    }
    if (w->next)
        MUST(chain_table_add(t, &w->next->node));
    else
        atomic_fetch_sub_explicit(&k->watched_keys, 1, memory_order_relaxed);
    chain_table_remove(t, &w->node);
    if (t->count > 0)
        return;
    atomic_store_explicit(&k->writes[w->slot].watches, NULL, memory_order_relaxed);
    k->writes[w->slot].heard &= ~(uint32_t)HEARD_WATCHES;
    free(t);
}

static void watch_hit(struct ks_watch *w)
{
    atomic_store_explicit(w->dirty, true, memory_order_release);
}

/* Returns the next watch that a change can still affect, or NULL. New watches directly follow the
 * first, so the dirty ones collect at the end of the list. */
static struct ks_watch *watch_next(const struct ks_watch *w)
{
    return w->next && !w->next->rest_dirty ? w->next : NULL;
}

/* Takes the dirty watches at the end of the list out of later walks. first may be NULL. */
static void dirty_watches_skip(struct ks_watch *first)
{
    struct ks_watch *w = first;
    while (w && watch_next(w))
        w = w->next;
    for (; w != first && atomic_load_explicit(w->dirty, memory_order_relaxed); w = w->prev)
        w->rest_dirty = true;
}

static void watchers_tell(struct ks *ks, const struct key *key, enum watch_event event)
{
    const struct chain_table *t = table_of(ks->shared, key->slot);
    struct ks_watch *first = watch_first(t, key->hash, key->name);
    for (struct ks_watch *w = first; w; w = watch_next(w)) {
        if (event == WATCH_EXPIRED && w->expired_at_watch)
            w->expired_at_watch = false; /* it was gone already; the next change counts */
        else if (event == WATCH_CHANGED && ks->withholds)
            w->withheld = true;
        else
            watch_hit(w);
    }
    dirty_watches_skip(first);
}

hot_noinline void watch_tell(struct ks *ks, const struct key *key, enum watch_event event)
{
    uint32_t heard = ks->shared->writes[key->slot].heard;
    if (heard & HEARD_WATCHES)
        watchers_tell(ks, key, event);
    if (heard & (HEARD_TRACKED | HEARD_ALL))
        track_touch(ks, key, event == WATCH_CHANGED);
}

void ks_watch_settle(struct ks *ks, const struct key *key, bool stay)
{
    if (likely_true(!table_of(ks->shared, key->slot)))
        return;
    bool nested = ks_holds(ks, key->slot);
    if (!nested)
        ks_lock(ks, key->slot);
    const struct chain_table *t = table_of(ks->shared, key->slot);
    struct ks_watch *w = t ? watch_first(t, key->hash, key->name) : NULL;
    for (; w; w = watch_next(w)) {
        if (w->withheld && stay)
            watch_hit(w);
        w->withheld = false;
    }
    if (!nested)
        ks_unlock(ks, key->slot);
}

static void watch_flushed(struct ks_watch *first, uint64_t root)
{
    struct place place;
    if (!index_find(root, first->node.hash, slice_from(first->name, first->name_len), &place))
        return;
    for (struct ks_watch *w = first; w; w = watch_next(w)) {
        if (w->expired_at_watch)
            w->expired_at_watch = false;
        else
            watch_hit(w);
    }
}

void watch_touch_all(struct ks *ks, uint16_t slot, uint64_t root)
{
    const struct chain_table *t = table_of(ks->shared, slot);
    for (uint32_t i = 0; t && i < t->size; i++) {
        for (struct chain_node *n = *chain_bucket_at(t, i); n; n = n->next)
            watch_flushed(watch_of(n), root);
    }
}

void ks_watch(struct ks *ks, const struct key *key, struct ks_watch *w, _Atomic(bool) *dirty)
{
    struct keyspace *k = ks->shared;
    bool nested = ks_holds(ks, key->slot);
    if (!nested)
        ks_lock(ks, key->slot);
    struct place place;
    struct entry *e = index_find(slot_root(k, key->slot), key->hash, key->name, &place);
    w->slot = key->slot;
    w->node.hash = key->hash;
    w->dirty = dirty;
    w->withheld = false;
    w->expired_at_watch = e && entry_expired(e, ks_now(ks));
    table_add(k, w);
    atomic_fetch_add_explicit(&k->watch_count, 1, memory_order_acq_rel); /* see ks_flush_all() */
    if (!nested)
        ks_unlock(ks, key->slot);
}

void ks_unwatch(struct ks *ks, struct ks_watch *w)
{
    struct keyspace *k = ks->shared;
    bool nested = ks_holds(ks, w->slot);
    if (!nested)
        ks_lock(ks, w->slot);
    table_remove(k, w);
    atomic_fetch_sub_explicit(&k->watch_count, 1, memory_order_relaxed);
    if (!nested)
        ks_unlock(ks, w->slot);
}

static const struct entry *watched_entry(struct ks *ks, const struct ks_watch *w)
{
    struct place place;
    return index_find(section_root(ks, w->slot), w->node.hash, slice_from(w->name, w->name_len),
                      &place);
}

bool ks_watch_has_expired(struct ks *ks, const struct ks_watch *w)
{
    bool begun = section_begin(ks, w->slot);
    const struct entry *e = watched_entry(ks, w);
    bool expired = e && !w->expired_at_watch && ks_expired(ks, e);
    section_end(ks, w->slot, begun);
    return expired;
}

void ks_watch_move(struct ks *ks, struct ks_watch *w, uint16_t slot)
{
    struct keyspace *k = ks->shared;
    ks_lock(ks, w->slot);
    /* One that has expired since it was watched has changed, too. */
    bool was_there = watched_entry(ks, w) && !w->expired_at_watch;
    table_remove(k, w);
    ks_unlock(ks, w->slot);
    w->slot = slot;
    ks_lock(ks, slot);
    table_add(k, w);
    const struct entry *e = watched_entry(ks, w);
    w->expired_at_watch = e && entry_expired(e, ks_now(ks));
    if (was_there || (e && !w->expired_at_watch))
        watch_hit(w);
    ks_unlock(ks, slot);
}
