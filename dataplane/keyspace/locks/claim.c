#include "claim.h"
#include <stdlib.h>
#include "claim_queue.h"
#include "section.h"

/* Each part brings one for its slot, and all together one for the keyspace. */
struct claim *claim_new(unsigned parts_max)
{
    unsigned room = 2 * parts_max + 1;
    struct claim *claim = malloc(sizeof(*claim) + room * sizeof(claim->parts[0]));
    if (!claim)
        return NULL;
    *claim = (struct claim){.room = room};
    return claim;
}

void claim_free(struct claim *claim)
{
    if (!claim)
        return;
    CHECK(claim->state == CLAIM_IDLE);
    if (claim->noted)
        free(claim->noted);
    free(claim);
}

static void part_add(struct claim *claim, enum claim_scope scope, uint16_t slot, uint64_t hash,
                     enum claim_mode mode)
{
    CHECK(claim->state == CLAIM_IDLE);
    CHECK(claim->count < claim->room);
    claim->merged = false;
    claim->parts[claim->count++] = (struct claim_part){
        .claim = claim, .hash = hash, .slot = slot, .scope = (uint8_t)scope, .mode = (uint8_t)mode};
}

void claim_add_key(struct claim *claim, const struct key *key, bool exclusive)
{
    part_add(claim, CLAIM_KEY, key->slot, key->hash, exclusive ? CLAIM_CHANGE : CLAIM_READ);
    part_add(claim, CLAIM_SLOT, key->slot, 0, exclusive ? CLAIM_CHANGE_PART : CLAIM_READ_PART);
}

void claim_add_slot(struct claim *claim, uint16_t slot, bool exclusive)
{
    part_add(claim, CLAIM_SLOT, slot, 0, exclusive ? CLAIM_CHANGE : CLAIM_READ);
}

void claim_add_all(struct claim *claim, bool exclusive)
{
    part_add(claim, CLAIM_ALL, 0, 0, exclusive ? CLAIM_CHANGE : CLAIM_READ);
}

void claim_add_intention(struct claim *claim)
{
    part_add(claim, CLAIM_ALL, 0, 0, CLAIM_CHANGE_PART);
}

void claim_show(struct claim *claim)
{
    claim->shown = true;
}

void claim_go_ahead(struct claim *claim)
{
    claim->ahead = true;
}

static int part_compare(const void *a, const void *b)
{
    const struct claim_part *x = a, *y = b;
    if (x->scope != y->scope)
        return x->scope < y->scope ? -1 : 1;
    if (x->slot != y->slot)
        return x->slot < y->slot ? -1 : 1;
    return x->hash < y->hash ? -1 : x->hash > y->hash;
}

/* Reading all and changing a part has no mode of its own: it takes the whole. */
static enum claim_mode mode_join(unsigned a, unsigned b)
{
    unsigned low = a < b ? a : b, high = a < b ? b : a;
    return low == CLAIM_CHANGE_PART && high == CLAIM_READ ? CLAIM_CHANGE : (enum claim_mode)high;
}

static bool mode_changes(unsigned mode)
{
    return mode == CLAIM_CHANGE || mode == CLAIM_CHANGE_PART;
}

/* Whether others could see one change without the next. A key that is named twice may change twice
 * (MSET a 1 a 2). */
static bool changes_several(const struct claim *claim)
{
    unsigned changes = 0;
    for (unsigned i = 0; i < claim->count; i++)
        if (claim->parts[i].mode == CLAIM_CHANGE)
            changes += claim->parts[i].scope == CLAIM_KEY ? 1 : 2;
    return changes > 1;
}

/* Every place once, the keyspace first, then slots, then keys; ascending. */
static void parts_merge(struct claim *claim)
{
    bool changes = false;
    claim->several |= changes_several(claim) || claim->shown;
    for (unsigned i = 0; i < claim->count; i++)
        changes |= mode_changes(claim->parts[i].mode);
    part_add(claim, CLAIM_ALL, 0, 0, changes ? CLAIM_CHANGE_PART : CLAIM_READ_PART);
    /* A claim of the whole keyspace, which a script may make for every run, is in order. */
    if (claim->count > 2 || claim->parts[0].scope != CLAIM_ALL)
        qsort(claim->parts, claim->count, sizeof(claim->parts[0]), part_compare);
    unsigned kept = 0;
    for (unsigned i = 1; i < claim->count; i++) {
        struct claim_part *last = &claim->parts[kept];
        if (part_compare(last, &claim->parts[i]) == 0)
            last->mode = (uint8_t)mode_join(last->mode, claim->parts[i].mode);
        else
            claim->parts[++kept] = claim->parts[i];
    }
    claim->count = kept + 1;
    claim->merged = true;
}

/* Hints to whoever locks the slot. Going up, the locks order them; going down, the release makes
 * what the owner did without a lock visible to who sees no claim any more (claim.h). */
static void part_count(struct keyspace *k, const struct claim_part *part, int delta)
{
    _Atomic(uint32_t) *count = NULL;
    if (part->scope == CLAIM_SLOT)
        count = &k->writes[part->slot].claims;
    else if (part->scope == CLAIM_ALL && part->mode >= CLAIM_READ)
        count = &k->claims_all;
    if (count)
        atomic_store_explicit(count,
                              atomic_load_explicit(count, memory_order_relaxed) + (uint32_t)delta,
                              memory_order_release);
}

void claim_begin_later(struct claim *claim)
{
    claim->later = true;
}

void ks_claim_begin(struct ks *ks, struct claim *claim)
{
    if (!claim->later)
        return;
    slot_lock(&ks->shared->claims.lock);
    CHECK(claim->state == CLAIM_GRANTED);
    claim->later = false;
    claim_queue_update_active(&ks->shared->claims, claim);
    slot_unlock(&ks->shared->claims.lock);
}

void ks_claim_let_read(struct ks *ks, struct claim *claim, bool let)
{
    struct keyspace *k = ks->shared;
    slot_lock(&k->claims.lock);
    claim->lets_in = let;
    slot_unlock(&k->claims.lock);
}

/* Under the lock. True: granted. */
static bool parts_enter(struct keyspace *k, struct claim *claim)
{
    claim->closed_parts = 0;
    for (unsigned i = 0; i < claim->count; i++) {
        if (likely_false(claim->ahead))
            claim_queue_add_ahead(&k->claims, &claim->parts[i]);
        else
            claim_queue_add(&k->claims, &claim->parts[i]);
        part_count(k, &claim->parts[i], 1);
        claim->closed_parts += !claim->parts[i].open;
    }
    bool at_once = claim->closed_parts == 0;
    claim->state = at_once ? CLAIM_GRANTED : CLAIM_QUEUED;
    claim_queue_update_active(&k->claims, claim);
    return at_once;
}

bool ks_claim(struct ks *ks, struct claim *claim, void (*granted)(void *arg), void *arg)
{
    struct keyspace *k = ks->shared;
    CHECK(claim->state == CLAIM_IDLE);
    if (!claim->merged)
        parts_merge(claim);
    claim->granted = granted;
    claim->arg = arg;
    claim->next = 0;
    slot_lock(&k->claims.lock);
    bool at_once = parts_enter(k, claim);
    slot_unlock(&k->claims.lock);
    /* Writers see the claim before its owner reads without a lock. */
    atomic_thread_fence(memory_order_seq_cst);
    return at_once;
}

/* Under the lock. The claims that this lets in are marked before anyone can see them otherwise. */
static struct claim *parts_remove(struct keyspace *k, struct claim *claim)
{
    struct claim *granted = NULL;
    for (unsigned i = 0; i < claim->count; i++) {
        part_count(k, &claim->parts[i], -1);
        claim_queue_remove(&k->claims, &claim->parts[i], &granted);
    }
    claim->state = CLAIM_IDLE;
    for (struct claim *g = granted; g; g = g->granted_next) {
        g->state = CLAIM_GRANTED;
        claim_queue_update_active(&k->claims, g);
    }
    return granted;
}

/* A claim may be released and freed by its owner as soon as it knows. */
static void granted_tell(struct claim *granted)
{
    while (granted) {
        struct claim *claim = granted;
        granted = claim->granted_next;
        claim->granted(claim->arg);
    }
}

/* FLUSHALL has a claim of the whole keyspace: one that was here is seen, a later one waits. */
bool ks_claim_at_once(struct ks *ks, struct claim *claim)
{
    struct keyspace *k = ks->shared;
    struct claim *granted = NULL;
    CHECK(ks->p->many);
    CHECK(claim->state == CLAIM_IDLE);
    parts_merge(claim);
    claim->next = 0;
    slot_lock(&k->claims.lock);
    bool at_once = parts_enter(k, claim) && ks_epoch(k) == ks->p->flush_seen;
    if (!at_once)
        granted = parts_remove(k, claim);
    slot_unlock(&k->claims.lock);
    granted_tell(granted);
    return at_once;
}

bool ks_claim_if_all_begun(struct ks *ks, struct claim *claim)
{
    struct keyspace *k = ks->shared;
    const struct claim_part all = {.scope = CLAIM_ALL}; /* every claim has a part there */
    CHECK(claim->state == CLAIM_IDLE);
    if (!claim->merged)
        parts_merge(claim);
    slot_lock(&k->claims.lock);
    bool granted = claim_queue_has_begun(&k->claims, &all) && parts_enter(k, claim);
    if (claim->state == CLAIM_QUEUED)
        (void)parts_remove(k, claim); /* it is the last in its queues, so it lets nobody in */
    slot_unlock(&k->claims.lock);
    return granted;
}

bool ks_claim_cancel(struct ks *ks, struct claim *claim)
{
    struct keyspace *k = ks->shared;
    struct claim *granted = NULL;
    slot_lock(&k->claims.lock);
    bool queued = claim->state == CLAIM_QUEUED;
    if (queued)
        granted = parts_remove(k, claim);
    slot_unlock(&k->claims.lock);
    granted_tell(granted);
    return queued;
}

void ks_claim_release(struct ks *ks, struct claim *claim)
{
    struct keyspace *k = ks->shared;
    CHECK(ks->p->claim != claim);
    CHECK(!claim->opened);
    slot_lock(&k->claims.lock);
    CHECK(claim->state == CLAIM_GRANTED);
    struct claim *granted = parts_remove(k, claim);
    slot_unlock(&k->claims.lock);
    granted_tell(granted);
}

/* ---- working ---- */

void ks_claim_enter(struct ks *ks, struct claim *claim, int64_t now_ms)
{
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT && !p->many && !p->claim);
    CHECK(!claim || claim->state == CLAIM_GRANTED);
    p->entered = true;
    p->claim = claim;
    p->loop_ms = ks->now_ms;
    ks->now_ms = now_ms;
}

void ks_claim_leave(struct ks *ks)
{
    struct ks_private *p = ks->p;
    CHECK(p->held == NO_SLOT && !p->many);
    p->entered = false;
    p->claim = NULL;
    ks->now_ms = p->loop_ms;
}

static bool noted_has(const struct claim *claim, uint16_t slot)
{
    if (claim->noted)
        return slot_set_has(claim->noted, slot);
    for (unsigned i = 0; i < claim->noted_few_count; i++)
        if (claim->noted_few[i] == slot)
            return true;
    return false;
}

static bool noted_add(struct claim *claim, uint16_t slot)
{
    if (!claim->noted && claim->noted_few_count < CLAIM_NOTED_FEW) {
        claim->noted_few[claim->noted_few_count++] = slot;
        return true;
    }
    if (!claim->noted) {
        claim->noted = calloc(1, sizeof(*claim->noted));
        if (!claim->noted)
            return false;
        for (unsigned i = 0; i < CLAIM_NOTED_FEW; i++)
            slot_set_add(claim->noted, claim->noted_few[i]);
    }
    slot_set_add(claim->noted, slot);
    return true;
}

/* From place *at on, which goes behind it; NO_SLOT: that was the last. */
static int noted_next(const struct claim *claim, unsigned *at)
{
    int slot = NO_SLOT;
    if (claim->noted)
        slot = slot_set_next(claim->noted, *at);
    else if (*at < claim->noted_few_count)
        slot = claim->noted_few[*at];
    *at = claim->noted ? (unsigned)slot + 1 : *at + 1;
    return slot;
}

bool claim_note_slot(struct claim *claim, uint16_t slot)
{
    CHECK(!claim->opened);
    return noted_has(claim, slot) || noted_add(claim, slot);
}

/* The next slot that the claim has, and whether it may change it; NO_SLOT: that was the last. */
static int next_slot(struct claim *claim, bool *changes)
{
    while (claim->next < claim->count) {
        const struct claim_part *part = &claim->parts[claim->next++];
        *changes = mode_changes(part->mode);
        if (part->scope == CLAIM_SLOT)
            return part->slot;
    }
    *changes = true;
    unsigned at = claim->next - claim->count;
    int slot = noted_next(claim, &at);
    claim->next = slot == NO_SLOT ? 0 : claim->count + at;
    return slot;
}

/* Strings are read without a lock. Who had locked a slot before the claim was granted, and has not
 * changed anything yet, is waited for: he would be seen in a part of the keys, or of the looks at
 * one (EXEC with GET k and SET k). */
static bool slots_step(struct ks *ks, struct claim *claim, uint32_t budget, bool open)
{
    CHECK(ks->p->claim == claim);
    for (; budget > 0; budget--) {
        bool changes;
        int slot = next_slot(claim, &changes);
        if (slot == NO_SLOT)
            return true;
        bool marks = changes && claim->several;
        if (!open && !marks)
            continue;
        ks_lock(ks, (uint16_t)slot);
        if (marks)
            section_several(ks, (uint16_t)slot, open);
        ks_unlock(ks, (uint16_t)slot);
    }
    return false;
}

bool ks_claim_open(struct ks *ks, struct claim *claim, uint32_t budget)
{
    if (!claim)
        return true;
    claim->opened = claim->several;
    return slots_step(ks, claim, budget, true);
}

bool ks_claim_close(struct ks *ks, struct claim *claim, uint32_t budget)
{
    if (!claim || !claim->opened)
        return true;
    if (!slots_step(ks, claim, budget, false))
        return false;
    claim->opened = false;
    return true;
}

void ks_claim_from_locks(struct ks *ks, struct claim *claim)
{
    CHECK(claim->state == CLAIM_GRANTED && claim->several);
    for (unsigned i = 0; i < claim->count; i++)
        if (claim->parts[i].scope == CLAIM_SLOT && mode_changes(claim->parts[i].mode))
            section_several_from_many(ks, claim->parts[i].slot);
    claim->opened = true;
}

bool ks_claim_open_slot(struct ks *ks, uint16_t slot)
{
    struct claim *claim = ks->p->claim;
    CHECK(claim->opened);
    if (noted_has(claim, slot))
        return true;
    if (!noted_add(claim, slot))
        return false;
    ks_lock(ks, slot);
    section_several(ks, slot, true);
    ks_unlock(ks, slot);
    return true;
}

/* A part that has the key, or everything. */
static bool part_covers(const struct claim_part *part, const struct key *key, bool exclusive)
{
    if (part->mode != CLAIM_CHANGE && (exclusive || part->mode != CLAIM_READ))
        return false;
    return part->scope == CLAIM_ALL || (key && part->slot == key->slot &&
                                        (part->scope == CLAIM_SLOT || part->hash == key->hash));
}

bool ks_claim_covers(const struct ks *ks, const struct key *key, bool exclusive)
{
    const struct claim *claim = ks->p->claim;
    for (unsigned i = 0; claim && i < claim->count; i++)
        if (part_covers(&claim->parts[i], key, exclusive))
            return true;
    return false;
}

bool ks_claim_covers_all(const struct ks *ks)
{
    return ks_claim_covers(ks, NULL, true);
}

/* ---- meeting ---- */

bool ks_claim_allows(struct ks *ks, const struct key *key, bool exclusive)
{
    struct keyspace *k = ks->shared;
    if (likely_false(ks_epoch(k) != ks->p->flush_seen))
        return false;
    if (likely_true(!section_claimed(k, key->slot)))
        return true;
    uint8_t part = exclusive ? CLAIM_CHANGE_PART : CLAIM_READ_PART;
    uint8_t whole = exclusive ? CLAIM_CHANGE : CLAIM_READ;
    const struct claim_part like[] = {
        {.scope = CLAIM_ALL, .mode = part},
        {.scope = CLAIM_SLOT, .slot = key->slot, .mode = part},
        {.scope = CLAIM_KEY, .slot = key->slot, .hash = key->hash, .mode = whole},
    };
    bool blocked = false;
    slot_lock(&k->claims.lock);
    for (unsigned i = 0; i < count_of(like) && !blocked; i++)
        blocked = claim_queue_blocks(&k->claims, &like[i], ks->p->claim);
    slot_unlock(&k->claims.lock);
    return !blocked;
}

bool section_may_read(struct ks *ks, const struct key *key)
{
    if (ks_claim_allows(ks, key, false))
        return true;
    ks->met_claim = true;
    return false;
}

bool ks_owns(const struct ks *ks, const struct key *key)
{
    const struct claim *claim = ks->p->claim;
    if (!claim)
        return !ks->p->tried;
    for (unsigned i = 0; i < claim->count; i++) {
        const struct claim_part *part = &claim->parts[i];
        if (part->mode == CLAIM_CHANGE &&
            (part->scope == CLAIM_ALL ||
             (part->slot == key->slot && (part->scope == CLAIM_SLOT || part->hash == key->hash))))
            return true;
    }
    return false;
}

bool ks_claims_ahead(struct ks *ks)
{
    struct keyspace *k = ks->shared;
    const struct claim_part all = {.scope = CLAIM_ALL}; /* every claim has a part there */
    slot_lock(&k->claims.lock);
    bool any = claim_queue_has_ahead(&k->claims, &all);
    slot_unlock(&k->claims.lock);
    return any;
}

bool ks_all_is_claimed(const struct ks *ks)
{
    return atomic_load_explicit(&ks->p->k->claims_all, memory_order_acquire) != 0;
}

void ks_claims_validate(struct keyspace *k)
{
    slot_lock(&k->claims.lock);
    unsigned parts = claim_queues_validate(&k->claims);
    uint64_t counted = atomic_load_explicit(&k->claims_all, memory_order_relaxed);
    for (unsigned slot = 0; slot < k->slots; slot++)
        counted += atomic_load_explicit(&k->writes[slot].claims, memory_order_relaxed);
    CHECK((counted == 0) == (parts == 0));
    slot_unlock(&k->claims.lock);
}
