#include "slot_pause.h"
#include <stdlib.h>
#include <string.h>
#include "handler.h"
#include "hash_slots.h"
#include "redirect.h"
#include "reserve.h"
#include "transaction.h"

struct pause_mail {
    struct mail mail; /* first */
    enum slot_pause state;
    uint64_t slots[SLOTS / 64];
};

static void pause_run(struct mail *mail, void *worker)
{
    struct pause_mail *m = container_from(mail, struct pause_mail, mail);
    struct worker *w = worker;
    uint64_t any = 0;
    for (unsigned i = 0; i < count_of(m->slots); i++) {
        uint64_t slots = m->slots[i];
        w->paused_slots[i] = (w->paused_slots[i] & ~slots) | (m->state != SLOTS_OPEN ? slots : 0);
        w->sealed_slots[i] = (w->sealed_slots[i] & ~slots) | (m->state == SLOTS_SEALED ? slots : 0);
        any |= w->paused_slots[i];
    }
    w->write_limits =
        (uint8_t)((w->write_limits & ~WRITES_SLOTS_PAUSED) | (any ? WRITES_SLOTS_PAUSED : 0));
    free(m);
}

void slot_pause_order(struct node *node, const uint64_t slots[SLOTS / 64], enum slot_pause state)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        struct pause_mail *m = must_malloc(sizeof(*m));
        m->mail.run = pause_run;
        m->state = state;
        memcpy(m->slots, slots, sizeof(m->slots));
        mail_post(&node->workers[i]->mailbox, &m->mail);
    }
}

bool slot_pause_holds(struct call *c)
{
    uint16_t slot;
    if (redirect_find_slot(c, &slot))
        return slot_is_paused(c->worker, slot);
    return c->command->role != ROLE_PUBLISH;
}

static bool slot_is_sealed(const struct worker *w, unsigned hash_slot)
{
    return w->sealed_slots[hash_slot / 64] >> (hash_slot % 64) & 1;
}

/* A standby's transactions span slots, and only their keys change any. */
static bool transaction_has_sealed_key(const struct call *c)
{
    bool has = false;
    for (const struct queued_command *q = c->session->transaction->first; q && !has; q = q->next) {
        struct call queued = call_within(c, q->command, q->argv, q->argc, q->database);
        struct key room[COMMAND_KEYS_INLINE], *allocated = nullptr;
        if (q->command->keys[0].begin != 0)
            command_keys_find(&queued, room, &allocated);
        for (uint32_t i = 0; i < queued.key_count; i++)
            has |= slot_is_sealed(c->worker, key_hash_slot(&queued.keys[i]));
        free(allocated);
    }
    return has;
}

bool slot_seal_holds(struct call *c)
{
    const uint64_t *sealed = c->worker->sealed_slots;
    uint16_t slot;
    uint64_t any = 0;
    if (likely_true(!(c->worker->write_limits & WRITES_SLOTS_PAUSED)))
        return false;
    if (c->command->flags & CMD_EXEC)
        return c->session->flags & SESSION_MULTI && transaction_has_sealed_key(c);
    if (redirect_find_slot(c, &slot))
        return slot_is_sealed(c->worker, slot);
    for (unsigned i = 0; i < SLOTS / 64; i++)
        any |= sealed[i];
    return any != 0;
}
