#include "handler.h"
#include <stdlib.h>
#include "claim.h"
#include "exec_worker.h"
#include "free_pages.h"
#include "prefetch.h"
#include "session.h"
#include "work.h"

#ifdef SW_TINY_SLICES
bool work_tiny_slices;
#endif

bool call_may_enter(struct call *c)
{
    bool written[KS_LOCK_MANY_MAX];
    CHECK(c->key_count <= KS_LOCK_MANY_MAX);
    command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (!ks_claim_allows(c->ks, &c->keys[i], written[i])) {
            c->verdict = CALL_NEEDS_CLAIM;
            return false;
        }
    }
    return true;
}

bool call_enter_claimed(struct call *c)
{
    const struct key *key = &c->keys[0];
    if (!c->ks->met_claim && ks_claim_allows(c->ks, key, true))
        return true;
    c->verdict = CALL_NEEDS_CLAIM;
    ks_unlock(c->ks, key->slot);
    return false;
}

bool call_enter_many(struct call *c)
{
    uint16_t slots[KS_LOCK_MANY_MAX];
    CHECK(c->key_count <= KS_LOCK_MANY_MAX);
    for (uint32_t i = 0; i < c->key_count; i++)
        slots[i] = c->keys[i].slot;
    if (likely_true(!ks_lock_many(c->ks, slots, c->key_count, false)) || call_may_enter(c))
        return true;
    ks_unlock_many(c->ks);
    return false;
}

void call_leave_many(struct call *c)
{
    ks_unlock_many(c->ks);
}

bool call_enter_other(struct call *c, const struct key *key)
{
    if (!ks_lock(c->ks, key->slot) || c->held || ks_claim_allows(c->ks, key, false))
        return true;
    c->verdict = CALL_NEEDS_CLAIM;
    c->waits_for_slot = true;
    c->other_slot = key->slot;
    ks_unlock(c->ks, key->slot);
    return false;
}

struct claim *call_claim_whole(struct call *c, bool *whole)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_all(claim, true);
    *whole = true;
    return claim;
}

void call_find_begin(struct call *c)
{
    c->worker->exec->slots_found->count = 0;
    c->verdict = CALL_FINDS;
    for (uint32_t i = 0; i < c->key_count; i++)
        call_find_key(c, &c->keys[i]);
}

bool call_find_key(struct call *c, const struct key *key)
{
    struct slots_found *found = c->worker->exec->slots_found;
    if (found->count == KS_LOCK_MANY_MAX) {
        c->verdict = CALL_NEEDS_CLAIM;
        return false;
    }
    found->slots[found->count++] = key->slot;
    return true;
}

bool call_may_read_key(struct call *c, const struct key *key)
{
    if (!c->found || (ks_holds(c->ks, key->slot) && ks_claim_allows(c->ks, key, false)))
        return true;
    c->verdict = CALL_NEEDS_CLAIM;
    return false;
}

bool call_get_all(struct call *c, struct call_entries *found, unsigned flags)
{
    found->at = found->inline_storage;
    if (c->key_count > CALL_ENTRIES_INLINE &&
        !(found->at = malloc(c->key_count * sizeof(struct entry *)))) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    if (likely_true(!c->held)) {
        const struct exec_worker *exec = c->worker->exec;
        if (exec->prefetched_call != c || exec->lookups_changes != ks_own_changes(c->ks) ||
            !ks_get_prefetched(c->ks, exec->prefetched, c->key_count, found->at, flags))
            ks_get_many(c->ks, c->keys, c->key_count, found->at, flags);
        if (likely_true(!call_met_claim(c)))
            return true;
        call_entries_free(found);
        return false;
    }
    /* The keys are held, so they cannot change and the entries stay valid across yields. A claim of
     * the whole keyspace has not waited for earlier writers (claim.h), so ks_find() locks. */
    for (uint32_t i = 0; i < c->key_count; i++) {
        const struct key *key = &c->keys[i];
        found->at[i] = c->paced ? ks_find(c->ks, key, flags) : ks_get(c->ks, key, flags);
        call_pace(c, 1);
    }
    return true;
}

static bool reply_is_buffered(const struct call *c)
{
    return c->work && !c->nested;
}

struct reply *call_reply_immediate(struct call *c)
{
    return reply_is_buffered(c) ? &c->session->reply : c->reply;
}

void call_reply_flush(struct call *c)
{
    if (reply_is_buffered(c))
        session_flush(c->session);
}

struct lent *call_lend(const struct call *c, struct slice value)
{
    bool lends = c->work && !c->nested && !free_pages_wants_copy(value.len);
    return lends ? work_lend(c->work, value) : NULL;
}
