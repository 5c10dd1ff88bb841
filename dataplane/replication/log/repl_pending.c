#include "repl_pending.h"
#include <stdlib.h>
#include "reserve.h"

/* The changes of a unit that is not placed yet. */
struct repl_unit_pending {
    struct repl_unplaced change;
    uint16_t slot;
    bool has_slot;
    bool several;    /* slots */
    bool everything; /* counted in everything_open */
};

void repl_pending_stamp(struct worker *w, uint16_t slot, uint64_t seq)
{
    if (!ks_stamp_raise(w->ks, slot, seq))
        repl_seq_raise(&w->repl->log->everything_seq, seq);
}

/* ---- unplaced changes ---- */

static void oldest_publish(struct repl_feed *f)
{
    atomic_store_explicit(&f->oldest_unplaced, f->unplaced ? f->unplaced->number : 0,
                          memory_order_release);
}

void repl_unplaced_add(struct worker *w, struct repl_unplaced *change)
{
    struct repl_feed *f = w->repl;
    *change = (struct repl_unplaced){
        .prev = f->last_unplaced,
        .number = 1 + atomic_fetch_add_explicit(&f->log->unplaced_count, 1, memory_order_relaxed)};
    *(change->prev ? &change->prev->next : &f->unplaced) = change;
    f->last_unplaced = change;
    oldest_publish(f);
}

void repl_unplaced_remove(struct worker *w, struct repl_unplaced *change)
{
    struct repl_feed *f = w->repl;
    *(change->prev ? &change->prev->next : &f->unplaced) = change->next;
    *(change->next ? &change->next->prev : &f->last_unplaced) = change->prev;
    oldest_publish(f);
}

uint64_t repl_dependency_resolve(const struct node *node, uint64_t dependency)
{
    if (dependency < REPL_UNPLACED)
        return dependency;
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct repl_feed *f = node->workers[i]->repl;
        uint64_t oldest = atomic_load_explicit(&f->oldest_unplaced, memory_order_acquire);
        if (oldest != 0 && oldest <= dependency - REPL_UNPLACED)
            return dependency;
    }
    return repl_newest_bundle(node->repl_log);
}

/* ---- a replica ---- */

/* Two, because earlier commands are logged while a batch or a time-sliced command runs. */
void repl_pending_applied(struct worker *w, const struct key *key)
{
    struct repl_log *l = w->repl->log;
    uint64_t seq = repl_log_taken(l) + 2;
    repl_seq_raise(&l->promised_seq, seq);
    if (key)
        repl_pending_stamp(w, key->slot, seq);
    else
        repl_seq_raise(&l->everything_seq, seq);
}

void repl_pending_logged(struct repl_log *l)
{
    while (repl_log_taken(l) < repl_newest_bundle(l))
        repl_log_submit_gap(l, repl_log_take(l), 0);
}

/* ---- units ---- */

static struct repl_unit_pending *unit_pending(struct worker *w)
{
    struct repl_unit *u = &w->repl->unit;
    if (!u->pending) {
        u->pending = must_calloc(1, sizeof(*u->pending));
        repl_unplaced_add(w, &u->pending->change);
    }
    return u->pending;
}

void repl_pending_unit(struct worker *w, uint16_t slot)
{
    const struct repl_unit *u = &w->repl->unit;
    if (likely_true(u->bundle.seq)) {
        repl_pending_stamp(w, slot, u->bundle.seq);
    } else if (u->open) {
        struct repl_unit_pending *p = unit_pending(w);
        p->several |= p->has_slot && p->slot != slot;
        p->has_slot = true;
        p->slot = slot;
    }
}

void repl_pending_change(struct worker *w, uint16_t slot)
{
    repl_on_change(w);
    repl_pending_unit(w, slot);
}

void repl_pending_everything(struct worker *w)
{
    struct repl_unit_pending *p = w->repl->unit.open ? unit_pending(w) : NULL;
    if (!p || p->everything)
        return;
    p->everything = true;
    atomic_fetch_add_explicit(&w->repl->log->everything_open, 1, memory_order_release);
}

void repl_pending_adopt(struct worker *w)
{
    unit_pending(w)->several = true;
}

void repl_pending_end(struct worker *w, uint64_t seq)
{
    struct repl_log *l = w->repl->log;
    struct repl_unit_pending *p = w->repl->unit.pending;
    if (p->several || p->everything)
        repl_seq_raise(&l->everything_seq, seq);
    else if (p->has_slot)
        repl_pending_stamp(w, p->slot, seq);
    if (p->everything)
        atomic_fetch_sub_explicit(&l->everything_open, 1, memory_order_release);
    repl_unplaced_remove(w, &p->change);
    free(p);
}

uint64_t repl_depends_on_unit(struct worker *w)
{
    const struct repl_unit *u = &w->repl->unit;
    if (!u->open || u->bundle.seq)
        return repl_depends_on_log(w->repl->log);
    (void)unit_pending(w);
    return repl_depends_on_all(w->repl->log);
}
