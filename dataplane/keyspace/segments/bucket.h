/* One cache line of a slot's index: a version, seven entry words, the seventh a chain pointer when
 * the bucket is full (inside keyspace/ only).
 *
 * Entry word: tag 8 | window 8 | pointer 48, of which the low four bits are flags. The tag is the
 * low byte of the hash, never 0; the window holds the eight hash bits from which growing takes its
 * next ones, so that a split does not look into the entries (see segment.h).
 *
 * Memory ordering. One writer at a time (the slot's lock). A word is stored with release after what
 * it points to is complete, and loaded with acquire. An entry never moves inside a published
 * bucket; the one relocation (seventh word into a new chained bucket) is one store: a reader sees
 * the entry or the chain that holds it. version is stored relaxed before the release store of every
 * change that could hide a key, so a reader that saw a part of one and then reads version again
 * finds it different.
 */
#pragma once
#include <stdatomic.h>
#include "check.h"
#include "entry_layout.h"
#include "hot.h"
#include "word_match.h"

#define BUCKET_WORDS 7
#define BUCKET_LAST (BUCKET_WORDS - 1)

struct bucket {
    _Atomic(uint32_t) version; /* w: lock holder; of the head of a chain */
    uint32_t deadline;         /* deadlines.h; lock holder; of the head of a chain */
    _Atomic(uint64_t) words[BUCKET_WORDS];
};
_Static_assert(sizeof(struct bucket) == CACHE_LINE, "a bucket is one cache line");

/* Entries are aligned to 8 bytes only: that is what the smallest allocation class gives. */
#define WORD_POINTER UINT64_C(0x0000fffffffffff8)
#define WORD_CHAIN UINT64_C(1)    /* points to a bucket */
#define WORD_VOLATILE UINT64_C(2) /* the entry has an expiry */
#define WORD_TAG_SHIFT 56
#define WORD_WINDOW_SHIFT 48

static inline uint64_t hash_tag(uint64_t hash)
{
    uint64_t tag = hash & 255;
    return tag ? tag : 1;
}

/* The window of an entry in a bucket at depth: hash bits, counted from the top, 8w … 8w+7. */
static inline uint64_t hash_window(uint64_t hash, unsigned depth)
{
    return hash << (depth & ~7u) >> 56;
}

/* Both, as an entry word begins. Few keys of one bucket have the same. */
#define WORD_MARK_SHIFT WORD_WINDOW_SHIFT
static inline uint64_t hash_mark(uint64_t hash, unsigned depth)
{
    return hash_tag(hash) << 8 | hash_window(hash, depth);
}

static inline uint64_t word_make(const struct entry *e, uint64_t hash, unsigned depth)
{
    return hash_mark(hash, depth) << WORD_MARK_SHIFT | (uint64_t)(uintptr_t)e |
           (entry_has_expiry(e) ? WORD_VOLATILE : 0);
}

/* Another entry of the same key, neither with an expiry. */
static inline uint64_t word_with_entry(uint64_t word, const struct entry *e)
{
    return (word & ~WORD_POINTER) | (uint64_t)(uintptr_t)e;
}

static inline struct entry *word_entry(uint64_t word)
{
    return (struct entry *)(uintptr_t)(word & WORD_POINTER); // NOLINT(performance-no-int-to-ptr)
}

static inline bool word_is_chain(uint64_t word)
{
    return word & WORD_CHAIN;
}

static inline bool word_is_entry(uint64_t word)
{
    return word != 0 && !(word & WORD_CHAIN);
}

static inline struct bucket *word_chain(uint64_t word)
{
    return (struct bucket *)(uintptr_t)(word & WORD_POINTER); // NOLINT(performance-no-int-to-ptr)
}

static inline uint64_t bucket_word(const struct bucket *b, unsigned i)
{
    return atomic_load_explicit(&b->words[i], memory_order_acquire);
}

static inline uint32_t bucket_version(const struct bucket *b)
{
    return atomic_load_explicit(&b->version, memory_order_acquire);
}

/* NULL at the end of the chain. */
static inline struct bucket *bucket_next(const struct bucket *b)
{
    uint64_t last = bucket_word(b, BUCKET_LAST);
    return word_is_chain(last) ? word_chain(last) : NULL;
}

/* Where an entry stands. */
struct place {
    struct bucket *head; /* of the chain; NULL: the slot is empty */
    struct bucket *at;
    unsigned index;
    unsigned depth; /* hash bits that lead to head */
};

/* Which words seem to have the mark, a bit for each. All are looked at in one go and in no order,
 * so this is a hint where to look, and none is no answer. */
static inline unsigned bucket_marked(const struct bucket *b, uint64_t mark)
{
    unsigned found = 0;
#if defined(WORD_MATCH) && !defined(SW_SANITIZE)
    _Static_assert(WORD_MARK_SHIFT == 48, "the mark is the top 16 bits");
    found = word_match_last_seven(b, mark); /* the first word is the version */
#else
    for (unsigned i = 0; i < BUCKET_WORDS; i++)
        found |= (unsigned)(bucket_word(b, i) >> WORD_MARK_SHIFT == mark) << i;
#endif
    return found;
}

/* As bucket_find(), but only for the word in which a prefetch has seen the key (key.seen_at). */
static hot_inline struct entry *bucket_confirm(struct place *place, unsigned seen_at, uint64_t hash,
                                               struct slice name)
{
    place->at = place->head;
    place->index = seen_at - 1;
    if (place->index >= BUCKET_WORDS)
        return NULL;
    uint64_t word = bucket_word(place->head, place->index);
    bool is_it = word >> WORD_TAG_SHIFT == hash_tag(hash) && entry_has_key(word_entry(word), name);
    return likely_true(is_it) ? word_entry(word) : NULL;
}

/* As bucket_find(), but for the first word that seems to have the mark: it mostly is the one. */
static inline struct entry *bucket_guess(struct place *place, uint64_t hash, struct slice name)
{
    uint64_t mark = hash_mark(hash, place->depth);
    unsigned found = bucket_marked(place->head, mark);
    if (found == 0)
        return NULL;
    place->at = place->head;
    place->index = (unsigned)__builtin_ctz(found);
    uint64_t word = bucket_word(place->head, place->index);
    bool is_it = word >> WORD_MARK_SHIFT == mark && entry_has_key(word_entry(word), name);
    return likely_true(is_it) ? word_entry(word) : NULL;
}

/* Any reader; place->head and depth are given. NULL: not in this chain. */
static inline struct entry *bucket_find(struct place *place, uint64_t hash, struct slice name)
{
    uint64_t tag = hash_tag(hash);
    struct entry *guessed = bucket_guess(place, hash, name);
    if (likely_true(guessed != NULL))
        return guessed;
    for (struct bucket *b = place->head;;) {
        uint64_t word = 0;
        for (unsigned i = 0; i < BUCKET_WORDS; i++) {
            word = bucket_word(b, i);
            if (word >> WORD_TAG_SHIFT != tag || !entry_has_key(word_entry(word), name))
                continue;
            place->at = b;
            place->index = i;
            return word_entry(word);
        }
        if (!word_is_chain(word))
            return NULL;
        b = word_chain(word);
    }
}

/* [locked] As bucket_find(). Nothing changes meanwhile, so the marks also prove a key's absence. */
static hot_inline struct entry *bucket_find_locked(struct place *place, uint64_t hash,
                                                   struct slice name)
{
    uint64_t mark = hash_mark(hash, place->depth);
    place->at = place->head;
    do {
        for (unsigned found = bucket_marked(place->at, mark); found; found &= found - 1) {
            place->index = (unsigned)__builtin_ctz(found);
            struct entry *e = word_entry(bucket_word(place->at, place->index));
            if (likely_true(entry_has_key(e, name)))
                return e;
        }
    } while ((place->at = bucket_next(place->at)));
    return NULL;
}

/* [locked] Returns a bit for each unused word. The only other word without a mark is a chain. */
static inline unsigned bucket_unused(const struct bucket *b)
{
    unsigned chain = (unsigned)word_is_chain(bucket_word(b, BUCKET_LAST)) << BUCKET_LAST;
    return bucket_marked(b, 0) & ~chain;
}

/* The lock's holder. */
static inline void bucket_store(struct bucket *head, struct bucket *at, unsigned i, uint64_t word)
{
    uint32_t version = atomic_load_explicit(&head->version, memory_order_relaxed);
    atomic_store_explicit(&head->version, version + 1, memory_order_relaxed);
    atomic_store_explicit(&at->words[i], word, memory_order_release);
}
