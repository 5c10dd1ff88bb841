#include "turn.h"
#include <sched.h>
#include <stdlib.h>
#include "claim.h"
#include "mailbox.h"
#include "section.h"

struct turn {
    struct mailbox *mailbox;
    struct claim *claim; /* queued or granted, or NULL */
    struct key key;      /* of the claim */
    _Atomic(bool) granted;
    unsigned iterations_left;
    /* Since the last ks_turns_run(): */
    bool used;
    bool wanted;
    struct key wanted_key;
};

struct turns {
    bool any; /* a turn is wanted or has a claim */
    struct turn of[TURN_USERS];
};

/* Runs on any lcore. The owner may free the turn as soon as it sees the flag. */
static void on_granted(void *arg)
{
    struct turn *t = arg;
    struct mailbox *mailbox = t->mailbox;
    atomic_store_explicit(&t->granted, true, memory_order_release);
    mailbox_wake(mailbox);
}

static bool is_granted(const struct turn *t)
{
    return atomic_load_explicit(&t->granted, memory_order_acquire);
}

/* After a failed allocation, the user asks again at its next retry. */
static void turn_queue(struct ks *ks, struct turn *t)
{
    t->claim = claim_new(1);
    if (!t->claim)
        return;
    t->key = t->wanted_key;
    claim_add_key(t->claim, &t->key, true);
    claim_begin_later(t->claim);
    if (ks_claim(ks, t->claim, on_granted, t))
        atomic_store_explicit(&t->granted, true, memory_order_relaxed);
}

static void turn_end(struct ks *ks, struct turn *t)
{
    if (is_granted(t) || !ks_claim_cancel(ks, t->claim)) {
        while (!is_granted(t)) /* another lcore is about to call on_granted() */
            sched_yield();
        ks_claim_release(ks, t->claim);
    }
    claim_free(t->claim);
    t->claim = NULL;
    t->iterations_left = 0;
    atomic_store_explicit(&t->granted, false, memory_order_relaxed);
}

static void turn_advance(struct ks *ks, struct turn *t)
{
    if (t->iterations_left > 0) {
        t->iterations_left--;
        if (t->iterations_left == 0 || !t->used || t->wanted)
            turn_end(ks, t);
    }
    if (t->wanted && !t->claim)
        turn_queue(ks, t);
    if (t->claim && t->iterations_left == 0 && is_granted(t))
        t->iterations_left = TURN_ITERATIONS;
    t->used = t->wanted = false;
}

static void turn_withdraw(struct ks *ks, struct turn *t)
{
    if (t->claim)
        turn_end(ks, t);
    t->used = t->wanted = false;
}

bool ks_turns_start(struct ks *ks, struct mailbox *mailbox)
{
    struct turns *turns = calloc(1, sizeof(*turns));
    if (!turns)
        return false;
    for (unsigned user = 0; user < TURN_USERS; user++)
        turns->of[user].mailbox = mailbox;
    ks->p->turns = turns;
    return true;
}

void ks_turns_stop(struct ks *ks)
{
    struct turns *turns = ks->p->turns;
    for (unsigned user = 0; turns && user < TURN_USERS; user++)
        turn_withdraw(ks, &turns->of[user]);
    free(turns);
    ks->p->turns = NULL;
}

bool ks_turns_run(struct ks *ks)
{
    struct turns *turns = ks->p->turns;
    if (likely_true(!turns || !turns->any))
        return false;
    /* FAILOVER pauses writes and holds a barrier. A turn behind it would keep other barriers
     * waiting, such as that of the snapshot which the failover's replica needs. */
    bool paused = ks->is_paused && ks->is_paused(ks->hook_arg);
    bool work = false;
    turns->any = false;
    for (struct turn *t = turns->of; t < turns->of + TURN_USERS; t++) {
        /* Its end may grant claims of this lcore. */
        work |= t->iterations_left > 0 || (paused && t->claim);
        if (paused)
            turn_withdraw(ks, t);
        else
            turn_advance(ks, t);
        turns->any |= t->claim != NULL;
        work |= t->iterations_left > 0;
    }
    return work;
}

bool ks_turn_allows(struct ks *ks, enum turn_user user, const struct key *key)
{
    struct turns *turns = ks->p->turns;
    bool allowed = ks_claim_allows(ks, key, true);
    /* Work in a slot without claims does not need the turn, and must not prolong it. */
    if (likely_true(!section_claimed(ks->shared, key->slot)) || !turns)
        return allowed;
    struct turn *t = &turns->of[user];
    t->used |= allowed;
    if (!allowed && !t->wanted) {
        t->wanted = turns->any = true;
        t->wanted_key = (struct key){.hash = key->hash, .slot = key->slot};
    }
    return allowed;
}

void ks_turn_satisfy(struct ks *ks, enum turn_user user)
{
    struct turns *turns = ks->p->turns;
    if (likely_true(!turns || !turns->any))
        return;
    turns->of[user].wanted = false;
    turns->of[user].used = true;
}

unsigned ks_turn_left(const struct ks *ks, enum turn_user user)
{
    const struct turns *turns = ks->p->turns;
    return turns ? turns->of[user].iterations_left : 0;
}

struct key ks_turn_key(const struct ks *ks, enum turn_user user)
{
    CHECK(ks_turn_left(ks, user) > 0);
    return ks->p->turns->of[user].key;
}
