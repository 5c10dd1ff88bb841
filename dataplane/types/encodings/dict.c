/* A dict's life, and the operations on single elements. */
#include <stdlib.h>
#include "bytes_copy.h"
#include "dict_private.h"
#include "keyhash.h"
#include "ks_memory.h"
#include "object_defrag.h"

/* Elements per root: the table grows above this, and shrinks below half of it. */
#define LOAD_MAX (size_t) THRESHOLD(NODES, 8, 2)
/* A smaller table is likely to be cached. */
#define LARGE_BYTES THRESHOLD(NODES, 512u << 10, 512u)
#define SLOTS_AHEAD 4

struct dict *dict_new(bool with_values)
{
    struct dict *d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->with_values = with_values;
    d->mem_bytes = mem_class_bytes(sizeof(*d));
    d->times = DICT_NO_TIMES;
    d->roots = 1;
    if (dict_slot_add(d))
        return d;
    dict_free(d);
    return NULL;
}

struct dict *dict_copy(const struct dict *d, const struct pace *pace)
{
    struct dict *copy = dict_new(d->with_values);
    if (!copy)
        return NULL;
    for (uint32_t slot = 0; slot < d->slots; slot++) {
        uint64_t word = *slot_at(d, slot);
        if (slot + SLOTS_AHEAD < d->slots)
            bucket_prefetch(bucket_in(*slot_at(d, slot + SLOTS_AHEAD)));
        if ((slot > 0 && !dict_slot_add(copy)) ||
            (bucket_in(word) && !bucket_copy(word, &word, pace))) {
            while (!dict_free_some(copy, BUCKET_ELEMENTS_MAX))
                pace_step(pace, BUCKET_ELEMENTS_MAX);
            return NULL;
        }
        *slot_at(copy, slot) = word;
        if (d->with_values && slot % GROUP_SLOTS == 0)
            *group_at(copy, slot / GROUP_SLOTS) = *group_at(d, slot / GROUP_SLOTS);
        uint32_t parent = subtree_begun_by(slot);
        if (d->with_values && parent)
            *subtree_at(copy, parent) = *subtree_at(d, parent);
    }
    copy->roots = d->roots;
    copy->count = d->count;
    copy->times = d->times;
    copy->mem_bytes =
        d->mem_bytes - (size_t)(d->segments_capacity - copy->segments_capacity) * sizeof(void *);
    return copy;
}

bool dict_free_some(struct dict *d, uint32_t budget)
{
    for (uint64_t done = 0; d->slots > 0; dict_slot_drop_last(d)) {
        uint64_t *at = slot_at(d, d->slots - 1);
        if (d->slots > SLOTS_AHEAD)
            __builtin_prefetch(bucket_rows(bucket_in(*slot_at(d, d->slots - 1 - SLOTS_AHEAD))));
        if (!bucket_in(*at)) {
            if (d->slots % GROUP_SLOTS == 0 && done++ > budget)
                return false;
            continue;
        }
        for (unsigned i = bucket_count(*at); i-- > 0; *at -= BUCKET_ONE) {
            if (done++ >= budget)
                return false;
            if (bucket_is_long(*at, i)) {
                ks_mem_free_one_of(bucket_long(*at, i)->bytes, d->count);
                done += d->count > KS_MEM_CACHED_BLOCKS;
            }
        }
        ks_mem_free_one_of(bucket_rows(*at), d->roots);
    }
    free(d->segments);
    free(d);
    return true;
}

void dict_free(struct dict *d)
{
    CHECK(dict_free_some(d, UINT32_MAX));
}

struct frozen_mark *dict_mark(struct dict *d)
{
    return &d->mark;
}

uint64_t dict_buckets(const struct dict *d)
{
    return d->slots;
}

size_t dict_count(const struct dict *d)
{
    return d->count;
}

size_t dict_mem_bytes(const struct dict *d)
{
    return d->mem_bytes;
}

/* ---- lookups ---- */

bool dict_find(const struct dict *d, struct slice key, struct dict_item *item)
{
    uint64_t hash = key_hash(key);
    dict_bucket b = place_of(d, hash).word;
    unsigned i = bucket_find(b, key, hash);
    if (i == bucket_count(b))
        return false;
    if (item)
        bucket_read(b, i, item);
    return true;
}

bool dict_is_large(const struct dict *d)
{
    return d->mem_bytes > LARGE_BYTES;
}

void dict_prefetch(const struct dict *d, const struct slice *keys, size_t count, size_t stride)
{
    const uint64_t *roots[DICT_BATCH];
    unsigned found = 0;
    for (size_t i = 0; i < count && i < DICT_BATCH; i++) {
        if (keys[i * stride].len > DICT_PACKED_MAX)
            continue; /* hashing it twice would cost more than the miss */
        roots[found] = slot_at(d, root_of(d, key_hash(keys[i * stride])));
        __builtin_prefetch(roots[found++]);
    }
    for (unsigned i = 0; i < found; i++)
        bucket_prefetch(bucket_in(*roots[i]));
    __asm__ volatile(""); /* or gcc finds no effect, and removes the calls with LTO */
}

/* ---- changes ---- */

static enum dict_result element_add(struct dict *d, struct dict_place p, struct dict_item item,
                                    uint64_t hash)
{
    for (; likely_false(bucket_count(p.word) == BUCKET_ELEMENTS_MAX); p = place_of(d, hash))
        if (!dict_fork(d, hash))
            return DICT_NO_MEMORY;
    bool needs_slot = p.forked && p.slot == 0;
    unsigned i = bucket_count(p.word);
    if (item.expiry_ms == DICT_EXPIRY_KEEP)
        item.expiry_ms = DICT_EXPIRY_NONE;
    if (!bucket_write(&p.word, i, &item, hash))
        return DICT_NO_MEMORY;
    if (likely_false(needs_slot)) {
        p.slot = d->slots;
        if (!dict_slot_add(d)) {
            bucket_remove(&p.word, i);
            return DICT_NO_MEMORY;
        }
        dict_fork_link(d, &p, hash, p.slot);
    }
    dict_slot_set(d, p.slot, p.word);
    d->mem_bytes += bucket_long_mem(p.word, i);
    if (item.expiry_ms != DICT_EXPIRY_NONE)
        dict_times_change(d, p.slot, DICT_EXPIRY_NONE, item.expiry_ms);
    if (++d->count > LOAD_MAX * d->roots)
        dict_grow(d);
    return DICT_ADDED;
}

enum dict_result dict_store(struct dict *d, const struct dict_item *item)
{
    CHECK_DEBUG(d->with_values || (item->value.len == 0 && item->expiry_ms < 0));
    uint64_t hash = key_hash(item->key);
    struct dict_place p = place_of(d, hash);
    dict_bucket b = p.word;
    unsigned i = bucket_find(b, item->key, hash);
    if (i == bucket_count(b))
        return element_add(d, p, *item, hash);
    struct dict_item old;
    bucket_read(b, i, &old);
    int64_t expiry_ms = item->expiry_ms == DICT_EXPIRY_KEEP ? old.expiry_ms : item->expiry_ms;
    if (old.value.len == item->value.len && old.expiry_ms == expiry_ms) {
        bytes_copy((uint8_t *)(uintptr_t)old.value.data, item->value.data, item->value.len);
        return DICT_UPDATED;
    }
    size_t old_mem = bucket_long_mem(b, i);
    if (!bucket_write(&b, i, &(struct dict_item){item->key, item->value, expiry_ms}, hash))
        return DICT_NO_MEMORY;
    dict_slot_set(d, p.slot, b);
    d->mem_bytes += bucket_long_mem(b, i) - old_mem;
    if (old.expiry_ms != expiry_ms)
        dict_times_change(d, p.slot, old.expiry_ms, expiry_ms);
    return DICT_UPDATED;
}

enum dict_result dict_expire(struct dict *d, struct slice key, int64_t expiry_ms)
{
    CHECK_DEBUG(d->with_values);
    uint64_t hash = key_hash(key);
    struct dict_place p = place_of(d, hash);
    unsigned i = bucket_find(p.word, key, hash);
    if (i == bucket_count(p.word))
        return DICT_ABSENT;
    int64_t old_ms = bucket_expiry_ms(p.word, i);
    if (old_ms == expiry_ms)
        return DICT_UPDATED;
    if (!bucket_expire(&p.word, i, expiry_ms))
        return DICT_NO_MEMORY;
    dict_slot_set(d, p.slot, p.word);
    dict_times_change(d, p.slot, old_ms, expiry_ms);
    return DICT_UPDATED;
}

bool dict_delete(struct dict *d, struct slice key)
{
    uint64_t hash = key_hash(key);
    struct dict_place p = place_of(d, hash);
    unsigned i = bucket_find(p.word, key, hash);
    if (i == bucket_count(p.word))
        return false;
    int64_t old_ms = bucket_expiry_ms(p.word, i);
    d->mem_bytes -= bucket_long_mem(p.word, i);
    d->count--;
    bucket_remove(&p.word, i);
    dict_slot_set(d, p.slot, p.word);
    if (old_ms != DICT_EXPIRY_NONE)
        dict_times_change(d, p.slot, old_ms, DICT_EXPIRY_NONE);
    if (p.forked)
        dict_unfork(d, hash);
    if (d->roots > 1 && d->count < LOAD_MAX / 2 * d->roots)
        dict_shrink(d);
    return true;
}

/* ---- maintenance ---- */

/* c->at: the slots below it are still to do. c->at_low: the next element in the last of those. */
bool dict_defrag(struct dict **dict, struct mover_cursor *c, struct mover *m)
{
    if (!c->begun) {
        struct dict *d = *dict = mover_move(m, *dict);
        d->segments = mover_move(m, d->segments);
        for (unsigned i = 0; i <= segment_of(d->slots - 1); i++)
            d->segments[i] = mover_move(m, d->segments[i]);
        c->begun = true;
        c->at = d->slots;
    }
    if (c->at > (*dict)->slots)
        c->at = (*dict)->slots;
    while (c->at > 0) {
        uint64_t *at = slot_at(*dict, (uint32_t)c->at - 1);
        dict_bucket b = bucket_in(*at);
        while (c->at_low < bucket_count(b) && !bucket_is_long(b, (unsigned)c->at_low))
            c->at_low++;
        if (c->at_low < bucket_count(b)) {
            struct long_cell *cell = bucket_long(b, (unsigned)c->at_low++);
            cell->bytes = mover_move(m, cell->bytes);
        } else {
            if (b)
                *at = bucket_moved(b, mover_move(m, bucket_rows(b)));
            c->at--;
            c->at_low = 0;
        }
        if (--m->budget <= 0)
            break;
    }
    return c->at == 0;
}

void dict_validate(const struct dict *d)
{
    size_t count = 0, children = 0;
    size_t mem = mem_class_bytes(sizeof(*d)) + d->segments_capacity * sizeof(*d->segments);
    for (uint32_t slot = 0; slot < d->slots; slot++) {
        uint64_t word = *slot_at(d, slot);
        dict_bucket b = bucket_in(word);
        bool timed = false;
        CHECK(word != SLOT_FORK && (word || slot < d->roots));
        CHECK(bucket_count(b) <= BUCKET_ELEMENTS_MAX && (!b || bucket_count(b) > 0));
        for (unsigned side = 0; word & SLOT_FORK && side < 2; side++)
            children += fork_child(word, side) != 0;
        for (unsigned i = 0; i < bucket_count(b); i++) {
            struct dict_item item;
            bucket_read(b, i, &item);
            uint64_t hash = key_hash(item.key);
            CHECK(hash == bucket_hash(b, i) && place_of(d, hash).word == b);
            CHECK(bucket_find(b, item.key, hash) == i);
            timed |= item.expiry_ms != DICT_EXPIRY_NONE;
            mem += bucket_long_mem(b, i);
        }
        CHECK(timed == ((word & BUCKET_TIMED) != 0));
        count += bucket_count(b);
        mem += bucket_capacity(b) + (slot % segment_slots(slot) ? 0 : dict_segment_bytes(d, slot));
    }
    CHECK(count == d->count && mem == d->mem_bytes && d->roots + children == d->slots);
    if (d->with_values)
        dict_times_validate(d);
}
