/* Chooses the claim of a time-sliced command. */
#include <stdlib.h>
#include "claim.h"
#include "work_private.h"

void work_keys_find(struct work *w)
{
    w->keys_found = true;
    if (w->call.command->keys[0].begin != 0)
        command_keys_find(&w->call, w->inline_keys, &w->keys);
}

void work_keys_forget(struct work *w)
{
    free(w->keys);
    w->keys = w->call.keys = NULL;
    w->call.key_count = 0;
    w->keys_found = false;
}

static struct claim *claim_whole(struct work *w, bool exclusive)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_all(claim, exclusive);
    w->whole = true;
    return claim;
}

struct claim *work_claim_for_restart(struct work *w)
{
    struct claim *claim = claim_whole(w, true);
    if (claim)
        claim_show(claim);
    return claim;
}

static struct claim *claim_keys(struct work *w)
{
    struct call *c = &w->call;
    bool written[KS_LOCK_MANY_MAX];
    struct claim *claim = claim_new(c->key_count);
    command_keys_written(c->command, c->argv, c->argc, written, c->key_count);
    for (uint32_t i = 0; claim && i < c->key_count; i++)
        claim_add_key(claim, &c->keys[i], written[i]);
    return claim;
}

static struct claim *claim_slot(uint16_t slot)
{
    struct claim *claim = claim_new(1);
    if (claim)
        claim_add_slot(claim, slot, false);
    return claim;
}

bool work_claim_make(struct work *w)
{
    struct call *c = &w->call;
    w->swaps = ks_swaps(c->ks->shared);
    uint32_t flags = c->command->flags;
    bool write = (flags & CMD_WRITE) != 0;
    if (c->waits_for_slot) {
        w->claim = claim_slot(c->other_slot);
    } else if (c->command->claims && w->needs_whole) {
        w->claim = work_claim_for_restart(w);
    } else if (c->command->claims) {
        w->claim = c->command->claims->make(c, &w->whole);
    } else if (flags & CMD_LOCK_ALL || w->needs_whole ||
               (c->command->any_key && c->command->any_key(c->argv, c->argc)) ||
               (c->argc > WORK_WHOLE_ARGS && !(flags & CMD_ONE_KEY))) {
        w->claim = claim_whole(w, write);
    } else if (c->command->keys[0].begin != 0) {
        work_keys_find(w);
        if (c->key_count == 0)
            return true; /* malformed: the handler reports the error */
        w->claim = c->key_count > KS_LOCK_MANY_MAX ? claim_whole(w, write) : claim_keys(w);
    } else {
        return true;
    }
    /* The command is logged at its end, so its writes must stay hidden from lock-free
     * readers until then. */
    if (w->claim && repl_is_on(c->worker))
        claim_show(w->claim);
    return w->claim != NULL;
}

bool work_claim_is_outdated(const struct work *w)
{
    bool knows_slots = w->keys_found || !w->whole;
    return w->claim && knows_slots && w->swaps != ks_swaps(w->call.ks->shared);
}

void work_claim_follow_swaps(struct work *w)
{
    struct call *c = &w->call;
    if (!work_claim_is_outdated(w))
        return;
    claim_free(w->claim);
    w->claim = NULL;
    work_keys_forget(w);
    w->whole = c->paced = c->waits_for_slot = false;
    w->no_memory = !work_claim_make(w);
    c->paced = true;
}

bool work_slots_note(struct work *w)
{
    struct call *c = &w->call;
    if (!w->whole || !(c->command->flags & (CMD_WRITE | CMD_EXEC)))
        return true;
    if (c->command->claims)
        return c->command->claims->note_slots(c, w->claim);
    bool noted = true;
    for (uint32_t i = 0; noted && i < c->key_count; i++) {
        noted = claim_note_slot(w->claim, c->keys[i].slot);
        call_pace(c, 1);
    }
    return noted;
}
