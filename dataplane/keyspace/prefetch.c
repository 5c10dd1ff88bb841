#include "prefetch.h"
#include "get_fast.h"
#include "hot.h"
#include "ks_internal.h"

/* A line that another lcore has changed comes over once, not first to be read and then to be
 * written.
 * __builtin_prefetch() does that only where -march says so; older processors ignore it. */
static inline void prefetch_to_write(const void *line)
{
#if defined(__x86_64__)
    __asm__ volatile("prefetchw %0" : : "m"(*(const char *)line));
#else
    __builtin_prefetch(line, 1);
#endif
}

void ks_prefetch_bucket(const struct ks *ks, const struct key *key)
{
    uint64_t root = slot_root(ks->shared, key->slot);
    unsigned depth;
    if (root)
        __builtin_prefetch(index_locate(root, key->hash, &depth));
}

void ks_prefetch_slot(const struct ks *ks, const struct key *key, bool lock)
{
    __builtin_prefetch(&ks->shared->reads[key->slot]);
    if (lock)
        prefetch_to_write(&ks->shared->writes[key->slot]);
}

/* One lookup where the key mostly is: the entry that looks like its own, at one instant at which no
 * EXEC was half done (as in read_try()), and nothing had come since a flush behind epoch. NULL:
 * nothing is known. at: as in struct ks_lookup. */
static inline struct entry *look_once(const struct slot_read *reads, uint32_t epoch,
                                      const struct key *key, uint8_t *at)
{
    const struct slot_read *slot = &reads[key->slot];
    uint64_t before = atomic_load_explicit(&slot->seq_epoch, memory_order_acquire);
    uint64_t root = atomic_load_explicit(&slot->root, memory_order_acquire);
    if (likely_false(!slot_undisturbed(before, epoch) || root == 0))
        return NULL;
    unsigned depth;
    const struct bucket *b = index_locate(root, key->hash, &depth);
    uint64_t mark = hash_mark(key->hash, depth);
    unsigned found = bucket_marked(b, mark);
    while (likely_false(found == 0)) {
        b = bucket_next(b);
        if (!b)
            return NULL;
        found = bucket_marked(b, mark);
    }
    unsigned index = (unsigned)__builtin_ctz(found);
    uint64_t word = bucket_word(b, index);
    *at = (uint8_t)index;
    bool is_it = word >> WORD_MARK_SHIFT == mark &&
                 atomic_load_explicit(&slot->seq_epoch, memory_order_relaxed) == before;
    return likely_true(is_it) ? word_entry(word) : NULL;
}

static inline void entry_fetch(const void *entry)
{
    __builtin_prefetch(entry);
    __builtin_prefetch((const char *)entry + 47); /* small ones may lie across two lines */
}

const struct entry *ks_prefetch_entry(const struct ks *ks, const struct key *key)
{
    changes_show(ks);
    uint8_t at;
    const struct entry *found = look_once(ks->shared->reads, ks_epoch(ks->shared), key, &at);
    if (likely_true(found != NULL))
        entry_fetch(found);
    return found;
}

void ks_prefetch_object(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return;
    const char *object = entry_object(e);
    __builtin_prefetch(object);
    if (entry_type(e) == OBJ_STREAM)
        __builtin_prefetch(object + CACHE_LINE);
}

/* Whoever holds the slot's lock may change it meanwhile: any value will do. */
__attribute__((no_sanitize_thread, noinline)) static const char *first_word(const void *object)
{
    return *(const char *const volatile *)object;
}

void ks_prefetch_elements(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return;
    const char *elements = first_word(entry_object(e));
    __builtin_prefetch(elements);
    __builtin_prefetch(elements + CACHE_LINE);
}

struct ks_get_fast ks_get_fast(struct ks *ks, const struct key *key)
{
    struct ks_get_fast glance = {0};
    if (likely_false(ks->p->many || ks->p->held != NO_SLOT))
        return glance;
    changes_show(ks);
    uint8_t at;
    struct entry *e = look_once(ks->shared->reads, ks_epoch(ks->shared), key, &at);
    if (likely_false(!e))
        return glance;
    if (likely_true(entry_is_plain(e) && entry_plain_has_key(e, key->name, &glance.value))) {
        glance.entry = e;
        metric_inc(keyspace_hits);
        entry_touch(ks, e);
        return glance;
    }
    glance.value = slice_from(NULL, 0);
    glance.entry = entry_has_key(e, key->name) ? e : NULL;
    return glance;
}

/* ---- many keys in one go ---- */

static inline struct ks_lookup *look_at(struct ks_lookup *first, uint32_t i, size_t stride)
{
    return (struct ks_lookup *)(uintptr_t)((char *)first + i * stride);
}

static inline void slot_look(const struct ks *ks, struct ks_lookup *look)
{
    struct key_place place = key_place(look->key.name);
    look->key.hash = place.hash;
    look->key.slot = (uint16_t)(look->in.first + (place.slot & look->in.mask));
    ks_prefetch_slot(ks, &look->key, look->use == LOOKUP_WRITE);
}

/* Where data does not fit the TLB, a prefetch begins with a walk through page tables, and what
 * stands behind it in the program cannot retire before that ends. So prefetches stand in rows: the
 * walks overlap. More lines than a processor can wait for, some 20, would be forgotten. */
#define ROW 8u

static inline void buckets_fetch(const struct keyspace *k, struct ks_lookup *first, uint32_t count,
                                 size_t stride)
{
    const struct slot_read *reads = k->reads;
    const void *lines[ROW];
    for (uint32_t i = 0; i < count; i++) {
        const struct ks_lookup *look = look_at(first, i, stride);
        uint64_t root = look->use != LOOKUP_NONE ? atomic_load_explicit(&reads[look->key.slot].root,
                                                                        memory_order_acquire)
                                                 : 0;
        unsigned depth;
        lines[i] = look; /* at hand: that costs nothing */
        if (likely_true(root != 0))
            lines[i] = index_locate(root, look->key.hash, &depth);
    }
    for (uint32_t i = 0; i < count; i++)
        __builtin_prefetch(lines[i]);
}

static inline void entries_fetch(const struct keyspace *k, struct ks_lookup *first, uint32_t count,
                                 size_t stride)
{
    /* Who reads what stood there before a flush has read before it, as long as all do: where
     * something came since, the slot has the new epoch. */
    const struct slot_read *reads = k->reads;
    uint32_t epoch = ks_epoch(k);
    const void *lines[ROW];
    for (uint32_t i = 0; i < count; i++) {
        struct ks_lookup *look = look_at(first, i, stride);
        if (likely_true(look->use != LOOKUP_NONE))
            look->seen = look_once(reads, epoch, &look->key, &look->at);
        lines[i] = likely_true(look->seen != NULL) ? (const void *)look->seen : look;
    }
    for (uint32_t i = 0; i < count; i++)
        entry_fetch(lines[i]);
}

hot_flatten void ks_prefetch(const struct ks *ks, struct ks_lookup *first, uint32_t count,
                             size_t stride)
{
    for (uint32_t i = 0; i < count; i++) {
        struct ks_lookup *look = look_at(first, i, stride);
        look->seen = NULL;
        if (likely_true(look->use != LOOKUP_NONE))
            slot_look(ks, look);
    }
    changes_show(ks);
    for (uint32_t i = 0; i < count; i += ROW)
        buckets_fetch(ks->shared, look_at(first, i, stride), count - i < ROW ? count - i : ROW,
                      stride);
    for (uint32_t i = 0; i < count; i += ROW)
        entries_fetch(ks->shared, look_at(first, i, stride), count - i < ROW ? count - i : ROW,
                      stride);
}

hot_flatten uint32_t ks_lookup_refresh(const struct ks *ks, struct ks_lookup *first, uint32_t count,
                                       size_t stride)
{
    const struct slot_read *reads = ks->shared->reads;
    changes_show(ks);
    uint32_t epoch = ks_epoch(ks->shared), seen = 0;
    while (seen < count) {
        struct ks_lookup *look = look_at(first, seen, stride);
        look->seen = look_once(reads, epoch, &look->key, &look->at);
        if (!look->seen)
            break;
        seen++;
    }
    return seen;
}

uint32_t ks_clock_now(struct ks *ks)
{
    return policy_is_lfu() ? KS_CLOCK_COUNTS : clock_lru(ks_now(ks));
}

/* A string in its entry whose expiry has not come. */
static bool value_until(struct ks *ks, const struct entry *e, struct slice name,
                        struct slice *value)
{
    if ((entry_head(e) & HEAD_NOT_PLAIN) != HEAD_EXPIRY || ks_expired(ks, e))
        return false;
    struct entry_parts parts = entry_split(e);
    *value = slice_from(parts.value, parts.value_len);
    return parts.key_len == name.len && bytes_equal(parts.key, name.data, name.len);
}

static hot_noinline struct slice value_seen_closely(struct ks *ks, const struct ks_lookup *look,
                                                    uint32_t clock)
{
    struct entry *e = (struct entry *)(uintptr_t)look->seen;
    struct slice value;
    if (entry_is_plain(e) ? !entry_plain_has_key(e, look->key.name, &value)
                          : !value_until(ks, e, look->key.name, &value))
        return slice_from(NULL, 0);
    if (entry_head(e) >> HEAD_CLOCK_SHIFT != clock)
        entry_touch(ks, e);
    return value;
}

/* Most are plain, short, and were used in this second: then there is nothing to be called. */
struct slice ks_prefetched_value(struct ks *ks, const struct ks_lookup *look, uint32_t clock)
{
    const struct entry *e = look->seen;
    struct slice name = look->key.name;
    uint32_t key_len = e->rest[0], value_len = e->rest[1];
    uint32_t told = entry_head(e) & (HEAD_NOT_PLAIN | ~HEAD_FLAGS);
    /* In 64 bits no head is like KS_CLOCK_COUNTS. */
    if (likely_false(told != (uint64_t)clock << HEAD_CLOCK_SHIFT || (key_len | value_len) >= 128 ||
                     key_len != name.len || key_len - 8 > 8 ||
                     !bytes_equal(e->rest + 2, name.data, key_len)))
        return value_seen_closely(ks, look, clock);
    return slice_from(e->rest + 2 + key_len, value_len);
}
