#include "slot_drop.h"
#include <stdlib.h>
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "check.h"
#include "claim.h"
#include "cluster_view.h"
#include "hash_slots.h"
#include "job.h"
#include "keyhash.h"
#include "keyspace.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "repl_feed.h"
#include "reserve.h"
#include "tracking.h"
#include "turn.h"

#define PIECE_KEYS 64
#define PIECE_BUCKETS 256

struct slot_drop {
    struct mail mail; /* first */
    unsigned slot;
    struct ks_hash_slot_scan scan;
    bool found;             /* keys, in this pass over scan.database */
    uint64_t piece_us;      /* the round of the last piece */
    struct slot_drop *next; /* in the lcore's queue, of which only the first is running */
    uint64_t view_version;  /* of the last returned_start() */
    struct worker *worker;
    struct claim *claim; /* of all keys */
};

struct piece {
    struct ks_database in;
    struct key keys[PIECE_KEYS];
    unsigned count;
};

static void piece_add(void *arg, const struct entry *e)
{
    struct piece *p = arg;
    if (p->count < PIECE_KEYS)
        p->keys[p->count++] = key_in(p->in, entry_key(e));
}

static void key_drop(struct worker *w, uint16_t database, const struct key *key)
{
    bool lazy = w->config->lazyfree_lazy_server_del;
    const struct slice del[] = {slice_str(lazy ? "UNLINK" : "DEL"), key->name};
    if (ks_delete(w->ks, key))
        repl_record(w, database, del, 2);
}

/* Returns false if no database from the current one on has keys in the slot. */
static bool database_find(struct slot_drop *d, const struct keyspace *k)
{
    struct ks_hash_slot_scan *scan = &d->scan;
    while (scan->database < ks_databases(k) &&
           ks_hash_slot_count(k, scan->database, scan->hash_slot) == 0) {
        scan->database++;
        scan->cursor = 0;
        d->found = false;
    }
    return scan->database < ks_databases(k);
}

/* Names live until the lcore is quiescent, so they outlive their entries here. Keys that somebody
 * works on are left for another pass. The role is looked at under the lock: the barrier in which
 * it changes is over then, or has not begun. True: more may be left. */
static bool drop_piece(struct slot_drop *d, struct worker *w)
{
    struct ks *ks = w->ks;
    struct piece p = {.in = ks->databases[d->scan.database]};
    uint16_t slot = ks_slot_in(p.in, d->scan.hash_slot);
    bool more = true;
    for (unsigned i = 0; more && i < PIECE_BUCKETS && p.count < PIECE_KEYS; i++)
        more = ks_hash_slot_scan(ks, &d->scan, piece_add, &p);
    bool claimed = ks_lock(ks, slot);
    bool follows = atomic_load_explicit(&w->node->follows, memory_order_relaxed);
    for (unsigned i = 0; i < p.count && !follows; i++)
        if (!claimed || ks_turn_allows(ks, TURN_OTHER, &p.keys[i]))
            key_drop(w, d->scan.database, &p.keys[i]);
    ks_unlock(ks, slot);
    d->found |= p.count > 0;
    if (!more) {
        if (!d->found)
            d->scan.database++;
        d->found = false;
    }
    return !follows;
}

/* Expired keys must go too, because an import of the slot would treat them as present. A client
 * that is blocked on a stream must get MOVED, not the error for a deleted stream. */
static bool drop_quietly(struct slot_drop *d, struct worker *w)
{
    struct ks *ks = w->ks;
    const struct ks before = *ks;
    ks->applying = true;
    ks->on_ready = NULL;
    bool more = drop_piece(d, w);
    ks->applying = before.applying;
    ks->on_ready = before.on_ready;
    return more;
}

/* On whichever lcore let the claim in. */
static void drop_granted(void *arg)
{
    struct slot_drop *d = arg;
    mail_post(&d->worker->mailbox, &d->mail);
}

/* The log lacks the flush, so the old AOF would bring the keys back at the next start. The order
 * comes from a replica that is becoming a primary, and may run before or after that change. */
static void aof_replace(struct worker *w)
{
    if (atomic_load_explicit(&w->node->follows, memory_order_relaxed)) {
        aof_spoil(w->node);
        return;
    }
    aof_break(w->node);
    aof_gap_announce(w);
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
    site_slots_load(&d->worker->node->persistence->site, slice_str(""));
    ks_flush_all(ks);
    aof_replace(d->worker);
    rdb_discard(d->worker);
    tracking_flush(d->worker);
    ks_claim_release(ks, d->claim);
    claim_free(d->claim);
    return false;
}

static void drop_all_run(struct mail *mail, void *receiver)
{
    struct slot_drop *d = (struct slot_drop *)mail;
    if (!drop_all(d, d->worker->ks))
        free(d);
}

/* Takes the orders for slots that this node serves or imports again out of the queue, and starts
 * them, because they would delete the new keys too. */
static void returned_start(struct worker *w, struct slot_drop *first)
{
    const struct cluster_view *view = w->node->cluster ? cluster_view_get(w->node->cluster) : NULL;
    if (!view || view->version == first->view_version)
        return;
    first->view_version = view->version;
    w->last_drop = first;
    for (struct slot_drop *d; (d = w->last_drop->next) != NULL;) {
        unsigned entry = cluster_view_entry(view, d->slot);
        if (cluster_entry_is_ours(entry) || entry & CLUSTER_VIEW_IMPORTING) {
            w->last_drop->next = d->next;
            mail_post(&w->mailbox, &d->mail);
        } else {
            w->last_drop = d;
        }
    }
}

static void drop_end(struct slot_drop *d, struct worker *w)
{
    if (d == w->drops && (w->drops = d->next) != NULL) {
        w->drops->piece_us = d->piece_us;
        w->drops->view_version = d->view_version;
        mail_post(&w->mailbox, &w->drops->mail);
    }
    atomic_fetch_sub_explicit(&w->node->slot_drops[d->slot], 1, memory_order_release);
    free(d);
}

static void drop_run(struct mail *mail, void *receiver)
{
    struct slot_drop *d = (struct slot_drop *)mail;
    struct worker *w = receiver;
    if (jobs_ending(w)) {
        /* Mail that is still queued could neither be found nor be freed safely. */
        if (d != w->drops)
            free(d);
        return;
    }
    if (d == w->drops)
        returned_start(w, d);
    bool more = database_find(d, w->ks->shared);
    if (more && w->now_us != d->piece_us) {
        d->piece_us = w->now_us;
        more = drop_quietly(d, w);
    }
    if (more)
        mail_post(&w->mailbox, &d->mail);
    else
        drop_end(d, w);
}

static void drop_enqueue(struct mail *mail, void *receiver)
{
    struct slot_drop *d = (struct slot_drop *)mail;
    struct worker *w = receiver;
    d->mail.run = drop_run;
    if (!database_find(d, w->ks->shared)) {
        drop_end(d, w);
    } else if (w->drops) {
        w->last_drop = w->last_drop->next = d;
    } else {
        w->drops = w->last_drop = d;
        drop_run(mail, w);
    }
}

void slot_drop_order(struct worker *w, unsigned slot)
{
    struct slot_drop *d = must_calloc(1, sizeof(*d));
    d->mail.run = slot == SLOTS ? drop_all_run : drop_enqueue;
    d->slot = slot;
    d->scan.hash_slot = (uint16_t)slot;
    d->worker = w;
    if (slot < SLOTS)
        atomic_fetch_add_explicit(&w->node->slot_drops[slot], 1, memory_order_relaxed);
    else
        rdb_discard_announce(w->node);
    mail_post(&w->mailbox, &d->mail);
}

void slot_drops_free(struct worker *w)
{
    while (w->drops) {
        struct slot_drop *d = w->drops;
        w->drops = d->next;
        free(d);
    }
}
