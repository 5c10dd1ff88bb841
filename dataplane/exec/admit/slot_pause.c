#include "slot_pause.h"
#include <stdlib.h>
#include <string.h>
#include "redirect.h"
#include "reserve.h"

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

bool slot_seal_holds(struct call *c)
{
    const uint64_t *sealed = c->worker->sealed_slots;
    uint16_t slot;
    uint64_t any = 0;
    if (likely_true(!(c->worker->write_limits & WRITES_SLOTS_PAUSED)))
        return false;
    if (redirect_find_slot(c, &slot))
        return sealed[slot / 64] >> (slot % 64) & 1;
    for (unsigned i = 0; i < SLOTS / 64; i++)
        any |= sealed[i];
    return any != 0;
}
