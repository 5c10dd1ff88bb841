#include "defrag.h"
#include "bigstr_defrag.h"
#include "claim.h"
#include "directory.h"
#include "embedded.h"
#include "section.h"
#include "turn.h"

#define STEP_BUDGET 48

/* Frees memory after a grace period. bytes count as retired until then. */
static void retire_moved(struct ks *ks, void *memory, size_t bytes, void (*destroy)(void *memory))
{
    uint64_t call;
    memcpy(&call, &destroy, sizeof(call));
    ks_used_add(ks, (int64_t)bytes); /* the copy */
    retire_item(ks, RETIRE_CALL, (uint64_t)(uintptr_t)memory, call, bytes);
}

static void retire_block(struct ks *ks, void *block)
{
    retire_moved(ks, block, mover_block_bytes(block), mover_release);
}

/* ---- the index ---- */

/* Returns a copy for the caller to publish, or NULL. Readers keep the old block until the lcore's
 * next quiescent state at least, so it can be retired before that. */
static void *index_block_copy(struct ks *ks, struct ks_defrag *d, void *block)
{
    void *copy = mover_wants(&d->mover, block) ? mover_copy(&d->mover, block) : NULL;
    if (copy) {
        section_disturb(ks, (uint16_t)d->slot);
        retire_block(ks, block);
    }
    return copy;
}

/* Moves the single segment or the directory. */
static void root_move(struct ks *ks, struct ks_defrag *d)
{
    uint16_t slot = (uint16_t)d->slot;
    uint64_t root = slot_root(ks->shared, slot);
    unsigned bits = root_directory_bits(root);
    void *old = bits ? (void *)root_directory(root) : (void *)segment_pointer(root);
    void *copy = index_block_copy(ks, d, old);
    if (copy)
        slot_root_set(ks->shared, slot,
                      bits ? root_of_directory(copy, bits)
                           : root_of_segment(copy, root_segment_bits(root)));
}

/* Moves a segment of a directory when the walk is at its first bucket. */
static void segment_move(struct ks *ks, struct ks_defrag *d)
{
    uint64_t root = slot_root(ks->shared, (uint16_t)d->slot);
    unsigned bits = root_directory_bits(root);
    if (bits == 0)
        return;
    uint64_t word = directory_word(root_directory(root), hash_prefix(d->prefix, bits));
    unsigned depth = directory_word_depth(word);
    if (d->prefix << depth != 0)
        return;
    struct bucket *copy = index_block_copy(ks, d, segment_pointer(word));
    if (copy)
        directory_fill(root_directory(root), bits, hash_prefix(d->prefix, depth),
                       directory_word_make(copy, depth));
}

static void chain_move(struct ks *ks, struct ks_defrag *d, struct bucket *head)
{
    for (struct bucket *b = head; bucket_next(b); b = bucket_next(b)) {
        struct bucket *copy = index_block_copy(ks, d, bucket_next(b));
        if (copy)
            bucket_store(head, b, BUCKET_LAST, (uint64_t)(uintptr_t)copy | WORD_CHAIN);
    }
}

/* ---- entries and values ---- */

static struct entry *place_entry(const struct place *place)
{
    return word_entry(bucket_word(place->at, place->index));
}

/* Fills copy from the entry at place and publishes it there. value, if not NULL, replaces the large
 * string or the object. A reader's concurrent update of the old head is lost, as with any write. */
static void entry_replace(struct ks *ks, struct ks_defrag *d, const struct place *place,
                          struct entry *copy, void *value)
{
    uint64_t word = bucket_word(place->at, place->index);
    const struct entry *old = word_entry(word);
    atomic_init(&copy->head, entry_head(old));
    memcpy(copy->rest, old->rest, entry_alloc_bytes(old) - sizeof(*old));
    if (value && entry_type(old) != OBJ_STRING)
        entry_object_set(copy, value);
    else if (value)
        memcpy(copy->rest + (entry_split(old).value - old->rest), &value, sizeof(value));
    section_disturb(ks, (uint16_t)d->slot);
    bucket_store(place->head, place->at, place->index, word_with_entry(word, copy));
}

static void entry_move(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    struct entry *old = place_entry(place);
    struct entry *copy = mover_wants(&d->mover, old) ? mover_alloc(&d->mover, old) : NULL;
    if (!copy)
        return;
    entry_replace(ks, d, place, copy, NULL);
    retire_block(ks, old);
}

static void big_release(void *big)
{
    struct ks_mem_shelf *shelves = ks_mem_uncached_begin();
    bigstr_put(big);
    ks_mem_uncached_end(shelves);
}

/* Returns true when the string is done. */
static bool big_move(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    struct entry *old = place_entry(place);
    struct bigstr *big = entry_big(old);
    struct bigstr *moved = bigstr_defrag(big, &d->value.at, &d->mover);
    struct entry *copy = moved ? mover_alloc(&d->mover, old) : NULL;
    if (copy) {
        entry_replace(ks, d, place, copy, moved);
        /* If the key is deleted meanwhile, releasing the old version frees all chunks. */
        if (bigstr_is_quick_to_free(big)) {
            size_t bytes = bigstr_mem_bytes(big);
            retire_moved(ks, big, bytes < BIGSTR_CHUNK ? bytes : BIGSTR_CHUNK, big_release);
            retire_block(ks, old);
        } else {
            ks_used_add(ks, BIGSTR_CHUNK);
            retire_item(ks, RETIRE_ENTRY_VALUE, (uint64_t)(uintptr_t)old, 0, BIGSTR_CHUNK);
        }
    } else if (moved) {
        bigstr_put(moved);
    } else if (!d->in_value) {
        entry_move(ks, d, place);
    }
    return d->value.at >= bigstr_len(big);
}

/* Moves the entry of an aggregate and the object's first block. */
static void object_move(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    struct entry *old = place_entry(place);
    void *object = entry_object(old);
    if (!mover_wants(&d->mover, object)) {
        entry_move(ks, d, place);
        return;
    }
    struct entry *copy = mover_alloc(&d->mover, old);
    if (!copy)
        return;
    void *moved = d->ops->relocate(entry_type(old), object, &d->mover);
    entry_replace(ks, d, place, copy, moved);
    retire_block(ks, old);
    if (moved)
        retire_block(ks, object);
}

/* Returns true when the key at place is done. */
static bool key_step(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    const struct entry *e = place_entry(place);
    if (head_is_inline(entry_head(e)) || entry_is_embedded(e)) {
        entry_move(ks, d, place);
        return true;
    }
    if (entry_type(e) == OBJ_STRING)
        return big_move(ks, d, place);
    if (!d->in_value)
        object_move(ks, d, place);
    e = place_entry(place);
    return d->ops->move_parts(entry_type(e), entry_object(e), &d->value, &d->mover);
}

static void key_end(struct ks_defrag *d)
{
    d->in_value = d->value_moved = false;
    d->value = (struct mover_cursor){0};
}

/* The same as key_step(), with the statistics. */
static bool key_visit(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    uint64_t hits = d->mover.hits;
    bool done = key_step(ks, d, place);
    d->in_value = true;
    d->value_moved |= d->mover.hits != hits;
    if (!done)
        return false;
    if (d->value_moved)
        metric_inc(defrag_key_hits);
    else
        metric_inc(defrag_key_misses);
    key_end(d);
    return true;
}

/* ---- the walk ---- */

/* Returns false if the key at place is claimed, so that the pass must wait for its turn. */
static bool key_is_free(struct ks *ks, struct ks_defrag *d, const struct place *place)
{
    if (!section_claimed(ks->shared, (uint16_t)d->slot))
        return true;
    struct key key = key_of_entry(place_entry(place), (uint16_t)d->slot);
    d->mover.budget -= 4;
    return ks_turn_allows(ks, TURN_DEFRAG, &key);
}

/* [locked] Returns false if the whole keyspace is claimed, so that not even the index may move. */
static bool index_is_free(struct ks *ks, uint16_t slot)
{
    const struct key none = {.slot = slot};
    return !ks_all_is_claimed(ks) || ks_turn_allows(ks, TURN_DEFRAG, &none);
}

/* Returns true when the chain is done. If the chain changes between two steps, a key may be visited
 * twice or left for the next pass. */
static bool chain_step(struct ks *ks, struct ks_defrag *d, struct bucket *head)
{
    uint32_t position = 0;
    for (struct bucket *b = head; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++)
            __builtin_prefetch(word_entry(bucket_word(b, i)));
        for (unsigned i = 0; i < BUCKET_WORDS; i++, position++) {
            if (position < d->word)
                continue;
            struct place place = {.head = head, .at = b, .index = i};
            if (!word_is_entry(bucket_word(b, i)))
                key_end(d);
            else if (!mover_has_budget(&d->mover) || !key_is_free(ks, d, &place) ||
                     !key_visit(ks, d, &place))
                return false;
            d->word = position + 1;
        }
    }
    return true;
}

/* [locked] Returns true when the slot is done. */
static bool slot_step(struct ks *ks, struct ks_defrag *d)
{
    uint16_t slot = (uint16_t)d->slot;
    if (slot_root(ks->shared, slot) == 0)
        return true;
    if (!d->in_chain) {
        if (d->prefix == 0)
            root_move(ks, d);
        segment_move(ks, d);
    }
    unsigned depth;
    struct bucket *head = index_locate(slot_root(ks->shared, slot), d->prefix, &depth);
    if (!d->in_chain)
        chain_move(ks, d, head);
    d->in_chain = true;
    if (!chain_step(ks, d, head))
        return false;
    if (depth == 0)
        return true;
    uint64_t step = UINT64_C(1) << (64 - depth);
    d->prefix = (d->prefix & ~(step - 1)) + step;
    d->in_chain = false;
    d->word = 0;
    key_end(d);
    return d->prefix == 0;
}

static void slot_begin(struct ks_defrag *d, uint32_t slot)
{
    d->slot = slot;
    d->prefix = 0;
    d->in_chain = false;
    d->word = 0;
    key_end(d);
}

/* Returns the lcore's first slot with keys from `slot` on, or k->slots. The lcores take the words
 * of the bitmap in turn. */
static uint32_t slot_next(const struct ks *ks, uint32_t slot)
{
    const struct keyspace *k = ks->shared;
    uint32_t lcores = atomic_load_explicit(&k->lcores, memory_order_relaxed);
    for (; slot < k->slots; slot = (slot | 63) + 1) {
        uint64_t left =
            atomic_load_explicit(&k->occupied[slot / 64], memory_order_relaxed) >> (slot % 64);
        if (left && slot / 64 % lcores == ks->p->index)
            return slot + (uint32_t)__builtin_ctzll(left);
    }
    return k->slots;
}

bool ks_defrag_step(struct ks *ks, struct ks_defrag *d)
{
    struct keyspace *k = ks->shared;
    uint32_t slot = slot_next(ks, d->slot);
    if (slot != d->slot)
        slot_begin(d, slot);
    if (slot == k->slots)
        return false;
    if (!section_try(ks, (uint16_t)slot))
        return true;
    d->mover = (struct mover){.forced = d->mover.forced, .budget = STEP_BUDGET};
    bool done = index_is_free(ks, (uint16_t)slot) && slot_step(ks, d);
    ks_unlock(ks, (uint16_t)slot);
    metric_add(defrag_hits, d->mover.hits);
    metric_add(defrag_misses, d->mover.misses);
    if (done)
        slot_begin(d, slot + 1);
    return true;
}
