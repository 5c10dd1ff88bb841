#include "bigstr_tree.h"
#include "claim.h"
#include "cut.h"
#include "hot.h"
#include "in_place.h"
#include "ks_access.h"
#include "plain.h"
#include "shield.h"
#include "value_keeper.h"

thread_local bool (*ks_value_keeper)(struct entry *e);

/* Returns the last lookup of this locked section if it was for key and nothing has changed since.
 * Most writes come back to their key: they look at the old value, and then replace or change it. */
static inline const struct found *found_again(const struct ks_private *p, const struct key *key)
{
    const struct found *f = &p->found;
    bool same = f->entry && f->hash == key->hash && f->slot == key->slot &&
                f->changes == atomic_load_explicit(&p->share->changes, memory_order_relaxed) &&
                (f->name == key->name.data || entry_has_key(f->entry, key->name));
    return same ? f : NULL;
}

/* Keeps the last lookup valid across one section_change() that adds and removes no key, so that the
 * next command of a run (hot_slot.h) need not repeat it. An outdated lookup stays outdated. */
static inline void found_keep(struct ks_private *p)
{
    p->found.changes++;
}

static hot_flatten struct entry *section_find(struct ks *ks, const struct key *key,
                                              struct place *place)
{
    const struct found *f = found_again(ks->p, key);
    if (f) {
        *place = f->place;
        return f->entry;
    }
    return section_lookup(ks, key, place);
}

/* Objects are accounted by deltas whose sum may be wrong, even negative: exactly what was added is
 * taken away. shared: bytes of the value that live on in the entry's successor. */
static void entry_retire(struct ks *ks, struct entry *e, bool with_value, size_t shared)
{
    bool has_value = !head_is_inline(entry_head(e));
    size_t size = entry_alloc_bytes(e);
    size_t bytes = ks_mem_usable(size);
    int64_t value_bytes = entry_value_bytes(e);
    enum retire_kind kind = RETIRE_ENTRY;
    if (has_value && with_value) {
        kind = RETIRE_ENTRY_VALUE;
        int64_t kept = value_bytes > (int64_t)shared ? (int64_t)shared : value_bytes;
        ks_used_add(ks, -kept);
        if (shared > 0)
            ks->p->retire.due += PATH_FREE_COST;
        bytes += (size_t)(value_bytes - kept);
    } else {
        ks_used_add(ks, -value_bytes);
    }
    retire_item(ks, kind, (uint64_t)(uintptr_t)e, size, bytes);
}

void ks_kept_retire(struct ks *ks, struct entry *e, bool with_value)
{
    entry_retire(ks, e, with_value, 0);
}

/* Retires an inline string on the path that returns its memory soonest, for the write that its
 * eviction makes room for. */
static void entry_recycle(struct ks *ks, struct entry *e)
{
    size_t size = entry_string_bytes(e);
    ks_used_add(ks, -(int64_t)ks_mem_usable(size));
    retire_replaced(ks, &ks->p->retire, e, size);
}

/* [locked] Returns true if a claim or a shield keeps the key from expiry and eviction. */
static bool is_protected(struct ks *ks, const struct key *key, bool ignores_shield)
{
    return likely_false(!ks_claim_allows(ks, key, true)) ||
           (likely_false(atomic_load_explicit(&ks->shared->shields, memory_order_relaxed) > 0) &&
            !ignores_shield && ks_is_shielded(ks->shared, key));
}

hot_noinline hot_flatten bool entry_drop(struct ks *ks, const struct key *key, struct place *place,
                                         enum drop_reason reason)
{
    struct entry *e = word_entry(bucket_word(place->at, place->index));
    bool ignores_shield = reason == DROP_EVICTED_SHIELDED;
    if (likely_false(ignores_shield))
        reason = DROP_EVICTED;
    if (reason == DROP_EXPIRED || reason == DROP_EVICTED) {
        if (!(reason == DROP_EXPIRED && write_holds(ks)) && is_protected(ks, key, ignores_shield))
            return false;
        if (ks->on_delete)
            ks->on_delete(ks->hook_arg, key,
                          reason == DROP_EXPIRED ? KS_DELETE_EXPIRED : KS_DELETE_EVICTED);
        if (reason == DROP_EXPIRED)
            metric_inc(expired_keys);
        else
            metric_inc(evicted_keys);
    }
    if (likely_false(wait_any(ks->shared, key->slot)))
        wait_tell(ks, key, entry_type(e));
    if (reason == DROP_EXPIRED || reason == DROP_EVICTED) {
        section_mark(ks, key->slot, ks_tells(ks->shared));
        section_change_untold(ks, key->slot);
    } else {
        section_change(ks, key->slot);
    }
    if (cut_lives(ks->shared))
        ks_cut_keep(ks, key);
    slot_count_key(ks, key, -1);
    slot_counted(ks, key->slot, entry_head(e), 0);
    index_remove(ks, key->slot, key->hash, place);
    watch_touch(ks, key,
                reason == DROP_EXPIRED   ? WATCH_EXPIRED
                : reason == DROP_EVICTED ? WATCH_EVICTED
                                         : WATCH_CHANGED);
    if (reason == DROP_EVICTED && head_is_inline(entry_head(e)))
        entry_recycle(ks, e);
    else if (reason == DROP_DETACH || !ks_value_is_kept(e))
        entry_retire(ks, e, reason != DROP_DETACH, 0);
    return true;
}

static inline struct entry *find(struct ks *ks, const struct key *key, unsigned flags, bool seals)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *e = section_find(ks, key, &place);
    if (e && likely_false(ks_expired(ks, e))) {
        if (!ks_deletes_expired(ks) || !entry_drop(ks, key, &place, DROP_EXPIRED))
            expired_hide(ks, key);
        e = NULL;
    }
    if (seals && e && entry_is_open(e))
        bigstr_seal(entry_big(e));
    section_end(ks, key->slot, begun);
    lookup_count(ks, key, e, flags);
    return e;
}

hot_flatten struct entry *ks_find(struct ks *ks, const struct key *key, unsigned flags)
{
    return find(ks, key, flags, true);
}

struct entry *ks_find_open(struct ks *ks, const struct key *key, unsigned flags)
{
    return find(ks, key, flags, false);
}

bool ks_write_may_read(struct ks *ks, const struct key *key)
{
    bool begun = section_begin(ks, key->slot), writes = ks->writes;
    struct place place;
    struct entry *e = section_find(ks, key, &place);
    bool deletes = e && ks_expired(ks, e) && ks_is_own(ks);
    bool allowed = ks_claim_allows(ks, key, deletes);
    /* Now rather than in the handler: another reader may join a shared claim at any time. */
    ks->writes = true;
    if (allowed && deletes)
        entry_drop(ks, key, &place, DROP_EXPIRED);
    ks->writes = writes;
    section_end(ks, key->slot, begun);
    return allowed;
}

/* Of an aggregate. */
static void object_account(struct ks *ks, struct entry *e)
{
    enum obj_type type = entry_type(e);
    if (entry_object_bytes(e) == 0)
        entry_object_bytes_set(e, (int64_t)ks->shared->ops[type]->mem_bytes(entry_object(e)));
}

void entry_account(struct ks *ks, struct entry *e)
{
    int64_t value_bytes = 0;
    if (!head_is_inline(entry_head(e))) {
        if (entry_type(e) != OBJ_STRING)
            object_account(ks, e);
        value_bytes = entry_value_bytes(e);
    }
    ks_used_add(ks, (int64_t)entry_mem_bytes(e) + value_bytes);
}

static size_t value_shared_bytes(const struct entry *old, const struct entry *e)
{
    const struct bigstr *from = entry_big(old);
    const struct bigstr *to = entry_big(e);
    return from && to ? bigstr_shared_bytes(to, from) : 0;
}

/* SORT STORE puts a list where somebody waits for one, whatever stood there. */
static hot_noinline void wait_put(struct ks *ks, const struct key *key, const struct entry *old,
                                  const struct entry *e)
{
    if (old && entry_type(old) == entry_type(e))
        return;
    if (old)
        wait_tell(ks, key, entry_type(old));
    wait_tell(ks, key, entry_type(e));
}

/* Strings inside their entries, as most are: only their sizes count. */
static inline void plain_replace(struct ks *ks, const struct key *key, const struct place *place,
                                 struct entry *old, struct entry *e)
{
    size_t size = entry_string_bytes(old), bytes = ks_mem_usable(size);
    ks_used_add(ks, (int64_t)ks_mem_usable(entry_string_bytes(e)) - (int64_t)bytes);
    index_replace(place, key->hash, e);
    retire_replaced(ks, &ks->p->retire, old, size);
}

/* What takes the place of an expired key is new: that has gone first, and is told so. */
static bool expires_first(struct ks *ks, const struct key *key, struct entry *old,
                          struct place *place)
{
    return likely_false(ks_expired(ks, old)) && ks_deletes_expired(ks) &&
           entry_drop(ks, key, place, DROP_EXPIRED);
}

void entry_modified(struct ks *ks, struct entry *e)
{
    if (likely_false(eviction_is_lrm(config_get()->maxmemory_policy)))
        entry_clock_set(e, clock_lru(ks_now(ks)));
}

enum put_kind { PUT_NEW, PUT_SAME_VALUE, PUT_BACK };

static hot_noinline hot_flatten void put(struct ks *ks, const struct key *key, struct entry *e,
                                         enum put_kind kind)
{
    bool same_value = kind == PUT_SAME_VALUE;
    struct ks_private *p = ks->p;
    CHECK_DEBUG(slice_equal(entry_key(e), key->name));
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *old = section_find(ks, key, &place);
    if (kind == PUT_NEW && old && expires_first(ks, key, old, &place))
        old = NULL;
    CHECK_DELETED(kind != PUT_NEW || !old || !ks_expired(ks, old) || !ks_is_own(ks) ||
                  !(ks_tells(ks->shared) & TELL_CHANGES));
    section_change(ks, key->slot);
    if (cut_lives(ks->shared))
        ks_cut_keep(ks, key);
    entry_clock_store(ks, key, e, old, same_value);
    bool plain = old && head_is_inline(entry_head(old)) && head_is_inline(entry_head(e));
    if (likely_true(plain)) {
        stock_release(&p->stock);
        plain_replace(ks, key, &place, old, e);
    } else if (!old) {
        index_make_room(ks, key->slot, key->hash);
        stock_release(&p->stock);
        entry_account(ks, e);
        slot_count_key(ks, key, 1);
        index_insert(ks, key->slot, key->hash, e);
    } else {
        stock_release(&p->stock);
        if (same_value && entry_type(e) != OBJ_STRING && entry_type(old) == entry_type(e))
            entry_object_bytes_set(e, entry_object_bytes(old));
        entry_account(ks, e);
        index_replace(&place, key->hash, e);
    }
    entry_stored(ks, key, old, e);
    if (!old && ks->on_add)
        ks->on_add(ks->hook_arg, key);
    if (likely_false(wait_any(ks->shared, key->slot)))
        wait_put(ks, key, old, e);
    if (old && !plain && (same_value || !ks_value_is_kept(old)))
        entry_retire(ks, old, !same_value, value_shared_bytes(old, e));
    watch_touch(ks, key, WATCH_CHANGED);
    section_end(ks, key->slot, begun);
}

/* [locked] Returns the key's entry if it is a plain one, and otherwise NULL. The caller must then
 * replace that entry with its successor. */
static inline struct entry *plain_find(struct ks_private *p, uint64_t root, const struct key *key,
                                       struct entry *successor, struct plain_place *place)
{
    const struct found *f = found_again(p, key);
    struct slice value;
    if (f) {
        *place = (struct plain_place){f->place.head, f->place.at, f->place.index,
                                      bucket_word(f->place.at, f->place.index)};
        struct entry *old = f->entry;
        if (!entry_is_plain(old))
            return NULL;
        p->found.entry = successor;
        found_keep(p);
        return old;
    }
    struct entry *e = plain_seek(root, key, place);
    return e && entry_is_plain(e) && entry_plain_has_key(e, key->name, &value) ? e : NULL;
}

/* What most SETs do: a plain string takes the place of another one. All that put() does beyond this
 * is for other entries. False: nothing was done. */
static inline bool plain_put(struct ks *ks, const struct key *key, struct entry *e)
{
    struct ks_private *p = ks->p;
    struct plain_place place;
    uint64_t root = slot_root(p->k, key->slot);
    /* A section that holds all slots may have flushed them, which leaves root out of date. */
    bool held = likely_true(p->held == key->slot) || (!p->many_all && ks_holds(ks, key->slot));
    if (likely_false(!held || root == 0 || cut_lives(p->k) || !entry_is_plain(e)))
        return false;
    struct entry *old = plain_find(p, root, key, e, &place);
    if (likely_false(!old))
        return false;
    size_t size = entry_string_bytes(e);
    size_t old_size = entry_string_bytes(old);
    section_change(ks, key->slot);
    stock_release(&p->stock);
    entry_clock_store(ks, key, e, old, false);
    if (size != old_size)
        ks_used_add(ks, (int64_t)ks_mem_usable(size) - (int64_t)ks_mem_usable(old_size));
    bucket_store(place.head, place.at, place.index, word_with_entry(place.word, e));
    retire_replaced(ks, &p->retire, old, old_size);
    watch_touch(ks, key, WATCH_CHANGED);
    return true;
}

hot_flatten void ks_put(struct ks *ks, const struct key *key, struct entry *e)
{
    if (likely_false(!plain_put(ks, key, e)))
        put(ks, key, e, PUT_NEW);
}

void ks_put_back(struct ks *ks, const struct key *key, struct entry *e)
{
    put(ks, key, e, PUT_BACK);
}

void ks_put_same_value(struct ks *ks, const struct key *key, struct entry *e)
{
    put(ks, key, e, PUT_SAME_VALUE);
}

static bool drop_live_locked(struct ks *ks, const struct key *key, enum drop_reason reason)
{
    struct place place;
    struct entry *e = section_find(ks, key, &place);
    if (!e)
        return false;
    bool expired = ks_expired(ks, e);
    if (!expired)
        entry_drop(ks, key, &place, reason);
    else if (!ks_deletes_expired(ks) || !entry_drop(ks, key, &place, DROP_EXPIRED))
        expired_hide(ks, key);
    return !expired;
}

static bool drop_live(struct ks *ks, const struct key *key, enum drop_reason reason)
{
    bool begun = section_begin(ks, key->slot);
    bool dropped = drop_live_locked(ks, key, reason);
    section_end(ks, key->slot, begun);
    return dropped;
}

bool ks_delete(struct ks *ks, const struct key *key)
{
    return drop_live(ks, key, DROP_COMMAND);
}

bool ks_detach(struct ks *ks, const struct key *key)
{
    return drop_live(ks, key, DROP_DETACH);
}

static bool set_expiry_locked(struct ks *ks, const struct key *key, int64_t expiry_ms)
{
    struct place place;
    struct entry *old = section_find(ks, key, &place);
    CHECK(old);
    if (entry_expiry_ms(old) == expiry_ms) {
        section_change(ks, key->slot);
        entry_modified(ks, old);
        watch_touch(ks, key, WATCH_CHANGED); /* Redis counts this as a change too */
        return true;
    }
    struct entry *e = entry_with_expiry(ks, old, expiry_ms);
    if (!e)
        return false;
    ks_put_same_value(ks, key, e);
    entry_modified(ks, e);
    return true;
}

bool ks_set_expiry(struct ks *ks, const struct key *key, int64_t expiry_ms)
{
    bool begun = section_begin(ks, key->slot);
    bool set = set_expiry_locked(ks, key, expiry_ms);
    section_end(ks, key->slot, begun);
    return set;
}

static void encoding_change(struct ks *ks, uint16_t slot, struct entry *e, enum obj_encoding enc)
{
    uint32_t was = entry_head(e);
    entry_encoding_set(e, enc);
    slot_counted(ks, slot, was, entry_head(e));
}

void ks_changed(struct ks *ks, const struct key *key, enum obj_encoding enc, int64_t mem_delta)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    const struct found *f = found_again(ks->p, key);
    struct entry *e = f ? f->entry : section_find(ks, key, &place);
    CHECK(e);
    CHECK_DEBUG(!cut_lives(ks->shared) || cut_settled(ks, key));
    section_change(ks, key->slot);
    found_keep(ks->p);
    encoding_change(ks, key->slot, e, enc);
    entry_modified(ks, e);
    if (likely_false(encoding_has_times(enc)))
        due_note_parts(ks, key, e);
    entry_object_bytes_set(e, entry_object_bytes(e) + mem_delta);
    ks_used_add(ks, mem_delta);
    if (likely_false(s3fifo_is_on(ks->shared)))
        s3fifo_resized(ks, mem_delta);
    watch_touch(ks, key, WATCH_CHANGED);
    section_end(ks, key->slot, begun);
}

void ks_resized(struct ks *ks, const struct key *key, int64_t mem_delta)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *e = section_find(ks, key, &place);
    CHECK(e);
    CHECK_DEBUG(!cut_lives(ks->shared) || cut_settled(ks, key));
    section_change(ks, key->slot);
    if (likely_false(encoding_has_times(entry_encoding(e))))
        due_note_parts(ks, key, e);
    entry_object_bytes_set(e, entry_object_bytes(e) + mem_delta);
    ks_used_add(ks, mem_delta);
    section_end(ks, key->slot, begun);
}

void ks_converted(struct ks *ks, const struct key *key, enum obj_encoding enc, int64_t mem_delta)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *e = section_find(ks, key, &place);
    CHECK(e);
    encoding_change(ks, key->slot, e, enc);
    entry_object_bytes_set(e, entry_object_bytes(e) + mem_delta);
    ks_used_add(ks, mem_delta);
    if (likely_false(s3fifo_is_on(ks->shared)))
        s3fifo_resized(ks, mem_delta);
    section_end(ks, key->slot, begun);
}

static bool is_small_string(const struct entry *e)
{
    return e && entry_type(e) == OBJ_STRING && !entry_big(e);
}

/* Defragmentation may have moved e since the caller read it. If a write has stored the same value
 * instead, the caller's command counts as the later one. */
void ks_string_unshare(struct ks *ks, const struct key *key, const struct entry *e)
{
    bool begun = section_begin(ks, key->slot);
    struct place place;
    struct entry *now = section_find(ks, key, &place);
    if (is_small_string(e) && is_small_string(now) &&
        (now == e || slice_equal(entry_string(now), entry_string(e))))
        entry_encoding_set(now, ENC_RAW);
    section_end(ks, key->slot, begun);
}

size_t ks_mem_usage(struct ks *ks, const struct entry *e)
{
    enum obj_type type = entry_type(e);
    size_t bytes = entry_mem_bytes(e) + sizeof(uint64_t); /* and its word in the index */
    if (type != OBJ_STRING)
        return bytes + ks->shared->ops[type]->mem_bytes(entry_object(e));
    const struct bigstr *big = entry_big(e);
    return bytes + (big ? bigstr_mem_bytes(big) : 0);
}
