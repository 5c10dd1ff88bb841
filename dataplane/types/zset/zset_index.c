#include "zset_index.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "ks_memory.h"
#include "mem.h"
#include "threshold.h"

#define DEPTH_MAX 30 /* a depth is the number of hash bits that a part implies */
/* The members of jemalloc's largest slab class, which defragmentation can still move. */
#define TABLE_MAX THRESHOLD(NODES, 1536u, 12u)

static const struct zset_slot gap;

/* Tables grow in step, and a slab stays resident until its last table has outgrown it. Where tables
 * are numerous, narrow branches keep them in the size classes that have few blocks in a slab. */
static unsigned branch_bits(unsigned depth)
{
    return depth < THRESHOLD(NODES, 8u, 4u) ? 4 : 2;
}

static unsigned branch_parts(unsigned depth)
{
    return 1u << branch_bits(depth);
}

static bool is_branch(const struct zset_part *p)
{
    return p->capacity == 0 && p->block;
}

static unsigned digit_of(uint32_t hash, unsigned depth)
{
    return hash << depth >> (32 - branch_bits(depth));
}

static struct zset_part *child_of(const struct zset_part *p, uint32_t hash, unsigned depth)
{
    return (struct zset_part *)p->block + digit_of(hash, depth);
}

static const struct zset_part *table_of(const struct zset_index *x, uint32_t hash, unsigned *depth)
{
    const struct zset_part *p = &x->root;
    for (*depth = 0; is_branch(p); *depth += branch_bits(*depth))
        p = child_of(p, hash, *depth);
    return p;
}

static struct zset_slot *home_of(const struct zset_part *p, uint32_t hash, unsigned depth)
{
    return (struct zset_slot *)p->block + ((uint64_t)(hash << depth) * p->capacity >> 32);
}

/* Returns the position that separates the lower hashes from the others. */
static inline struct zset_slot *table_seek(const struct zset_part *p, uint32_t hash, unsigned depth)
{
    struct zset_slot *s = home_of(p, hash, depth);
    while (s->leaf && s->hash < hash)
        s++;
    while (s != p->block && s[-1].hash >= hash && s[-1].leaf)
        s--;
    return s;
}

static struct zset_slot *table_find(const struct zset_part *p, struct zset_slot slot,
                                    unsigned depth)
{
    for (struct zset_slot *s = table_seek(p, slot.hash, depth);; s++) {
        CHECK(s->leaf && s->hash == slot.hash);
        if (s->leaf == slot.leaf)
            return s;
    }
}

/* ---- resizing ---- */

static size_t block_bytes(const struct zset_part *p, unsigned depth)
{
    if (is_branch(p))
        return branch_parts(depth) * sizeof(*p);
    return p->capacity ? (p->capacity + (size_t)1) * sizeof(gap) : 0;
}

/* Allocates a table that room members fill to at most 7/8. */
static bool table_new(struct zset_index *x, struct zset_part *p, size_t room)
{
    size_t bytes = mem_class_bytes((room + room / 7 + 2) * sizeof(gap));
    void *block = calloc(1, bytes);
    if (!block)
        return false;
    *p = (struct zset_part){block, 0, (uint32_t)(bytes / sizeof(gap) - 1)};
    x->mem_bytes += bytes;
    return true;
}

static bool part_free_some(struct zset_index *x, struct zset_part *p, unsigned depth,
                           int64_t *budget)
{
    for (unsigned i = 0; is_branch(p) && i < branch_parts(depth); i++) {
        struct zset_part *child = (struct zset_part *)p->block + i;
        if (child->block &&
            (*budget < 0 || !part_free_some(x, child, depth + branch_bits(depth), budget)))
            return false;
    }
    *budget -= 8;
    x->mem_bytes -= block_bytes(p, depth);
    /* The tables of a large index grow in step, so a cached block would not be used again. */
    if (p->block)
        ks_mem_free_one_of(p->block, x->root.count / 16);
    *p = (struct zset_part){0};
    return true;
}

static void part_free(struct zset_index *x, struct zset_part *p, unsigned depth)
{
    (void)part_free_some(x, p, depth, &(int64_t){INT64_MAX});
}

/* Fills a new table, whose count is already set, in ascending order. */
struct filler {
    struct zset_part table;
    unsigned depth;
    struct zset_slot *next, *latest; /* the range for the next slot that leaves room for the rest */
};

static struct filler filler_of(const struct zset_part *p, unsigned depth)
{
    struct zset_slot *slots = p->block;
    return (struct filler){*p, depth, slots, slots + (p->capacity - p->count)};
}

/* A gap has hash 0, so it is copied to the next free position, which avoids a branch. */
static void fill_slots(struct filler *filler, const struct zset_slot *slots, size_t count)
{
    struct filler f = *filler;
    for (size_t i = 0; i < count; i++) {
        struct zset_slot slot = slots[i], *to = home_of(&f.table, slot.hash, f.depth);
        to = to > f.latest ? f.latest : to;
        to = to < f.next ? f.next : to;
        *to = slot;
        f.next = to + (slot.leaf != 0);
        f.latest += slot.leaf != 0;
    }
    *filler = f;
}

static void fill_part(struct filler *f, const struct zset_part *from, unsigned depth)
{
    for (unsigned i = 0; is_branch(from) && i < branch_parts(depth); i++)
        fill_part(f, (const struct zset_part *)from->block + i, depth + branch_bits(depth));
    fill_slots(f, from->block, from->capacity);
}

/* Replaces a table or a branch with one table. Returns false when out of memory. */
static bool part_rebuild(struct zset_index *x, struct zset_part *p, unsigned depth, size_t room)
{
    struct zset_part table = {0};
    if (room > 0) {
        if (!table_new(x, &table, room))
            return false;
        table.count = p->count;
        struct filler f = filler_of(&table, depth);
        fill_part(&f, p, depth);
    }
    part_free(x, p, depth);
    *p = table;
    return true;
}

/* Replaces a table with a branch. Returns false when out of memory. */
static bool table_burst(struct zset_index *x, struct zset_part *p, unsigned depth)
{
    struct zset_part *parts = calloc(branch_parts(depth), sizeof(*parts));
    struct zset_part branch = {parts, p->count, 0};
    if (!parts)
        return false;
    x->mem_bytes += block_bytes(&branch, depth);
    const struct zset_slot *s = p->block, *end = s + p->capacity;
    for (unsigned i = 0; i < branch_parts(depth); i++) {
        const struct zset_slot *first = s;
        uint32_t count = 0;
        for (; s < end && digit_of(s->hash, depth) <= i; s++)
            count += s->leaf != 0;
        if (count == 0)
            continue;
        if (!table_new(x, &parts[i], count)) {
            part_free(x, &branch, depth);
            return false;
        }
        parts[i].count = count;
        struct filler f = filler_of(&parts[i], depth + branch_bits(depth));
        fill_slots(&f, first, (size_t)(s - first));
    }
    part_free(x, p, depth);
    *p = branch;
    return true;
}

void zset_index_expect(struct zset_index *x, uint64_t count)
{
    if (x->root.count == 0)
        (void)part_rebuild(x, &x->root, 0, count < TABLE_MAX ? count : TABLE_MAX);
}

bool zset_index_reserve(struct zset_index *x, uint32_t hash)
{
    struct zset_part *p = &x->root;
    for (unsigned depth = 0;; p = child_of(p, hash, depth), depth += branch_bits(depth)) {
        if (is_branch(p))
            continue;
        if (p->count < TABLE_MAX || depth == DEPTH_MAX)
            return p->count < p->capacity - p->capacity / 8 ||
                   part_rebuild(x, p, depth, p->count + (size_t)4);
        if (!table_burst(x, p, depth))
            return false;
    }
}

/* ---- single slots ---- */

void zset_index_add(struct zset_index *x, struct zset_slot slot)
{
    struct zset_part *p = &x->root;
    unsigned depth = 0;
    for (; is_branch(p); p = child_of(p, slot.hash, depth), depth += branch_bits(depth))
        p->count++;
    CHECK(p->count < p->capacity);
    p->count++;
    struct zset_slot *s = table_seek(p, slot.hash, depth);
    for (; slot.leaf; s++) {
        struct zset_slot displaced = *s;
        *s = slot;
        slot = displaced;
    }
    /* If the run has reached the final gap, all of it moves down. */
    struct zset_slot *end = (struct zset_slot *)p->block + p->capacity;
    if (s <= end)
        return;
    for (s = end; s->leaf;)
        s--;
    memmove(s, s + 1, (size_t)(end - s) * sizeof(*s));
    *end = gap;
}

void zset_index_remove(struct zset_index *x, struct zset_slot slot)
{
    struct zset_part *p = &x->root;
    unsigned depth = 0;
    for (; is_branch(p); p = child_of(p, slot.hash, depth), depth += branch_bits(depth)) {
        if (p->count <= TABLE_MAX / 2 && part_rebuild(x, p, depth, p->count))
            break;
        p->count--;
    }
    const struct zset_part table = *p;
    struct zset_slot *s = table_find(&table, slot, depth);
    for (; s[1].leaf && home_of(&table, s[1].hash, depth) <= s; s++)
        *s = s[1];
    for (; s != table.block && home_of(&table, s[-1].hash, depth) >= s; s--)
        *s = s[-1];
    *s = gap;
    if (--p->count == 0 || p->count + 4 < p->capacity / 2)
        (void)part_rebuild(x, p, depth, p->count + p->count / 16);
}

void zset_index_move(struct zset_index *x, struct zset_slot slot, uint32_t leaf)
{
    unsigned depth;
    const struct zset_part *p = table_of(x, slot.hash, &depth);
    table_find(p, slot, depth)->leaf = leaf;
}

void zset_index_prefetch(const struct zset_index *x, uint32_t hash)
{
    unsigned depth;
    const struct zset_part *p = table_of(x, hash, &depth);
    if (p->block)
        zset_prefetch(home_of(p, hash, depth), 128);
}

const struct zset_slot *zset_index_find(const struct zset_index *x, uint32_t hash)
{
    unsigned depth;
    const struct zset_part *p = table_of(x, hash, &depth);
    if (!p->block)
        return &gap;
    zset_prefetch(home_of(p, hash, depth), 128);
    return table_seek(p, hash, depth);
}

/* ---- walks ---- */

static uint32_t next_table_hash(uint32_t hash, unsigned depth)
{
    return (hash | UINT32_MAX >> depth) + 1;
}

struct zset_slots zset_index_from(const struct zset_index *x, uint32_t hash)
{
    unsigned depth;
    const struct zset_part *p = table_of(x, hash, &depth);
    struct zset_slots slots = {&gap, &gap, next_table_hash(hash, depth)};
    if (p->block) {
        slots.at = table_seek(p, hash, depth);
        slots.end = (const struct zset_slot *)p->block + p->capacity;
    }
    return slots;
}

bool zset_index_free_some(struct zset_index *x, int64_t budget)
{
    return part_free_some(x, &x->root, 0, &budget);
}

/* c->at: the next hash. A branch moves with its first table. */
bool zset_index_defrag(struct zset_index *x, struct mover_cursor *c, struct mover *m)
{
    uint32_t hash = (uint32_t)c->at;
    struct zset_part *p = &x->root;
    unsigned depth = 0;
    for (; is_branch(p); p = child_of(p, hash, depth), depth += branch_bits(depth))
        if (hash << depth == 0)
            p->block = mover_move(m, p->block);
    if (p->block)
        p->block = mover_move(m, p->block);
    c->at = next_table_hash(hash, depth);
    return c->at == 0;
}

/* Returns the part's memory. */
static size_t part_validate(const struct zset_index *x, const struct zset_part *p, unsigned depth)
{
    size_t bytes = block_bytes(p, depth), count = 0;
    for (unsigned i = 0; is_branch(p) && i < branch_parts(depth); i++) {
        const struct zset_part *child = (const struct zset_part *)p->block + i;
        bytes += part_validate(x, child, depth + branch_bits(depth));
        count += child->count;
    }
    const struct zset_slot *slots = p->block;
    for (uint32_t i = 0, last = 0; p->capacity && i <= p->capacity; i++) {
        CHECK(slots[i].leaf || slots[i].hash == 0);
        if (!slots[i].leaf)
            continue;
        CHECK(i < p->capacity && slots[i].hash >= last);
        last = slots[i].hash;
        for (const struct zset_slot *s = zset_index_find(x, last); s != &slots[i]; s++)
            // NOLINTNEXTLINE(*ArrayBound): the search finds a slot of this block
            CHECK(s->leaf && s->hash == last);
        count++;
    }
    CHECK(count == p->count && (count <= TABLE_MAX || is_branch(p) || depth == DEPTH_MAX));
    return bytes;
}

void zset_index_validate(const struct zset_index *x)
{
    CHECK(part_validate(x, &x->root, 0) == x->mem_bytes);
}
