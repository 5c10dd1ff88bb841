#include "cut.h"
#include <stdlib.h>
#include "bigstr.h"
#include "cut_set.h"
#include "directory.h"
#include "embedded.h"
#include "hot.h"
#include "observers.h"
#include "prefetch.h"
#include "threshold.h"

#define SLOT_PASSED UINT64_MAX /* no bucket begins there */
#define PIECE_BYTES 8192       /* of strings: what comes after is for another piece */
#define BUCKETS_AHEAD \
    THRESHOLD(STEPS, 8, 1)    /* visited under one lock, their entries fetched before */
#define ENTRY_FETCH_BYTES 192 /* of each: what small values have */

struct cut_slot {
    uint64_t passed;       /* hashes below it are done with */
    uint64_t flushed;      /* the index that FLUSHALL took away; 0: the living one counts */
    struct cut_set *noted; /* of those above it: changed since, what was there is kept */
    /* Of noted, and possibly outdated. Relaxed; it is read without the lock. */
    _Atomic(uint64_t) noted_hint;
};

struct ks_cut {
    const struct ks_cut_ops *ops;
    void *arg;
    uint32_t epoch; /* of FLUSHALL, at the cut */
    _Atomic(bool) failed;
    struct cut_slot slots[]; /* of the keyspace */
};

struct ks_cut *ks_cut_new(const struct keyspace *k, const struct ks_cut_ops *ops, void *arg)
{
    struct ks_cut *cut = calloc(1, sizeof(*cut) + k->slots * sizeof(cut->slots[0]));
    if (!cut)
        return NULL;
    cut->ops = ops;
    cut->arg = arg;
    return cut;
}

void ks_cut_begin(struct keyspace *k, struct ks_cut *cut)
{
    CHECK(!cut_lives(k));
    cut->epoch = ks_epoch(k);
    atomic_store_explicit(&k->cut, cut, memory_order_release);
}

void ks_cut_end(struct keyspace *k, struct ks_cut *cut)
{
    struct ks_cut *expected = cut;
    atomic_compare_exchange_strong_explicit(&k->cut, &expected, NULL, memory_order_acq_rel,
                                            memory_order_relaxed);
}

bool ks_cut_failed(const struct ks_cut *cut)
{
    return atomic_load_explicit(&cut->failed, memory_order_relaxed);
}

static void fail(struct ks_cut *cut)
{
    atomic_store_explicit(&cut->failed, true, memory_order_relaxed);
}

static void slot_pass(struct cut_slot *s)
{
    cut_set_free(s->noted);
    s->noted = NULL;
    s->flushed = 0;
    s->passed = SLOT_PASSED;
    atomic_store_explicit(&s->noted_hint, 0, memory_order_relaxed);
}

static void slot_end(struct ks *ks, const struct ks_cut *cut, struct cut_slot *s)
{
    if (s->flushed)
        retire_index(ks, s->flushed, cut->epoch);
    slot_pass(s);
}

void ks_cut_free(struct ks *ks, struct ks_cut *cut)
{
    for (uint32_t slot = 0; slot < ks->shared->slots; slot++)
        slot_end(ks, cut, &cut->slots[slot]);
    free(cut);
}

/* ---- before changes ---- */

static struct ks_cut *cut_of(const struct ks *ks)
{
    return atomic_load_explicit(&ks->shared->cut, memory_order_acquire);
}

/* The cut may have something under the hash that nobody has dealt with. */
static bool is_open(const struct cut_slot *s, uint64_t hash)
{
    return hash >= s->passed && s->passed != SLOT_PASSED && !s->flushed &&
           !cut_set_has(s->noted, hash);
}

static bool is_large(const struct entry *e, int64_t bytes_max)
{
    enum obj_type type = entry_type(e);
    if (type == OBJ_STRING)
        return false;
    const void *object = entry_object(e);
    return (is_embedded(object) ? (int64_t)embedded_room(object) : entry_object_bytes(e)) >
           bytes_max;
}

/* bytes_max: above which an aggregate is large. */
static void keep(struct ks *ks, const struct ks_cut *cut, uint16_t slot, const struct entry *e,
                 int64_t bytes_max)
{
    if (is_large(e, bytes_max))
        cut->ops->keep_large(cut->arg, ks->p->index, slot, e);
    else
        cut->ops->keep(cut->arg, ks->p->index, slot, e);
}

/* [locked] NULL: nothing is to be kept of the key. */
static struct cut_slot *slot_of(struct ks *ks, struct ks_cut *cut, const struct key *key)
{
    CHECK_DEBUG(ks_holds(ks, key->slot));
    if (!cut || ks_cut_failed(cut) || !is_open(&cut->slots[key->slot], key->hash))
        return NULL;
    return &cut->slots[key->slot];
}

/* Keeps all entries with the key's hash: one, since hashes are as good as unique, but the cut must
 * not lose another. */
hot_noinline void ks_cut_keep(struct ks *ks, const struct key *key)
{
    struct ks_cut *cut = cut_of(ks);
    struct cut_slot *s = slot_of(ks, cut, key);
    if (!s)
        return;
    unsigned depth;
    uint64_t root = slot_root(ks->shared, key->slot), tag = hash_tag(key->hash);
    const struct bucket *b = root ? index_locate(root, key->hash, &depth) : NULL;
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (word >> WORD_TAG_SHIFT == tag && word_is_entry(word) &&
                key_hash(entry_key(word_entry(word))) == key->hash)
                keep(ks, cut, key->slot, word_entry(word), CUT_KEEP_BYTES_MAX);
        }
    }
    if (cut_set_add(&s->noted, key->hash))
        atomic_store_explicit(&s->noted_hint, cut_set_hint(s->noted), memory_order_relaxed);
    else
        fail(cut);
}

static const struct ks_lookup *lookup_at(const struct ks_lookup *first, uint32_t i, size_t stride)
{
    return (const void *)((const char *)first + i * stride);
}

void ks_cut_prefetch(const struct ks *ks, const struct ks_lookup *first, uint32_t count,
                     size_t stride)
{
    const struct ks_cut *cut = cut_of(ks);
    for (uint32_t i = 0; cut && i < count; i++) {
        const struct ks_lookup *lookup = lookup_at(first, i, stride);
        if (lookup->use == LOOKUP_WRITE)
            __builtin_prefetch(&cut->slots[lookup->key.slot].noted_hint, 1);
    }
    for (uint32_t i = 0; cut && i < count; i++) {
        const struct ks_lookup *lookup = lookup_at(first, i, stride);
        if (lookup->use != LOOKUP_WRITE)
            continue;
        uint64_t hint =
            atomic_load_explicit(&cut->slots[lookup->key.slot].noted_hint, memory_order_relaxed);
        if (hint == 0)
            continue;
        cut_set_prefetch(hint, lookup->key.hash);
        for (unsigned at = 64; lookup->seen && at <= ENTRY_FETCH_BYTES; at += 64)
            __builtin_prefetch((const char *)lookup->seen + at);
    }
}

bool cut_settled(struct ks *ks, const struct key *key)
{
    return !slot_of(ks, cut_of(ks), key);
}

/* What an earlier FLUSHALL has passed over was not there at the cut. */
bool cut_flush(struct ks *ks, uint16_t slot, uint64_t root)
{
    struct ks_cut *cut = cut_of(ks);
    uint32_t epoch = atomic_load_explicit(&ks->shared->reads[slot].epoch, memory_order_relaxed);
    if (!cut || epoch != cut->epoch || ks_cut_failed(cut) ||
        cut->slots[slot].passed == SLOT_PASSED || cut->slots[slot].flushed)
        return false;
    cut->slots[slot].flushed = root;
    return true;
}

void cut_replace(struct ks *ks, uint16_t slot)
{
    struct ks_cut *cut = cut_of(ks);
    if (!cut || cut->slots[slot].passed == SLOT_PASSED || cut->slots[slot].flushed)
        return;
    slot_pass(&cut->slots[slot]);
}

/* ---- walking ---- */

/* Entries that come next are on their way while the lock is taken. Lock-free: a hint. */
static void fetch_ahead(const struct cut_slot *s, uint64_t root)
{
    uint64_t prefix = s->passed;
    for (unsigned n = 0; root != 0 && n < BUCKETS_AHEAD; n++) {
        unsigned depth;
        const struct bucket *b = index_locate(root, prefix, &depth);
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            const char *e = (const char *)word_entry(bucket_word(b, i));
            for (unsigned at = 0; at < ENTRY_FETCH_BYTES; at += 64)
                __builtin_prefetch(e + at);
        }
        if (depth == 0)
            return;
        uint64_t step = UINT64_C(1) << (64 - depth);
        prefix = (prefix & ~(step - 1)) + step;
        if (prefix == 0)
            return;
    }
}

struct walk {
    struct ks *ks;
    struct ks_cut *cut;
    struct cut_slot *slot;
    struct cut_piece *piece;
    bool check;      /* some of the bucket were dealt with */
    bool aggregates; /* met */
    size_t bytes;    /* of strings */
};

static bool is_due(const struct walk *w, const struct entry *e)
{
    if (!w->check)
        return true;
    uint64_t hash = key_hash(entry_key(e));
    return hash >= w->slot->passed && !cut_set_has(w->slot->noted, hash);
}

static void take(struct walk *w, const struct entry *e)
{
    struct cut_piece *piece = w->piece;
    w->aggregates |= entry_type(e) != OBJ_STRING;
    if (entry_type(e) == OBJ_STRING && piece->string_count < CUT_STRINGS_MAX) {
        piece->strings[piece->string_count++] = e;
        if (likely_false(entry_big(e) != NULL))
            bigstr_seal(entry_big(e));
        else
            w->bytes += entry_string_len(e);
    } else {
        keep(w->ks, w->cut, (uint16_t)(w->slot - w->cut->slots), e, CUT_WALK_BYTES_MAX);
    }
}

static void chain_take(struct walk *w, const struct bucket *b)
{
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (word_is_entry(word) && is_due(w, word_entry(word)))
                take(w, word_entry(word));
        }
    }
}

static enum cut_walked bucket_walk(struct walk *w, uint64_t root)
{
    unsigned depth;
    struct cut_slot *s = w->slot;
    const struct bucket *b = index_locate(root, s->passed, &depth);
    uint64_t step = depth ? UINT64_C(1) << (64 - depth) : 0;
    uint64_t first = s->passed & ~(step - 1);
    w->check = s->noted || first != s->passed;
    chain_take(w, b);
    s->passed = first + step;
    return s->passed == 0 ? CUT_SLOT_DONE : CUT_MORE;
}

enum cut_walked ks_cut_walk(struct ks *ks, struct ks_cut *cut, uint16_t slot,
                            struct cut_piece *piece)
{
    struct cut_slot *s = &cut->slots[slot];
    struct walk w = {.ks = ks, .cut = cut, .slot = s, .piece = piece};
    piece->string_count = 0;
    fetch_ahead(s, slot_root_at(ks->shared, slot, ks_epoch(ks->shared)));
    ks_lock(ks, slot);
    /* Once the cut has ended or failed, a long command may change a value that was not kept. */
    bool lives = cut_of(ks) == cut && !ks_cut_failed(cut);
    uint64_t root = s->flushed ? s->flushed : slot_root(ks->shared, slot);
    enum cut_walked walked = lives && root && s->passed != SLOT_PASSED ? CUT_MORE : CUT_SLOT_DONE;
    for (unsigned n = 0;
         n < BUCKETS_AHEAD && walked == CUT_MORE && !w.aggregates && w.bytes < PIECE_BYTES &&
         piece->string_count + BUCKET_WORDS <= CUT_STRINGS_MAX;
         n++)
        walked = bucket_walk(&w, root);
    if (walked == CUT_SLOT_DONE)
        slot_end(ks, cut, s);
    ks_unlock(ks, slot);
    return walked;
}
