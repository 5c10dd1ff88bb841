#include "handler.h"
#include <stdlib.h>
#include "call_stop.h"
#include "claim.h"
#include "exec_worker.h"
#include "fiber.h"
#include "prefetch.h"
#include "reserve.h"
#include "session.h"

#ifdef SW_TINY_SLICES
bool work_tiny_slices;
#endif

/* Elements processed between two clock checks. */
#define CLOCK_CHECK_ELEMENTS 16

/* Returns true if the reply to the client is the command's only result. A script uses the replies
 * of the commands that it calls, whether or not its client is still connected. */
static bool only_replies(const struct command *command)
{
    return (command->flags & (CMD_READONLY | CMD_MAY_REPLICATE)) == CMD_READONLY &&
           !(command->acl & ACL_SCRIPTING);
}

bool call_may_stop(const struct call *c)
{
    return c->session->flags & SESSION_CLOSING && only_replies(c->command);
}

bool call_pace_slow(struct worker *w, uint32_t cost)
{
    struct time_slice *slice = &w->exec->slice;
    const struct call *c = slice->call;
    slice->units += cost;
    bool ends = slice->units >= WORK_SLICE;
    if (!ends && slice->units - slice->units_checked >= CLOCK_CHECK_ELEMENTS) {
        slice->units_checked = slice->units;
        ends = time_slice_is_late(slice);
    }
    if (ends)
        fiber_yield(slice->fiber);
    return !call_may_stop(c);
}

void command_keys_find(struct call *c, struct key inline_keys[COMMAND_KEYS_INLINE],
                       struct key **allocated)
{
    uint32_t inline_at[COMMAND_KEYS_INLINE], *at = inline_at;
    int count = command_keys(c->command, c->argv, c->argc, at, COMMAND_KEYS_INLINE);
    struct ks_database in = c->ks->databases[c->database];
    c->keys = inline_keys;
    *allocated = NULL;
    if (count <= 0)
        return; /* the handler reports an invalid key count */
    if (count > COMMAND_KEYS_INLINE) {
        at = must_malloc((size_t)count * sizeof(*at));
        *allocated = must_malloc((size_t)count * sizeof(**allocated));
        c->keys = *allocated;
        count = command_keys(c->command, c->argv, c->argc, at, (uint32_t)count);
    }
    for (int i = 0; i < count; i++) {
        c->keys[i] = key_in(in, c->argv[at[i]]);
        call_pace(c, 1);
    }
    c->key_count = (uint32_t)count;
    if (at != inline_at)
        free(at);
    if (likely_false(c->command->other_database != NULL))
        c->command->other_database(c);
}

bool command_spans_databases(const struct call *of)
{
    struct key room[COMMAND_KEYS_INLINE], *allocated = NULL;
    struct call c = {.ks = of->ks,
                     .command = of->command,
                     .argv = of->argv,
                     .argc = of->argc,
                     .database = of->database};
    bool elsewhere = false;
    command_keys_find(&c, room, &allocated);
    for (uint32_t i = 0; i < c.key_count; i++)
        elsewhere |= ks_database_of(c.ks->shared, c.keys[i].slot) != c.database;
    free(allocated);
    return elsewhere;
}

bool command_may_use_key(struct ks *ks, const struct command *cmd, const struct key *key,
                         bool written)
{
    return cmd->flags & CMD_WRITE && !written ? ks_write_may_read(ks, key)
                                              : ks_claim_allows(ks, key, written);
}

bool call_may_enter(struct call *c)
{
    bool written[KS_LOCK_MANY_MAX];
    CHECK(c->key_count <= KS_LOCK_MANY_MAX);
    command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (!command_may_use_key(c->ks, c->command, &c->keys[i], written[i])) {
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
    if (!c->found ||
        (ks_holds(c->ks, key->slot) && command_may_use_key(c->ks, c->command, key, false)))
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
        if (c->key_count == 1)
            found->at[0] = ks_get(c->ks, &c->keys[0], flags);
        else if (exec->prefetched_call != c || exec->lookups_changes != ks_own_changes(c->ks) ||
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
