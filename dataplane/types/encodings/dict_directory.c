/* Growth and shrinkage of a dict's directory (dict_private.h). */
#include <stdlib.h>
#include "dict_private.h"

#define SLOTS_MAX INT32_MAX /* a fork has FORK_CHILD_BITS for each child */
#define HASH_BITS 64
/* A joined bucket must have space left, or one element could fork and join it again and again. */
#define JOINED_ELEMENTS_MAX (BUCKET_ELEMENTS_MAX * 3 / 4)

/* ---- slots ---- */

static bool begins_segment(uint32_t slot)
{
    return slot % segment_slots(slot) == 0;
}

size_t dict_segment_bytes(const struct dict *d, uint32_t slot)
{
    size_t slots = segment_slots(slot), groups = d->with_values ? slots / GROUP_SLOTS : 0;
    size_t summaries = groups + groups / GROUP_FANOUT;
    return mem_class_bytes(slots * sizeof(uint64_t) + summaries * sizeof(struct dict_times));
}

static bool segment_add(struct dict *d)
{
    unsigned segment = segment_of(d->slots);
    if (segment == d->segments_capacity) {
        size_t bytes = mem_class_bytes((segment + 1) * sizeof(*d->segments));
        uint64_t **segments = realloc(d->segments, bytes);
        if (!segments)
            return false;
        d->segments = segments;
        d->segments_capacity = (uint8_t)(bytes / sizeof(*segments));
        d->mem_bytes += bytes - segment * sizeof(*segments);
    }
    if (!(d->segments[segment] = malloc(dict_segment_bytes(d, d->slots))))
        return false;
    d->mem_bytes += dict_segment_bytes(d, d->slots);
    return true;
}

bool dict_slot_add(struct dict *d)
{
    uint32_t slot = d->slots;
    if (slot == SLOTS_MAX)
        return false;
    if (begins_segment(slot) && !segment_add(d))
        return false;
    if (slot % GROUP_SLOTS == 0) {
        memset(slot_at(d, slot), 0, GROUP_SLOTS * sizeof(uint64_t));
        if (d->with_values)
            *group_at(d, slot / GROUP_SLOTS) = DICT_NO_TIMES;
        uint32_t parent = subtree_begun_by(slot);
        if (d->with_values && parent)
            *subtree_at(d, parent) = *group_at(d, parent);
    }
    d->slots++;
    return true;
}

void dict_slot_drop_last(struct dict *d)
{
    uint32_t slot = --d->slots;
    if (!begins_segment(slot))
        return;
    free(d->segments[segment_of(slot)]);
    d->mem_bytes -= dict_segment_bytes(d, slot);
}

struct slot_write {
    uint32_t slot;
    uint64_t word;
};

/* Redistributes elements. The old words may refer to freed blocks, so the times are read last. */
static void slots_write(struct dict *d, const struct slot_write *writes, unsigned count)
{
    uint64_t timed = 0;
    for (unsigned i = 0; i < count; i++) {
        timed |= writes[i].word & BUCKET_TIMED;
        dict_slot_set(d, writes[i].slot, writes[i].word);
    }
    for (unsigned i = 0; timed && i < count; i++)
        dict_times_refresh(d, writes[i].slot);
}

static uint64_t fork_with(uint64_t fork, unsigned side, uint32_t child)
{
    return fork ^ (uint64_t)(fork_child(fork, side) ^ child)
                      << (FORK_SHIFT + side * FORK_CHILD_BITS);
}

void dict_fork_link(struct dict *d, const struct dict_place *p, uint64_t hash, uint32_t child)
{
    uint64_t *fork = slot_at(d, p->parent);
    unsigned side = hash >> (p->bits - 1) & 1;
    *fork = fork_with(*fork, side, child);
}

/* Moves a fork's child to an unused slot. The hash of any element below it leads to its parent. */
static void child_move(struct dict *d, uint32_t from, uint32_t to)
{
    if (from == to)
        return;
    uint64_t word = *slot_at(d, from), below = word;
    while (below & SLOT_FORK) {
        unsigned occupied_side = fork_child(below, 0) == 0;
        below = *slot_at(d, fork_child(below, occupied_side));
    }
    uint64_t hash = bucket_hash(below, 0);
    struct dict_place p = place_until(d, hash, from);
    dict_fork_link(d, &p, hash, to);
    slots_write(d, (struct slot_write[]){{from, 0}, {to, word}}, 2);
}

/* Fills an unused slot with the last one. */
static void slot_release(struct dict *d, uint32_t slot)
{
    child_move(d, d->slots - 1, slot);
    dict_slot_drop_last(d);
}

/* ---- forks ---- */

static void fork_read(const struct dict *d, uint64_t fork, uint64_t halves[2])
{
    for (unsigned side = 0; side < 2; side++) {
        uint32_t child = fork_child(fork, side);
        halves[side] = child ? *slot_at(d, child) : 0;
    }
}

/* Applies the writes, which take over the elements of the fork's children, and releases the
 * children's slots. The array has space for two more. */
static void fork_dissolve(struct dict *d, uint64_t fork, struct slot_write *writes, unsigned count)
{
    unsigned all = count, higher = fork_child(fork, 1) > fork_child(fork, 0);
    writes[all++] = (struct slot_write){fork_child(fork, higher), 0};
    if (fork_child(fork, !higher))
        writes[all++] = (struct slot_write){fork_child(fork, !higher), 0};
    slots_write(d, writes, all);
    for (unsigned i = count; i < all; i++)
        slot_release(d, writes[i].slot);
}

/* Makes the slot a fork over two halves, which go to two unused slots. At most one is empty. */
static void fork_create(struct dict *d, uint32_t slot, const uint64_t halves[2], uint32_t first,
                        uint32_t second)
{
    uint64_t fork = SLOT_FORK;
    if (halves[0])
        fork = fork_with(fork, 0, first);
    if (halves[1])
        fork = fork_with(fork, 1, second);
    slots_write(d, (struct slot_write[]){{slot, fork}, {first, halves[0]}, {second, halves[1]}}, 3);
    if (!halves[0])
        slot_release(d, first);
    else if (!halves[1])
        slot_release(d, second);
}

bool dict_fork(struct dict *d, uint64_t hash)
{
    struct dict_place p = place_of(d, hash);
    uint32_t first = d->slots;
    dict_bucket halves[2];
    if (p.bits >= HASH_BITS)
        return false;
    bool has_slots = true;
    while (has_slots && d->slots < first + 2)
        has_slots = dict_slot_add(d);
    if (has_slots && bucket_split(p.word, p.bits, halves)) {
        fork_create(d, p.slot, halves, first, first + 1);
        return true;
    }
    while (d->slots > first)
        dict_slot_drop_last(d);
    return false;
}

static bool should_join(const uint64_t halves[2])
{
    bool has_fork = (halves[0] | halves[1]) & SLOT_FORK;
    if (has_fork)
        return false;
    bool one_is_empty = !halves[0] || !halves[1];
    return one_is_empty || bucket_count(halves[0]) + bucket_count(halves[1]) <= JOINED_ELEMENTS_MAX;
}

void dict_unfork(struct dict *d, uint64_t hash)
{
    for (struct dict_place p = place_of(d, hash); p.forked; p = place_of(d, hash)) {
        uint64_t fork = *slot_at(d, p.parent), halves[2];
        struct slot_write writes[3] = {{.slot = p.parent}};
        fork_read(d, fork, halves);
        if (!should_join(halves) || !bucket_join(halves, &writes[0].word)) {
            if (p.word == 0) {
                dict_fork_link(d, &p, hash, 0);
                slot_release(d, p.slot);
            }
            return;
        }
        fork_dissolve(d, fork, writes, 1);
    }
}

/* ---- roots ---- */

void dict_grow(struct dict *d)
{
    unsigned level = dict_log2(d->roots);
    uint32_t added = d->roots, from = added - (1u << level);
    if (!dict_slot_add(d))
        return;
    child_move(d, added, d->slots - 1);
    uint64_t word = *slot_at(d, from), halves[2];
    if (word & SLOT_FORK) {
        fork_read(d, word, halves);
    } else if (!bucket_split(word, level, halves)) {
        slot_release(d, added);
        return;
    }
    struct slot_write writes[4] = {{from, halves[0]}, {added, halves[1]}};
    d->roots++;
    if (word & SLOT_FORK)
        fork_dissolve(d, word, writes, 2);
    else
        slots_write(d, writes, 2);
    bucket_prefetch(bucket_in(*slot_at(d, from + 1))); /* the next one to split */
}

void dict_shrink(struct dict *d)
{
    uint32_t last = d->roots - 1, to = last - (1u << dict_log2(last));
    uint64_t halves[2] = {*slot_at(d, to), *slot_at(d, last)}, joined;
    if (!should_join(halves)) {
        if (!dict_slot_add(d))
            return;
        d->roots--;
        fork_create(d, to, halves, d->slots - 1, last);
    } else if (bucket_join(halves, &joined)) {
        d->roots--;
        slots_write(d, (struct slot_write[]){{to, joined}, {last, 0}}, 2);
        slot_release(d, last);
    }
}
