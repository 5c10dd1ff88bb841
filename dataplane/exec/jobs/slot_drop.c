#include "slot_drop.h"
#include <stdlib.h>
#include "check.h"
#include "claim.h"
#include "keyhash.h"
#include "keyspace.h"
#include "repl_feed.h"
#include "reserve.h"
#include "tracking.h"

#define PIECE_KEYS 64

struct slot_drop {
    struct mail mail; /* first */
    unsigned slot;
    uint64_t piece_us; /* the round of the last piece */
    struct worker *worker;
    struct claim *claim; /* of all keys */
};

struct piece {
    struct ks *ks;
    struct key keys[PIECE_KEYS];
    unsigned count;
};

static void piece_add(void *arg, const struct entry *e)
{
    struct piece *p = arg;
    if (p->count < PIECE_KEYS)
        p->keys[p->count++] = key_of(entry_key(e)); /* of a cluster's slot */
}

static void key_drop(struct worker *w, const struct key *key)
{
    bool lazy = w->config->lazyfree_lazy_server_del;
    const struct slice del[] = {slice_str(lazy ? "UNLINK" : "DEL"), key->name};
    if (ks_delete(w->ks, key))
        repl_record(w, 0, del, 2);
}

/* Names live until the lcore is quiescent, so they outlive their entries here. Keys that somebody
 * works on are left for another piece. The role is looked at under the lock: the barrier in which
 * it changes is over then, or has not begun. True: more is left. */
static bool drop_piece(struct worker *w, uint16_t slot)
{
    struct ks *ks = w->ks;
    struct piece p = {.ks = ks};
    uint64_t cursor = 0;
    do {
        cursor = ks_scan_slot(ks, slot, cursor, 1, piece_add, &p);
    } while (cursor != 0 && p.count < PIECE_KEYS);
    bool claimed = ks_lock(ks, slot);
    if (atomic_load_explicit(&w->node->follows, memory_order_relaxed))
        p.count = 0;
    for (unsigned i = 0; i < p.count; i++)
        if (!claimed || ks_claim_allows(ks, &p.keys[i], true))
            key_drop(w, &p.keys[i]);
    ks_unlock(ks, slot);
    return p.count > 0;
}

/* On whichever lcore let the claim in. */
static void drop_granted(void *arg)
{
    struct slot_drop *d = arg;
    mail_post(&d->worker->mailbox, &d->mail);
}

/* Work in pieces ends first, and a write barrier (barrier.h). True: not yet. */
static bool drop_all(struct slot_drop *d, struct ks *ks)
{
    if (!d->claim) {
        MUST(d->claim = claim_new(1));
        claim_add_all(d->claim, true);
        if (!ks_claim(ks, d->claim, drop_granted, d))
            return true;
    }
    ks_flush_all(ks);
    tracking_flush(d->worker);
    ks_claim_release(ks, d->claim);
    claim_free(d->claim);
    return false;
}

static void drop_run(struct mail *mail, void *receiver)
{
    struct slot_drop *d = (struct slot_drop *)mail;
    struct worker *w = receiver;
    bool more = true;
    if (d->slot == SLOTS) {
        if (drop_all(d, w->ks))
            return;
        more = false;
    } else if (w->now_us != d->piece_us) {
        d->piece_us = w->now_us;
        more = drop_piece(w, (uint16_t)d->slot);
    }
    if (more)
        mail_post(&w->mailbox, &d->mail);
    else
        free(d);
}

void slot_drop_order(struct worker *w, unsigned slot)
{
    struct slot_drop *d = must_calloc(1, sizeof(*d));
    d->mail.run = drop_run;
    d->slot = slot;
    d->worker = w;
    mail_post(&w->mailbox, &d->mail);
}
