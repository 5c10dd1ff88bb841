#include "cut.h"
#include <stdlib.h>
#include "cut_set.h"
#include "embedded.h"
#include "hot.h"
#include "ks_internal.h"

#define SLOT_PASSED UINT64_MAX /* no bucket begins there */
#define PIECE_BYTES 8192       /* of strings: what comes after is for another piece */
#define BUCKETS_AHEAD 8        /* visited under one lock, their entries fetched before */
#define ENTRY_FETCH_BYTES 192  /* of each: what small values have */

struct cut_slot {
    uint64_t passed;       /* hashes below it are done with */
    uint64_t flushed;      /* the index that FLUSHALL took away; 0: the living one counts */
    struct cut_set *noted; /* of those above it: changed since, what was there is kept */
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

static void slot_end(struct ks *ks, const struct ks_cut *cut, struct cut_slot *s)
{
    if (s->flushed)
        retire_index(ks, s->flushed, cut->epoch);
    cut_set_free(s->noted);
    *s = (struct cut_slot){.passed = SLOT_PASSED};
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

static bool is_large(const struct ks *ks, const struct entry *e, int64_t bytes_max)
{
    enum obj_type type = entry_type(e);
    if (type == OBJ_STRING)
        return false;
    const void *object = entry_object(e);
    return (is_embedded(object) ? (int64_t)embedded_room(object) : entry_object_bytes(e)) >
           bytes_max;
}

/* Calls each() for the entries with the hash: one, since hashes are as good as unique, but the cut
 * must not lose another. True: each() did. */
static bool each_with_hash(uint64_t root, uint64_t hash,
                           bool (*each)(void *arg, const struct entry *e), void *arg)
{
    unsigned depth;
    if (root == 0)
        return false;
    uint64_t tag = hash_tag(hash);
    for (const struct bucket *b = index_locate(root, hash, &depth); b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (word >> WORD_TAG_SHIFT == tag && word_is_entry(word) &&
                key_hash(entry_key(word_entry(word))) == hash && each(arg, word_entry(word)))
                return true;
        }
    }
    return false;
}

struct keeping {
    struct ks *ks;
    struct ks_cut *cut;
    const struct entry *apart; /* left alone: it was worked through, or is handed over */
    int64_t bytes_max;
    uint16_t slot;
    const struct entry *large; /* found in the way */
};

static bool find_large(void *arg, const struct entry *e)
{
    struct keeping *k = arg;
    if (e == k->apart || !is_large(k->ks, e, k->bytes_max))
        return false;
    k->large = e;
    return true;
}

static bool keep_one(void *arg, const struct entry *e)
{
    struct keeping *k = arg;
    if (e != k->apart)
        k->cut->ops->keep(k->cut->arg, k->ks->p->index, k->slot, e);
    return false;
}

/* All that the cut has under the key. False: a large one is in the way, nothing was done. */
static bool keep(struct keeping *k, struct cut_slot *s, uint64_t root, uint64_t hash)
{
    if (each_with_hash(root, hash, find_large, k))
        return false;
    k->slot = (uint16_t)(s - k->cut->slots);
    each_with_hash(root, hash, keep_one, k);
    if (!cut_set_add(&s->noted, hash))
        fail(k->cut);
    return true;
}

/* [locked] NULL: nothing is to be kept of the key. */
static struct cut_slot *slot_of(struct ks *ks, struct ks_cut *cut, const struct key *key)
{
    CHECK_DEBUG(ks_holds(ks, key->slot));
    if (!cut || ks_cut_failed(cut) || !is_open(&cut->slots[key->slot], key->hash))
        return NULL;
    return &cut->slots[key->slot];
}

bool ks_cut_keep(struct ks *ks, const struct key *key)
{
    struct keeping k = {.ks = ks, .cut = cut_of(ks), .bytes_max = CUT_KEEP_BYTES_MAX};
    struct cut_slot *s = slot_of(ks, k.cut, key);
    return !s || keep(&k, s, slot_root(ks->shared, key->slot), key->hash);
}

const struct entry *ks_cut_large(struct ks *ks, const struct key *key)
{
    struct keeping k = {.ks = ks, .bytes_max = CUT_WALK_BYTES_MAX};
    if (slot_of(ks, cut_of(ks), key))
        each_with_hash(slot_root(ks->shared, key->slot), key->hash, find_large, &k);
    return k.large;
}

void ks_cut_note(struct ks *ks, struct ks_cut *cut, const struct key *key, const struct entry *done)
{
    struct cut_slot *s = &cut->slots[key->slot];
    struct keeping k = {.ks = ks, .cut = cut, .apart = done, .bytes_max = CUT_KEEP_BYTES_MAX};
    uint64_t root = s->flushed ? s->flushed : slot_root(ks->shared, key->slot);
    if (!ks_cut_failed(cut) && !keep(&k, s, root, key->hash))
        fail(cut);
}

bool cut_settled(struct ks *ks, const struct key *key)
{
    return !slot_of(ks, cut_of(ks), key);
}

hot_noinline bool cut_change(struct ks *ks, const struct key *key, struct entry *goes)
{
    struct keeping k = {.ks = ks, .cut = cut_of(ks), .bytes_max = CUT_KEEP_BYTES_MAX};
    struct cut_slot *s = slot_of(ks, k.cut, key);
    if (!s)
        return false;
    bool adopted = goes && is_large(ks, goes, CUT_KEEP_BYTES_MAX);
    k.apart = adopted ? goes : NULL;
    /* Whoever takes over a large object has had it kept. */
    if (!keep(&k, s, slot_root(ks->shared, key->slot), key->hash)) {
        fail(k.cut);
        return false;
    }
    if (!adopted)
        return false;
    int64_t bytes = (int64_t)entry_mem_bytes(goes) + entry_value_bytes(goes);
    ks_used_add(ks, -bytes);
    k.cut->ops->adopt(k.cut->arg, ks->p->index, key->slot, goes, (uint64_t)bytes);
    return true;
}

void ks_cut_release(struct ks *ks, struct entry *e)
{
    retire_item(ks, RETIRE_ENTRY_VALUE, (uint64_t)(uintptr_t)e, entry_alloc_bytes(e), 0);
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
    cut_set_free(cut->slots[slot].noted);
    cut->slots[slot] = (struct cut_slot){.passed = SLOT_PASSED};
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
        w->bytes += entry_big(e) ? 0 : entry_string_len(e);
    } else {
        w->cut->ops->keep(w->cut->arg, w->ks->p->index, (uint16_t)(w->slot - w->cut->slots), e);
    }
}

/* Calls one() for each entry of the chain that is due; large: for the first large one only. */
static const struct entry *chain_look(struct walk *w, const struct bucket *b, bool large)
{
    for (; b; b = bucket_next(b)) {
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            uint64_t word = bucket_word(b, i);
            if (!word_is_entry(word))
                continue;
            const struct entry *e = word_entry(word);
            if ((large && !is_large(w->ks, e, CUT_WALK_BYTES_MAX)) || !is_due(w, e))
                continue;
            if (large)
                return e;
            take(w, e);
        }
    }
    return NULL;
}

static enum cut_walked bucket_walk(struct walk *w, uint64_t root)
{
    unsigned depth;
    struct cut_slot *s = w->slot;
    const struct bucket *b = index_locate(root, s->passed, &depth);
    uint64_t step = depth ? UINT64_C(1) << (64 - depth) : 0;
    uint64_t first = s->passed & ~(step - 1);
    w->check = s->noted || first != s->passed;
    w->piece->large = chain_look(w, b, true);
    if (w->piece->large)
        return CUT_LARGE;
    chain_look(w, b, false);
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
    piece->flushed = s->flushed != 0;
    uint64_t root = s->flushed ? s->flushed : slot_root(ks->shared, slot);
    enum cut_walked walked = root && s->passed != SLOT_PASSED ? CUT_MORE : CUT_SLOT_DONE;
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
