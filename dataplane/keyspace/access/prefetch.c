#include "prefetch.h"
#include "cpu.h"
#include "embedded.h"
#include "hot.h"
#include "hot_slot.h"
#include "ks_access.h"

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
        cpu_prefetch_to_write(&ks->shared->writes[key->slot]);
}

/* One lock-free lookup without retries. Returns the first entry whose hash mark matches the key;
 * the caller compares the name. The entry was in the index at an instant when no multi-key write
 * was in progress in the slot (as in read_try()) and the slot's index belonged to the given flush
 * epoch. NULL means unknown, not absent. at is set as key.seen_at. */
static inline struct entry *lookup_once(const struct slot_read *reads, uint32_t epoch,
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
    *at = (uint8_t)(index + 1);
    bool is_it = word >> WORD_MARK_SHIFT == mark &&
                 atomic_load_explicit(&slot->seq_epoch, memory_order_relaxed) == before;
    return likely_true(is_it) ? word_entry(word) : NULL;
}

static inline void entry_fetch(const void *entry)
{
    __builtin_prefetch(entry);
    __builtin_prefetch((const char *)entry + 47); /* a small entry may span two cache lines */
}

const struct entry *ks_prefetch_entry(const struct ks *ks, const struct key *key)
{
    changes_show(ks);
    uint8_t at;
    const struct entry *found = lookup_once(ks->shared->reads, ks_epoch(ks->shared), key, &at);
    if (likely_true(found != NULL))
        entry_fetch(found);
    return found;
}

hot_flatten bool ks_prefetch_object(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return false;
    const char *object = entry_object(e);
    size_t bytes = entry_type(e) == OBJ_STREAM ? CACHE_LINE + 1 : 1;
    if (is_embedded(object))
        bytes = embedded_room((const uint8_t *)object);
    for (const char *line = object - (uintptr_t)object % CACHE_LINE; line < object + bytes;
         line += CACHE_LINE)
        __builtin_prefetch(line);
    return !is_embedded(object);
}

/* A deliberate data race with the holder of the slot lock: the value is only used for a
 * prefetch. */
__attribute__((no_sanitize_thread, noinline)) static const char *first_word(const void *object)
{
    return *(const char *const volatile *)object;
}

void ks_prefetch_elements(const struct entry *e)
{
    if (entry_type(e) == OBJ_STRING)
        return;
    const void *object = entry_object(e);
    if (is_embedded(object))
        return;
    const char *elements = first_word(object);
    __builtin_prefetch(elements);
    __builtin_prefetch(elements + CACHE_LINE);
}

/* ---- batched lookups ---- */

static inline struct ks_lookup *lookup_at(struct ks_lookup *first, uint32_t i, size_t stride)
{
    return (struct ks_lookup *)(uintptr_t)((char *)first + i * stride);
}

static inline void key_locate(struct ks_lookup *lookup)
{
    struct key_place place = key_place(lookup->key.name);
    lookup->key.hash = place.hash;
    lookup->key.slot = (uint16_t)(lookup->in.first + (place.slot & lookup->in.mask));
}

static inline void slot_prefetch(const struct ks *ks, struct ks_lookup *lookup)
{
    key_locate(lookup);
    __builtin_prefetch(&ks->shared->reads[lookup->key.slot]);
    if (likely_true(lookup->use == LOOKUP_READ))
        return;
    const struct slot_write *write = &ks->shared->writes[lookup->key.slot];
    if (lookup->use == LOOKUP_WRITE ||
        (lookup->use == LOOKUP_SHARED &&
         (ks->p->alone || !shared_read_is_likely(&ks->p->shared_reads, lookup->key.slot)))) {
        cpu_prefetch_to_write(write);
        cpu_prefetch_l2(write);
    } else if (!ks->p->alone) {
        __builtin_prefetch(write);
    }
}

/* After a TLB miss, a prefetch starts with a page table walk, and later instructions cannot retire
 * until it ends. Prefetches are therefore issued back to back in groups, so that the walks overlap.
 * Groups are small because a CPU drops prefetches beyond about 20 outstanding cache lines. */
#define GROUP 8u

static inline void buckets_fetch(const struct keyspace *k, struct ks_lookup *first, uint32_t count,
                                 size_t stride)
{
    const struct slot_read *reads = k->reads;
    const void *lines[GROUP];
    for (uint32_t i = 0; i < count; i++) {
        const struct ks_lookup *lookup = lookup_at(first, i, stride);
        uint64_t root =
            lookup->use != LOOKUP_NONE
                ? atomic_load_explicit(&reads[lookup->key.slot].root, memory_order_acquire)
                : 0;
        unsigned depth;
        lines[i] = lookup; /* already cached, so its prefetch is free */
        if (likely_true(root != 0))
            lines[i] = index_locate(root, lookup->key.hash, &depth);
    }
    for (uint32_t i = 0; i < count; i++)
        __builtin_prefetch(lines[i]);
    for (uint32_t i = 0; i < count; i++)
        cpu_prefetch_l2(lines[i]);
}

static inline void entries_fetch(const struct keyspace *k, struct ks_lookup *first, uint32_t count,
                                 size_t stride)
{
    /* All lookups use one epoch, so those that find entries take effect before any later flush. A
     * slot that was written after such a flush has the new epoch, and its lookup finds nothing. */
    const struct slot_read *reads = k->reads;
    uint32_t epoch = ks_epoch(k);
    const void *lines[GROUP];
    for (uint32_t i = 0; i < count; i++) {
        struct ks_lookup *lookup = lookup_at(first, i, stride);
        if (likely_true(lookup->use != LOOKUP_NONE))
            lookup->seen = lookup_once(reads, epoch, &lookup->key, &lookup->key.seen_at);
        lines[i] = likely_true(lookup->seen != NULL) ? (const void *)lookup->seen : lookup;
    }
    for (uint32_t i = 0; i < count; i++)
        entry_fetch(lines[i]);
    for (uint32_t i = 0; i < count; i++) {
        cpu_prefetch_l2(lines[i]);
        cpu_prefetch_l2((const char *)lines[i] + KS_VALUE_PREFETCHED - 1);
    }
}

static hot_noinline hot_flatten void prefetch_all(const struct ks *ks, struct ks_lookup *first,
                                                  uint32_t count, size_t stride)
{
    for (uint32_t i = 0; i < count; i++) {
        struct ks_lookup *lookup = lookup_at(first, i, stride);
        lookup->seen = NULL;
        lookup->key.seen_at = 0;
        if (likely_true(lookup->use != LOOKUP_NONE))
            slot_prefetch(ks, lookup);
    }
    changes_show(ks);
    for (uint32_t i = 0; i < count; i += GROUP)
        buckets_fetch(ks->shared, lookup_at(first, i, stride),
                      count - i < GROUP ? count - i : GROUP, stride);
    for (uint32_t i = 0; i < count; i += GROUP)
        entries_fetch(ks->shared, lookup_at(first, i, stride),
                      count - i < GROUP ? count - i : GROUP, stride);
}

/* Only hashes the keys of writes to hot slots. Their lookups would take the slot's cache lines from
 * the lcore whose shift it is. */
static hot_noinline void prefetch_except_hot(const struct ks *ks, struct ks_lookup *first,
                                             uint32_t count, size_t stride)
{
    enum { PART = 64 };
    for (uint32_t from = 0; from < count; from += PART) {
        struct ks_lookup *part = lookup_at(first, from, stride), *hidden[PART];
        uint32_t part_count = count - from < PART ? count - from : PART, hidden_count = 0;
        for (uint32_t i = 0; i < part_count; i++) {
            struct ks_lookup *lookup = lookup_at(part, i, stride);
            if (lookup->use != LOOKUP_WRITE)
                continue;
            key_locate(lookup);
            if (ks_hot_place(ks, lookup->key.slot) != HOT_NO_PLACE) {
                lookup->use = LOOKUP_NONE;
                hidden[hidden_count++] = lookup;
            }
        }
        prefetch_all(ks, part, part_count, stride);
        for (uint32_t i = 0; i < hidden_count; i++)
            hidden[i]->use = LOOKUP_WRITE;
    }
}

void ks_prefetch(const struct ks *ks, struct ks_lookup *first, uint32_t count, size_t stride)
{
    if (likely_false(ks->p->hot_places))
        prefetch_except_hot(ks, first, count, stride);
    else
        prefetch_all(ks, first, count, stride);
}

hot_flatten uint32_t ks_lookup_refresh(const struct ks *ks, struct ks_lookup *first, uint32_t count,
                                       size_t stride)
{
    const struct slot_read *reads = ks->shared->reads;
    changes_show(ks);
    uint32_t epoch = ks_epoch(ks->shared), seen = 0;
    while (seen < count) {
        struct ks_lookup *lookup = lookup_at(first, seen, stride);
        lookup->seen = lookup_once(reads, epoch, &lookup->key, &lookup->key.seen_at);
        if (!lookup->seen)
            break;
        seen++;
    }
    return seen;
}

hot_noinline void ks_prefetch_value(const struct entry *e)
{
    enum { BYTES_MAX = 1024 }; /* beyond this, the CPU's own prefetcher follows the copy */
    if (!e || !head_is_inline(entry_head(e)))
        return;
    struct entry_parts parts = entry_split(e);
    size_t bytes = parts.value_len < BYTES_MAX ? parts.value_len : BYTES_MAX;
    for (size_t at = 0; at < bytes; at += CACHE_LINE)
        __builtin_prefetch(parts.value + at);
    __builtin_prefetch(parts.value + bytes - 1);
}

/* The first byte of a length has its top bit set if more follow. */
static inline bool may_have_long_value(const struct entry *e)
{
    return e->rest[0] > KS_VALUE_PREFETCHED || e->rest[1] > KS_VALUE_PREFETCHED;
}

hot_inline void ks_prefetch_again(const struct ks *ks, const struct ks_lookup *lookup)
{
    bool locks = lookup->use == LOOKUP_WRITE || (lookup->use == LOOKUP_SHARED && ks->p->alone);
    if (locks) {
        if (likely_false(!lookup->seen) && ks->p->hot_places)
            return; /* perhaps of a hot slot; see prefetch_except_hot() */
        cpu_prefetch_to_write(&ks->shared->writes[lookup->key.slot]);
        __builtin_prefetch(&ks->shared->reads[lookup->key.slot]);
        if (lookup->seen)
            __builtin_prefetch(lookup->seen);
    } else if (lookup->seen && may_have_long_value(lookup->seen)) {
        ks_prefetch_value(lookup->seen);
    }
}

uint32_t ks_clock_now(struct ks *ks)
{
    return clock_counts_accesses() ? KS_CLOCK_COUNTS : clock_lru(ks_now(ks));
}

/* Returns true and sets *value if e is an inline string for name with a TTL that has not
 * expired. */
static bool value_with_ttl(struct ks *ks, const struct entry *e, struct slice name,
                           struct slice *value)
{
    if ((entry_head(e) & HEAD_NOT_PLAIN) != HEAD_EXPIRY || ks_expired(ks, e))
        return false;
    struct entry_parts parts = entry_split(e);
    *value = slice_from(parts.value, parts.value_len);
    return parts.key_len == name.len && bytes_equal(parts.key, name.data, name.len);
}

static hot_noinline struct slice
prefetched_value_slow(struct ks *ks, const struct ks_lookup *lookup, uint32_t clock)
{
    struct entry *e = (struct entry *)(uintptr_t)lookup->seen;
    struct slice value;
    if (entry_is_plain(e) ? !entry_plain_has_key(e, lookup->key.name, &value)
                          : !value_with_ttl(ks, e, lookup->key.name, &value))
        return slice_from(NULL, 0);
    if (entry_head(e) >> HEAD_CLOCK_SHIFT != clock)
        entry_touch(ks, e);
    return value;
}

/* The common case needs no call: a plain entry with a key of 8 to 16 bytes and a short value, whose
 * LRU clock is current. */
/* With several callers, LTO would not inline it by itself, which costs a GET 14 instructions. */
hot_inline struct slice ks_prefetched_value(struct ks *ks, const struct ks_lookup *lookup,
                                            uint32_t clock)
{
    const struct entry *e = lookup->seen;
    struct slice name = lookup->key.name;
    uint32_t key_len = e->rest[0], value_len = e->rest[1];
    uint32_t head = entry_head(e) & (HEAD_NOT_PLAIN | ~HEAD_FLAGS);
    /* Compared in 64 bits, so that no entry head matches KS_CLOCK_COUNTS. */
    if (likely_false(head != (uint64_t)clock << HEAD_CLOCK_SHIFT || (key_len | value_len) >= 128 ||
                     key_len != name.len || key_len - 8 > 8 ||
                     !bytes_equal(e->rest + 2, name.data, key_len)))
        return prefetched_value_slow(ks, lookup, clock);
    return slice_from(e->rest + 2 + key_len, value_len);
}
