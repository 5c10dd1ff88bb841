#include "dict.h"
#include <stdlib.h>
#include "check.h"
#include "keyhash.h"
#include "ks_memory.h"
#include "mem.h"
#include "object_defrag.h"

#define BUCKETS_MIN 4
#define BUCKETS_MIN_LOG2 2
#define POINTER_BITS 48
#define POINTER_MASK (((uint64_t)1 << POINTER_BITS) - 1)
#define MERGES_PER_DELETE 2
#define LENGTH_MAX_BYTES 5
#define PREFETCH_BUCKETS_MIN 16384 /* the elements of a smaller table are likely to be cached */
#define PREFETCH_AHEAD 8

/* 16 bits of the target's hash, 48 bits of pointer; 0: the end of a chain. */
typedef uint64_t chain_link;

struct element {
    chain_link next;
    uint8_t bytes[]; /* key length, value length (if there are values), key, value */
};

/* Bucket b of n: with 2^level <= n < 2^(level + 1), hashes use level + 1 bits, or level bits where
 * that bucket does not exist yet. Segment 0 holds the first BUCKETS_MIN buckets, each later one as
 * many as all before it. */
struct dict {
    size_t count, mem_bytes;
    uint64_t bucket_count;
    chain_link **segments;
    uint32_t chain_max; /* no chain is longer: dict_random() */
    uint8_t segment_count;
    bool with_values;
    struct frozen_mark mark;
    uint64_t free_bucket; /* dict_free_some(): the next to empty */
};

static struct element *link_target(chain_link l)
{
    return (struct element *)(uintptr_t)(l & POINTER_MASK);
}

static uint64_t hash_tag(uint64_t hash)
{
    return hash & ~POINTER_MASK;
}

static chain_link link_make(const struct element *e, uint64_t hash)
{
    return (uint64_t)(uintptr_t)e | hash_tag(hash);
}

static unsigned length_size(uint64_t len)
{
    unsigned size = 1;
    for (; len > 127; len >>= 7)
        size++;
    return size;
}

static uint8_t *length_write(uint8_t *p, uint64_t len)
{
    for (; len > 127; len >>= 7)
        *p++ = (uint8_t)(len | 128);
    *p++ = (uint8_t)len;
    return p;
}

static const uint8_t *length_read(const uint8_t *p, size_t *len)
{
    unsigned shift = 0;
    *len = 0;
    for (; *p & 128; shift += 7)
        *len |= (size_t)(*p++ & 127) << shift;
    *len |= (size_t)*p++ << shift;
    return p;
}

static struct dict_item element_item(const struct dict *d, const struct element *e)
{
    struct dict_item item = {.value = slice_from(NULL, 0)};
    size_t key_len, value_len = 0;
    const uint8_t *p = length_read(e->bytes, &key_len);
    if (d->with_values)
        p = length_read(p, &value_len);
    item.key = slice_from(p, key_len);
    if (d->with_values)
        item.value = slice_from(p + key_len, value_len);
    return item;
}

static struct slice element_key(const struct dict *d, const struct element *e)
{
    return element_item(d, e).key;
}

static size_t element_size(bool with_values, size_t key_len, size_t value_len)
{
    size_t size = sizeof(struct element) + length_size(key_len) + key_len;
    return with_values ? size + length_size(value_len) + value_len : size;
}

static size_t element_mem(const struct dict *d, const struct element *e)
{
    struct dict_item item = element_item(d, e);
    return mem_class_bytes(element_size(d->with_values, item.key.len, item.value.len));
}

static struct element *element_new(const struct dict *d, struct slice key, struct slice value)
{
    if (key.len > DICT_SLICE_MAX || value.len > DICT_SLICE_MAX)
        return NULL; /* proto-max-bulk-len may be larger */
    struct element *e = malloc(element_size(d->with_values, key.len, value.len));
    if (!e)
        return NULL;
    CHECK_DEBUG(((uintptr_t)e & ~POINTER_MASK) == 0);
    uint8_t *p = length_write(e->bytes, key.len);
    if (d->with_values)
        p = length_write(p, value.len);
    if (key.len > 0)
        memcpy(p, key.data, key.len);
    if (d->with_values && value.len > 0)
        memcpy(p + key.len, value.data, value.len);
    return e;
}

static unsigned log2_floor(uint64_t n)
{
    return 63 - (unsigned)__builtin_clzll(n);
}

static size_t segment_size(unsigned segment)
{
    return segment == 0 ? BUCKETS_MIN : (size_t)BUCKETS_MIN << (segment - 1);
}

static chain_link *bucket_at(const struct dict *d, uint64_t bucket)
{
    if (bucket < BUCKETS_MIN)
        return &d->segments[0][bucket];
    unsigned level = log2_floor(bucket);
    return &d->segments[level - BUCKETS_MIN_LOG2 + 1][bucket - ((uint64_t)1 << level)];
}

static uint64_t bucket_of(const struct dict *d, uint64_t hash)
{
    uint64_t low = (uint64_t)1 << log2_floor(d->bucket_count);
    uint64_t bucket = hash & (2 * low - 1);
    return bucket < d->bucket_count ? bucket : bucket & (low - 1);
}

/* One more segment at the end; false: no memory. */
static bool segment_add(struct dict *d)
{
    size_t bytes = segment_size(d->segment_count) * sizeof(chain_link);
    chain_link *segment = malloc(bytes);
    if (!segment)
        return false;
    chain_link **segments = realloc(d->segments, (d->segment_count + 1u) * sizeof(*segments));
    if (!segments) {
        free(segment);
        return false;
    }
    d->mem_bytes -= d->segment_count ? mem_class_bytes(d->segment_count * sizeof(*segments)) : 0;
    d->segments = segments;
    d->segments[d->segment_count++] = segment;
    d->mem_bytes += mem_class_bytes(d->segment_count * sizeof(*segments)) + mem_class_bytes(bytes);
    return true;
}

/* The table of segment pointers keeps its size: it is a few words. */
static void segment_drop_last(struct dict *d)
{
    d->segment_count--;
    free(d->segments[d->segment_count]);
    d->mem_bytes -= mem_class_bytes(segment_size(d->segment_count) * sizeof(chain_link));
    d->mem_bytes -= mem_class_bytes((d->segment_count + 1u) * sizeof(*d->segments));
    d->mem_bytes += mem_class_bytes(d->segment_count * sizeof(*d->segments));
}

struct dict *dict_new(bool with_values)
{
    struct dict *d = calloc(1, sizeof(*d));
    if (!d)
        return NULL;
    d->with_values = with_values;
    d->mem_bytes = mem_class_bytes(sizeof(*d));
    if (!segment_add(d)) {
        free(d);
        return NULL;
    }
    d->bucket_count = BUCKETS_MIN;
    memset(d->segments[0], 0, BUCKETS_MIN * sizeof(chain_link));
    return d;
}

static void dict_dispose(struct dict *d)
{
    for (unsigned i = 0; i < d->segment_count; i++)
        free(d->segments[i]);
    free(d->segments);
    free(d);
}

bool dict_free_some(struct dict *d, uint32_t budget)
{
    enum { FREE_AHEAD = 8 };
    uint32_t done = 0;
    for (; d->free_bucket < d->bucket_count; d->free_bucket++) {
        chain_link *head = bucket_at(d, d->free_bucket);
        if (d->free_bucket + FREE_AHEAD < d->bucket_count)
            __builtin_prefetch(link_target(*bucket_at(d, d->free_bucket + FREE_AHEAD)));
        while (*head) {
            if (done >= budget)
                return false;
            struct element *e = link_target(*head);
            *head = e->next;
            ks_mem_free_one_of(e, d->count);
            done += d->count > KS_MEM_CACHED_BLOCKS ? 2 : 1;
        }
        /* Empty buckets cost a little, too. */
        if (d->free_bucket % 8 == 0)
            done++;
    }
    dict_dispose(d);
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
    return d->bucket_count;
}

size_t dict_count(const struct dict *d)
{
    return d->count;
}

size_t dict_mem_bytes(const struct dict *d)
{
    return d->mem_bytes;
}

/* The link that points at key's element, or NULL. */
static chain_link *find_link(const struct dict *d, struct slice key, uint64_t hash)
{
    chain_link *at = bucket_at(d, bucket_of(d, hash));
    while (*at) {
        struct element *e = link_target(*at);
        if ((*at & ~POINTER_MASK) == hash_tag(hash) && slice_equal(element_key(d, e), key))
            return at;
        at = &e->next;
    }
    return NULL;
}

bool dict_find(const struct dict *d, struct slice key, struct dict_item *item)
{
    chain_link *at = find_link(d, key, key_hash(key));
    if (!at)
        return false;
    if (item)
        *item = element_item(d, link_target(*at));
    return true;
}

/* Chains grow only by insertion and by merging. */
static void chain_measure(struct dict *d, chain_link head)
{
    uint32_t length = 0;
    for (; head; head = link_target(head)->next)
        length++;
    if (length > d->chain_max)
        d->chain_max = length;
}

/* One more bucket: takes its share from the one that it splits off. Without memory for a new
 * segment chains just stay longer. */
static void bucket_split(struct dict *d)
{
    uint64_t added = d->bucket_count;
    unsigned level = log2_floor(added);
    if (level - BUCKETS_MIN_LOG2 + 1 >= d->segment_count && !segment_add(d))
        return;
    chain_link *from = bucket_at(d, added - ((uint64_t)1 << level));
    chain_link *to = bucket_at(d, added);
    d->bucket_count++;
    *to = 0;
    while (*from) {
        struct element *e = link_target(*from);
        if (bucket_of(d, key_hash(element_key(d, e))) == added) {
            *to = *from;
            *from = e->next;
            to = &e->next;
            *to = 0;
        } else {
            from = &e->next;
        }
    }
}

/* One bucket less: the last one's chain joins the bucket that it was split from. */
static void bucket_merge(struct dict *d)
{
    uint64_t last = d->bucket_count - 1;
    unsigned level = log2_floor(last);
    chain_link *first = bucket_at(d, last - ((uint64_t)1 << level));
    chain_link *end = first;
    while (*end)
        end = &link_target(*end)->next;
    *end = *bucket_at(d, last);
    d->bucket_count--;
    chain_measure(d, *first);
    if (last == (uint64_t)1 << level)
        segment_drop_last(d);
}

/* A value of the same length, or none at all, needs no new element. */
static bool value_overwrite(const struct dict *d, struct element *e, struct slice value)
{
    if (!d->with_values)
        return true;
    struct dict_item item = element_item(d, e);
    if (item.value.len != value.len)
        return false;
    if (value.len > 0)
        memcpy(e->bytes + (item.value.data - e->bytes), value.data, value.len);
    return true;
}

/* *stored: the element that has it now. */
static enum dict_result element_put(struct dict *d, struct slice key, struct slice value,
                                    const struct element **stored)
{
    uint64_t hash = key_hash(key);
    chain_link *at = find_link(d, key, hash);
    if (at && value_overwrite(d, link_target(*at), value)) {
        *stored = link_target(*at);
        return DICT_UPDATED;
    }
    struct element *e = element_new(d, key, value);
    *stored = e;
    if (!e)
        return DICT_NO_MEMORY;
    d->mem_bytes += element_mem(d, e);
    if (at) {
        struct element *old = link_target(*at);
        d->mem_bytes -= element_mem(d, old);
        e->next = old->next;
        *at = link_make(e, hash);
        free(old);
        return DICT_UPDATED;
    }
    if (d->count >= d->bucket_count)
        bucket_split(d);
    at = bucket_at(d, bucket_of(d, hash));
    e->next = *at;
    *at = link_make(e, hash);
    d->count++;
    chain_measure(d, *at);
    return DICT_ADDED;
}

enum dict_result dict_put(struct dict *d, struct slice key, struct slice value)
{
    const struct element *stored;
    return element_put(d, key, value, &stored);
}

enum dict_result dict_put_item(struct dict *d, struct slice key, struct slice value,
                               struct dict_item *item)
{
    const struct element *stored;
    enum dict_result result = element_put(d, key, value, &stored);
    if (result != DICT_NO_MEMORY)
        *item = element_item(d, stored);
    return result;
}

bool dict_delete(struct dict *d, struct slice key)
{
    chain_link *at = find_link(d, key, key_hash(key));
    if (!at)
        return false;
    struct element *e = link_target(*at);
    *at = e->next;
    d->mem_bytes -= element_mem(d, e);
    d->count--;
    free(e);
    for (unsigned i = 0; i < MERGES_PER_DELETE; i++) {
        if (d->bucket_count > BUCKETS_MIN && d->count < d->bucket_count / 2)
            bucket_merge(d);
    }
    return true;
}

/* Buckets looked at together, so that their cache misses overlap. */
#define PROBES 8

/* The element at a depth of a chain, or NULL. */
static const struct element *chain_at(chain_link head, uint64_t depth)
{
    for (; head && depth > 0; depth--)
        head = link_target(head)->next;
    return link_target(head);
}

struct dict_item dict_random(const struct dict *d, struct rng *rng)
{
    CHECK(d->count > 0);
    CHECK(d->chain_max > 0);
    /* A bucket and a depth at random, until there is an element: each has the same chance, where
     * picking a bucket and then one of its elements would favour those in short chains. */
    for (;;) {
        const chain_link *heads[PROBES];
        for (unsigned i = 0; i < PROBES; i++) {
            heads[i] = bucket_at(d, rng_below(rng, d->bucket_count));
            __builtin_prefetch(heads[i]);
        }
        for (unsigned i = 0; i < PROBES; i++) {
            const struct element *e = chain_at(*heads[i], rng_below(rng, d->chain_max));
            if (e)
                return element_item(d, e);
        }
    }
}

static uint64_t reverse_bits(uint64_t v)
{
    v = (v >> 1 & 0x5555555555555555u) | (v & 0x5555555555555555u) << 1;
    v = (v >> 2 & 0x3333333333333333u) | (v & 0x3333333333333333u) << 2;
    v = (v >> 4 & 0x0F0F0F0F0F0F0F0Fu) | (v & 0x0F0F0F0F0F0F0F0Fu) << 4;
    return __builtin_bswap64(v);
}

/* Returns the bits that all hashes in the bucket share. */
static uint64_t bucket_mask(const struct dict *d, uint64_t bucket)
{
    uint64_t low = (uint64_t)1 << log2_floor(d->bucket_count);
    /* Buckets that exist at the higher level, and those that were split already, use one bit more.
     */
    bool split = (bucket & (low - 1)) + low < d->bucket_count;
    return split ? 2 * low - 1 : low - 1;
}

/* The cursor counts in reversed bits. A bucket is the set of hashes that share its low bits, one
 * range of reversed cursors, and splitting or merging buckets splits or joins ranges; the next
 * cursor is the start of the range that follows, so nothing before it was missed. */
uint64_t dict_scan(const struct dict *d, uint64_t cursor,
                   void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    uint64_t bucket = bucket_of(d, cursor), mask = bucket_mask(d, bucket);
    for (chain_link l = *bucket_at(d, bucket); l; l = link_target(l)->next) {
        struct dict_item item = element_item(d, link_target(l));
        each(arg, &item);
    }
    return reverse_bits(reverse_bits(cursor | ~mask) + 1);
}

bool dict_scan_has_passed(uint64_t cursor, struct slice key)
{
    return reverse_bits(key_hash(key)) < reverse_bits(cursor);
}

/* Fetches a bucket that a scan reaches later, the first element of a nearer one and the second
 * element of the nearest. It must be inlined, like buckets_prefetch(). */
__attribute__((always_inline)) static inline void scan_prefetch(const struct dict *d,
                                                                uint64_t cursor)
{
    if (d->bucket_count < PREFETCH_BUCKETS_MIN)
        return;
    uint64_t at = reverse_bits(cursor);
    uint64_t distance = (uint64_t)PREFETCH_AHEAD << (63 - log2_floor(d->bucket_count));
    __builtin_prefetch(bucket_at(d, bucket_of(d, reverse_bits(at + 3 * distance))));
    __builtin_prefetch(link_target(*bucket_at(d, bucket_of(d, reverse_bits(at + 2 * distance)))));
    const struct element *first =
        link_target(*bucket_at(d, bucket_of(d, reverse_bits(at + distance))));
    if (first)
        __builtin_prefetch(link_target(first->next));
}

uint64_t dict_scan_once(const struct dict *d, uint64_t cursor,
                        void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    uint64_t bucket = bucket_of(d, cursor), mask = bucket_mask(d, bucket);
    bool merged = (cursor & ~mask) != 0; /* with a bucket that the scan has visited */
    scan_prefetch(d, cursor);
    for (chain_link l = *bucket_at(d, bucket); l; l = link_target(l)->next) {
        struct dict_item item = element_item(d, link_target(l));
        if (!merged || !dict_scan_has_passed(cursor, item.key))
            each(arg, &item);
    }
    return reverse_bits(reverse_bits(cursor | ~mask) + 1);
}

void dict_iter_init(struct dict_iter *it, const struct dict *d)
{
    *it = (struct dict_iter){.dict = d};
}

/* Overlaps the cache misses of an iteration: fetches the first element of a later bucket, and the
 * second element of a nearer one, whose first has arrived by now. gcc would remove the call of a
 * function that only prefetches, so it must be inlined. */
__attribute__((always_inline)) static inline void buckets_prefetch(const struct dict *d,
                                                                   uint64_t bucket)
{
    if (d->bucket_count < PREFETCH_BUCKETS_MIN || bucket + 2 * PREFETCH_AHEAD >= d->bucket_count)
        return;
    __builtin_prefetch(link_target(*bucket_at(d, bucket + 2 * PREFETCH_AHEAD)));
    const struct element *first = link_target(*bucket_at(d, bucket + PREFETCH_AHEAD));
    if (first)
        __builtin_prefetch(link_target(first->next));
}

bool dict_iter_next(struct dict_iter *it, struct dict_item *item)
{
    const struct element *e = it->element;
    e = e ? link_target(e->next) : NULL;
    while (!e && it->bucket < it->dict->bucket_count) {
        buckets_prefetch(it->dict, it->bucket);
        e = link_target(*bucket_at(it->dict, it->bucket++));
    }
    it->element = e;
    if (!e)
        return false;
    *item = element_item(it->dict, e);
    return true;
}

static void element_defrag(chain_link *at, struct mover *m)
{
    struct element *old = link_target(*at);
    struct element *e = mover_wants(m, old) ? mover_copy(m, old) : NULL;
    if (!e)
        return;
    *at = link_make(e, *at);
    mover_release(old);
}

/* c->at: the buckets below it are still to do. */
bool dict_defrag(struct dict **dict, struct mover_cursor *c, struct mover *m)
{
    if (!c->begun) {
        struct dict *d = *dict = mover_move(m, *dict);
        d->segments = mover_move(m, d->segments);
        for (unsigned i = 0; i < d->segment_count; i++)
            d->segments[i] = mover_move(m, d->segments[i]);
        c->begun = true;
        c->at = d->bucket_count;
    }
    struct dict *d = *dict;
    if (c->at > d->bucket_count)
        c->at = d->bucket_count;
    while (c->at > 0) {
        for (chain_link *at = bucket_at(d, --c->at); *at; at = &link_target(*at)->next)
            element_defrag(at, m);
        if (--m->budget <= 0)
            break;
    }
    return c->at == 0;
}

void dict_validate(const struct dict *d)
{
    size_t count = 0, mem = mem_class_bytes(sizeof(*d));
    mem += mem_class_bytes(d->segment_count * sizeof(*d->segments));
    for (unsigned i = 0; i < d->segment_count; i++)
        mem += mem_class_bytes(segment_size(i) * sizeof(chain_link));
    for (uint64_t b = 0; b < d->bucket_count; b++) {
        uint32_t length = 0;
        for (chain_link l = *bucket_at(d, b); l; l = link_target(l)->next) {
            const struct element *e = link_target(l);
            uint64_t hash = key_hash(element_key(d, e));
            CHECK(bucket_of(d, hash) == b);
            CHECK(hash_tag(hash) == (l & ~POINTER_MASK));
            mem += element_mem(d, e);
            length++;
        }
        CHECK(length <= d->chain_max);
        count += length;
    }
    CHECK(count == d->count);
    CHECK(mem == d->mem_bytes);
    CHECK(d->bucket_count >= BUCKETS_MIN);
    CHECK(d->segment_count >= 1);
}
