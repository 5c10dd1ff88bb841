#include "replace.h"
#include "config.h"
#include "hot.h"
#include "ks_internal.h"
#include "plain.h"

bool ks_replaces_begin(struct ks *ks, struct ks_replaces *r)
{
    const struct keyspace *k = ks->shared;
    uint64_t max = (uint64_t)config_get()->maxmemory_bytes;
    uint32_t tells = ks_tells(k);
    if (ks->crowded || cut_lives(k) || tells >= TELL_KEYS || policy_is_lfu() || retired_full(ks) ||
        (max > 0 && ks_used_bytes(k) > max))
        return false;
    r->notifies = tells & TELL_CHANGES;
    r->clock = clock_lru(ks_now(ks));
    r->may_grow = max == 0;
    return retire_refill(&ks->p->retire);
}

/* Somebody has to do with the slot, or with all of them: a claim, a client that hears of changes,
 * or FLUSHALL, which its index has not heard of. */
static inline bool is_shared(const struct keyspace *k, const struct slot_read *reads,
                             const struct slot_write *slot)
{
    uint32_t epoch = atomic_load_explicit(&reads->epoch, memory_order_relaxed);
    uint32_t claims = atomic_load_explicit(&slot->claims, memory_order_acquire) |
                      atomic_load_explicit(&k->claims_all, memory_order_acquire);
    return (claims | slot->several | slot->heard | (epoch ^ ks_epoch(k))) != 0;
}

/* A new entry, and the classes of its memory and of that of the one it replaces. */
struct swap {
    struct entry *entry;
    uint8_t to, from;
};

/* The room that it takes is not that of what it replaces. False: nobody has let it grow. */
static hot_noinline bool size_changes(struct ks *ks, const struct ks_replaces *r, struct swap swap)
{
    int64_t more = (int64_t)ks_mem_class_bytes(swap.to) - (int64_t)ks_mem_class_bytes(swap.from);
    if (more > 0 && !r->may_grow)
        return false;
    ks_used_add(ks, more);
    return true;
}

/* word stands there, and is a short string's of the same key. */
static inline bool replace_at(struct ks *ks, const struct ks_replaces *r, struct slot_write *slot,
                              _Atomic(uint64_t) *at, uint64_t word, struct swap swap)
{
    struct ks_private *p = ks->p;
    if (likely_false(swap.from != swap.to) && !size_changes(ks, r, swap))
        return false;
    if (likely_false(r->notifies))
        ks->on_change(ks->hook_arg);
    /* Odd while the change is under way, as in section_change(). The bucket's own version stays:
     * nobody can miss a key for this. */
    uint32_t before = atomic_load_explicit(&slot->version, memory_order_relaxed);
    atomic_store_explicit(&slot->version, before + 1, memory_order_relaxed);
    atomic_store_explicit(at, word_with_entry(word, swap.entry), memory_order_release);
    atomic_store_explicit(&slot->version, before + 2, memory_order_release);
    share_add(&p->share->changes, 1);
    struct entry *old = word_entry(word);
    if (likely_false(!recycle_put(&p->retire.recycle, old, swap.from)))
        retire_replaced_slowly(ks, old, entry_string_bytes(old));
    return true;
}

/* It is no longer where it was seen: the same burst may have replaced it, or its bucket is full. */
static hot_noinline bool replace_sought(struct ks *ks, const struct ks_replaces *r,
                                        const struct key *key, uint64_t root, struct swap swap)
{
    struct plain_place place;
    const struct entry *old = plain_seek(root, key, &place);
    if (!old || !entry_is_short_of(old, key->name))
        return false;
    swap.from = (uint8_t)ks_mem_class(entry_short_bytes(old));
    return replace_at(ks, r, &ks->shared->writes[key->slot], &place.at->words[place.index],
                      place.word, swap);
}

static inline bool replace_locked(struct ks *ks, const struct ks_replaces *r,
                                  const struct ks_lookup *look, struct slot_write *slot,
                                  struct swap swap)
{
    const struct keyspace *k = ks->shared;
    const struct slot_read *reads = &k->reads[look->key.slot];
    uint64_t root = atomic_load_explicit(&reads->root, memory_order_relaxed);
    unsigned depth;
    if (likely_false(root == 0 || is_shared(k, reads, slot)))
        return false;
    _Atomic(uint64_t) *at = &index_locate(root, look->key.hash, &depth)->words[look->at];
    uint64_t word = atomic_load_explicit(at, memory_order_relaxed);
    /* What was seen has not been freed since, so nothing else can stand there in its memory. */
    if (likely_false(word_entry(word) != look->seen))
        return replace_sought(ks, r, &look->key, root, swap);
    return replace_at(ks, r, slot, at, word, swap);
}

/* Apart from its caller, where GETs want the registers. */
hot_flatten hot_noinline bool ks_replace(struct ks *ks, const struct ks_replaces *r,
                                         const struct ks_lookup *look, struct slice value)
{
    struct slice name = look->key.name;
    const struct entry *seen = look->seen;
    /* A hint, which spares new keys the attempt. */
    if (likely_false(!seen || !entry_is_short(name, value)))
        return false;
    if (likely_false(!entry_is_short_of(seen, name)))
        return ks_replace_with_expiry(ks, r, look, value, EXPIRY_NONE);
    size_t size = entry_short_size(name, value);
    unsigned class = ks_mem_class(size);
    struct swap swap = {ks_mem_alloc_small(size, class), (uint8_t) class, (uint8_t) class};
    if (likely_false(!swap.entry))
        return false;
    if (likely_false(seen->rest[1] != value.len))
        swap.from = (uint8_t)ks_mem_class(entry_short_bytes(seen));
    entry_short_fill(swap.entry, name, value, string_encoding(value), r->clock);
    struct slot_write *slot = &ks->shared->writes[look->key.slot];
    bool replaced = false;
    if (likely_true(slot_try_lock(&slot->lock))) {
        replaced = replace_locked(ks, r, look, slot, swap);
        slot_unlock(&slot->lock);
    }
    if (likely_false(!replaced))
        entry_free(swap.entry);
    return replaced;
}

/* ---- with an expiry, before or after ---- */

static struct entry *entry_make_until(const struct ks_replaces *r, struct slice name,
                                      struct slice value, int64_t expiry_ms)
{
    enum obj_encoding enc = string_encoding(value);
    if (expiry_ms == EXPIRY_NONE)
        return entry_new_short(name, value, enc, r->clock);
    struct entry *e = ks_mem_alloc(entry_short_size(name, value) + sizeof(expiry_ms));
    uint32_t head = OBJ_STRING | (uint32_t)enc << HEAD_ENC_SHIFT | r->clock << HEAD_CLOCK_SHIFT;
    if (likely_true(e != NULL))
        entry_short_fill_until(e, name, value, head, expiry_ms);
    return e;
}

static bool replace_any_locked(struct ks *ks, const struct ks_replaces *r, const struct key *key,
                               struct entry *e)
{
    const struct keyspace *k = ks->shared;
    struct slot_write *slot = &k->writes[key->slot];
    uint64_t root = atomic_load_explicit(&k->reads[key->slot].root, memory_order_relaxed);
    struct place place;
    if (root == 0 || is_shared(k, &k->reads[key->slot], slot))
        return false;
    const struct entry *old = index_find(root, key->hash, key->name, &place);
    size_t from = old && head_is_inline(entry_head(old)) ? entry_alloc_bytes(old) : SIZE_MAX;
    if (from > KS_MEM_SMALL_MAX || entry_expired(old, ks_now(ks)))
        return false;
    /* From here on as for those without: a word knows whether its entry has an expiry. */
    struct swap swap = {e, (uint8_t)ks_mem_class(entry_alloc_bytes(e)),
                        (uint8_t)ks_mem_class(from)};
    _Atomic(uint64_t) *at = &place.at->words[place.index];
    uint64_t word = atomic_load_explicit(at, memory_order_relaxed) & ~WORD_VOLATILE;
    uint32_t was = entry_head(old), is = entry_head(e);
    if (!replace_at(ks, r, slot, at, word | (entry_has_expiry(e) ? WORD_VOLATILE : 0), swap))
        return false;
    slot_counted(ks, key->slot, was, is);
    return true;
}

hot_flatten hot_noinline bool ks_replace_with_expiry(struct ks *ks, const struct ks_replaces *r,
                                                     const struct ks_lookup *look,
                                                     struct slice value, int64_t expiry_ms)
{
    const struct key *key = &look->key;
    _Atomic(uint32_t) *lock = &ks->shared->writes[key->slot].lock;
    if (!look->seen || !entry_is_short(key->name, value) || !head_is_inline(entry_head(look->seen)))
        return false;
    struct entry *e = entry_make_until(r, key->name, value, expiry_ms);
    bool replaced = false;
    if (likely_true(e && slot_try_lock(lock))) {
        replaced = replace_any_locked(ks, r, key, e);
        slot_unlock(lock);
    }
    if (likely_false(!replaced))
        entry_free(e);
    return replaced;
}
