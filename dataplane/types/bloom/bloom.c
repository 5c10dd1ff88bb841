#include "bloom.h"
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include "mem.h"
#include "murmur.h"
#include "reserve.h"
#include "undo_log.h"

/* Sizes depend on the last digit of these, so they are rounded as in RedisBloom. */
#define LN_2 0.693147180559945
#define LN_2_SQUARED 0.480453013918201

#define SEED_32 0x9747b28c
#define SEED_64 0xc6a4a7935bd1e995
/* Half of the bits of a full part are set, so this many reject 15 of 16 absent items. */
#define PROBE_BATCH 4

struct bloom *bloom_new(void)
{
    return calloc(1, sizeof(struct bloom));
}

struct bloom *bloom_copy(const struct bloom *from, const struct pace *pace)
{
    struct bloom *b = malloc(sizeof(*b));
    struct bloom_part *parts = b ? malloc(from->count * sizeof(*parts)) : NULL;
    if (!parts) {
        free(b);
        return NULL;
    }
    *b = *from;
    b->parts = parts;
    for (uint32_t i = 0; i < b->count; i++) {
        parts[i] = from->parts[i];
        parts[i].bits = page_tree_share(&from->parts[i].bits);
    }
    return b;
}

bool bloom_free_some(struct bloom *b, uint32_t budget)
{
    for (; b->count > 0; b->count--)
        if (!page_tree_free_some(&b->parts[b->count - 1].bits, &budget))
            return false;
    free(b->parts);
    free(b);
    return true;
}

size_t bloom_mem_bytes(const struct bloom *b)
{
    return mem_class_bytes(sizeof(*b)) + mem_class_bytes(b->count * sizeof(*b->parts)) +
           b->bits_mem_bytes;
}

/* ---- sizes ---- */

bool bloom_configure(struct bloom *b, uint64_t options, uint64_t expansion)
{
    const uint64_t known = BLOOM_EXACT_SIZE | BLOOM_HASH_64 | BLOOM_NONSCALING;
    b->options = (uint32_t)options;
    b->expansion = (uint32_t)expansion;
    return (options & ~known) == 0 && expansion <= UINT32_MAX;
}

static bool part_is_valid(const struct bloom_part *p)
{
    return p->capacity <= BLOOM_ITEMS_MAX && p->error > 0 && p->error < 1 && p->hashes > 0 &&
           p->hashes <= BLOOM_HASHES_MAX && (double)p->hashes == ceil(LN_2 * p->bits_per_item) &&
           p->bit_count % 8 == 0 && p->log2_bits < 64 &&
           p->bit_count >= UINT64_C(1) << p->log2_bits;
}

enum bloom_result bloom_append(struct bloom *b, const struct bloom_part *part)
{
    if (!part_is_valid(part) || b->count == BLOOM_PARTS_MAX)
        return BLOOM_INVALID;
    if (b->bits_mem_bytes + part->bit_count / 8 > BLOOM_BYTES_MAX)
        return BLOOM_TOO_LARGE;
    struct bloom_part *parts = realloc(b->parts, (b->count + 1) * sizeof(*parts));
    if (!parts)
        return BLOOM_NO_MEMORY;
    b->parts = parts;
    struct bloom_part *p = &parts[b->count++];
    *p = *part;
    p->bits = page_tree_of_zeros(p->bit_count / 8);
    b->bits_mem_bytes += page_tree_mem_bytes(&p->bits);
    return BLOOM_DONE;
}

static enum bloom_result append_sized(struct bloom *b, uint64_t capacity, double error)
{
    if (capacity == 0 || error <= 0)
        return BLOOM_INVALID;
    struct bloom_part p = {
        .capacity = capacity, .error = error, .bits_per_item = -log(error) / LN_2_SQUARED};
    double needed = (double)capacity * p.bits_per_item;
    if (needed > (double)(8 * BLOOM_BYTES_MAX))
        return BLOOM_TOO_LARGE;
    uint64_t bits = needed < 1 ? 1 : (uint64_t)needed;
    if (!(b->options & BLOOM_EXACT_SIZE)) {
        p.log2_bits = 64 - (unsigned)__builtin_clzll(bits);
        bits = UINT64_C(1) << p.log2_bits;
        p.capacity += (uint64_t)(floor((double)bits - needed) / p.bits_per_item);
    }
    p.bit_count = (bits + 63) / 64 * 64;
    p.hashes = (uint64_t)ceil(LN_2 * p.bits_per_item);
    return bloom_append(b, &p);
}

enum bloom_result bloom_start(struct bloom *b, uint64_t capacity, double error)
{
    return append_sized(b, capacity, b->options & BLOOM_NONSCALING ? error : error / 2);
}

/* ---- items ---- */

struct bloom_hash bloom_hash(const struct bloom *b, struct slice item, const struct pace *pace)
{
    if (b->options & BLOOM_HASH_64) {
        uint64_t first = murmur64(item, SEED_64, pace);
        return (struct bloom_hash){first, murmur64(item, first, pace)};
    }
    uint32_t first = murmur32(item, SEED_32, pace);
    return (struct bloom_hash){first, murmur32(item, first, pace)};
}

static uint64_t position(const struct bloom_part *p, struct bloom_hash hash, uint64_t i)
{
    uint64_t used = p->log2_bits ? UINT64_C(1) << p->log2_bits : p->bit_count;
    return (hash.first + i * hash.step) % used;
}

/* No branch depends on a single bit, so the cache misses of a batch overlap. */
static bool part_contains(const struct bloom_part *p, struct bloom_hash hash)
{
    unsigned all = 1;
    for (uint64_t i = 0; i < p->hashes && (i % PROBE_BATCH != 0 || all); i++) {
        uint64_t bit = position(p, hash, i);
        all &= (unsigned)page_tree_peek(&p->bits, bit / 8).data[0] >> bit % 8;
    }
    return all;
}

bool bloom_contains(const struct bloom *b, struct bloom_hash hash)
{
    for (uint32_t i = b->count; i-- > 0;)
        if (part_contains(&b->parts[i], hash))
            return true;
    return false;
}

/* The step's name is the item's hash, and its value has the old byte at each position. */
static void add_undo(void *object, const struct undo_step *step, const struct type_limits *limits)
{
    struct bloom *b = object;
    struct bloom_part *p = &b->parts[b->count - 1];
    struct bloom_hash hash;
    memcpy(&hash, step->name.data, sizeof(hash));
    for (uint64_t i = 0; i < p->hashes; i++) {
        uint8_t *byte;
        MUST(byte = page_tree_own(&p->bits, position(p, hash, i) / 8));
        *byte = step->value.data[i];
    }
    p->items--;
    b->items--;
}

static void add_log(struct undo_log *l, const struct bloom_part *p, struct bloom_hash hash)
{
    uint8_t old[BLOOM_HASHES_MAX];
    for (uint64_t i = 0; i < p->hashes; i++)
        old[i] = page_tree_peek(&p->bits, position(p, hash, i) / 8).data[0];
    undo_log_add(l, &(struct undo_step){.undo = add_undo,
                                        .name = slice_from(&hash, sizeof(hash)),
                                        .value = {old, p->hashes}});
}

static void last_part_drop(struct bloom *b)
{
    struct page_tree *bits = &b->parts[--b->count].bits;
    b->bits_mem_bytes -= page_tree_mem_bytes(bits);
    page_tree_free_some(bits, &(uint32_t){UINT32_MAX});
}

/* The step's number is the old count of parts. A failed addition has dropped its part already. */
static void growth_undo(void *object, const struct undo_step *step,
                        const struct type_limits *limits)
{
    struct bloom *b = object;
    if (b->count > step->number)
        last_part_drop(b);
}

static enum bloom_result add_to_last(struct bloom *b, struct bloom_hash hash)
{
    struct bloom_part *p = &b->parts[b->count - 1];
    const uint64_t hashes = p->hashes;
    uint8_t *bytes[BLOOM_HASHES_MAX], masks[BLOOM_HASHES_MAX];
    for (uint64_t i = 0; i < hashes; i++) {
        uint64_t bit = position(p, hash, i);
        bytes[i] = page_tree_own(&p->bits, bit / 8);
        if (!bytes[i])
            return BLOOM_NO_MEMORY;
        __builtin_prefetch(bytes[i], 1);
        masks[i] = (uint8_t)(1u << bit % 8);
    }
    if (undo_logs_any() && undo_log_of(b))
        add_log(undo_log_of(b), p, hash);
    for (uint64_t i = 0; i < hashes; i++)
        *bytes[i] |= masks[i];
    p->items++;
    b->items++;
    return BLOOM_DONE;
}

static enum bloom_result add_to_new(struct bloom *b, struct bloom_hash hash,
                                    const struct bloom_limit *limit)
{
    const struct bloom_part *last = &b->parts[b->count - 1];
    uint64_t capacity, before = b->bits_mem_bytes;
    if (ckd_mul(&capacity, last->capacity, b->expansion))
        return BLOOM_TOO_LARGE;
    if (undo_logs_any() && undo_log_of(b))
        undo_log_add(undo_log_of(b), &(struct undo_step){.undo = growth_undo, .number = b->count});
    enum bloom_result result = append_sized(b, capacity, last->error / 2);
    if (result != BLOOM_DONE)
        return result;
    bool fits = !limit || limit->allows(limit->arg, b->bits_mem_bytes - before, b->bits_mem_bytes);
    result = fits ? add_to_last(b, hash) : BLOOM_TOO_LARGE;
    if (result != BLOOM_DONE)
        last_part_drop(b);
    return result;
}

enum bloom_result bloom_add(struct bloom *b, struct bloom_hash hash,
                            const struct bloom_limit *limit)
{
    const struct bloom_part *last = &b->parts[b->count - 1];
    if (bloom_contains(b, hash))
        return BLOOM_PRESENT;
    if (last->items < last->capacity)
        return add_to_last(b, hash);
    return b->options & BLOOM_NONSCALING ? BLOOM_FULL : add_to_new(b, hash, limit);
}
