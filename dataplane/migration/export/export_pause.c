/* The write pause of the moving slots: every lcore stops admitting their writes, and a write
 * barrier waits for those that were admitted and for the blocked clients that they serve. The slots
 * are sealed inside that barrier (slot_pause.h). */
#include <stdlib.h>
#include <string.h>
#include "barrier.h"
#include "export_private.h"
#include "persistence_worker.h"
#include "upcalls.h"
#include "visit.h"

void export_gate_update(struct export *x)
{
    bool waits = x->overfull || x->contended || x->pausing;
    enum slot_pause gate = x->sealed ? SLOTS_SEALED : waits ? SLOTS_PAUSED : SLOTS_OPEN;
    if (gate != x->gate)
        slot_pause_order(x->worker->node, x->job->slots, gate);
    x->gate = gate;
}

/* The barrier ends with a visit, so every lcore has the seal before any writer continues. */
static void in_barrier(void *arg, uint64_t log_end)
{
    struct export *x = arg;
    x->answered = true;
    if (x->failed || ks_claims_ahead(x->worker->ks))
        return; /* a blocked client has yet to take its element */
    x->sealed = true;
    export_gate_update(x);
}

/* Returns a position as it holds at the target, which reconciles the slots before it follows. */
static struct site_position position_for_target(struct site_position at)
{
    if (at.state == SITE_SLOT_SEALED) /* the target seals its slots by itself */
        return (struct site_position){.state = SITE_SLOT_NONE};
    if (at.state == SITE_SLOT_FOLLOWS)
        at.state = SITE_SLOT_STALE;
    if (at.final_generation != 0)
        at.local = at.source;
    at.final_generation = 0;
    return at;
}

static void record_send(struct export *x, const struct site_position *at,
                        const struct hash_slot_set *slots)
{
    struct text record = {};
    site_record_print(&record, at, slots->words);
    EXPORT_COMMAND(x, slice_str("PING"), slice_from(record.data, record.len));
    free(record.data);
}

/* Without these marks, the target would tolerate a lost tail that holds a slot's arrival. */
static void reconciled_marks_send(struct export *x, struct site_slots *table)
{
    struct site_position at = {.state = SITE_SLOT_FOLLOWS, .epoch = SITE_EPOCH_MOVE};
    struct hash_slot_set slots = {};
    bool has_slots = false;
    for (unsigned slot = 0; slot < SLOTS && !x->failed; slot++) {
        struct site_offset mark;
        if (!(x->job->slots[slot / 64] >> slot % 64 & 1) ||
            !site_slot_reconciled_get(table, slot, &mark))
            continue;
        if (has_slots && (mark.offset != at.source.offset || strcmp(mark.id, at.source.id) != 0)) {
            record_send(x, &at, &slots);
            slots = (struct hash_slot_set){};
        }
        at.source = mark;
        hash_slot_set_add(&slots, slot, slot);
        has_slots = true;
    }
    if (has_slots)
        record_send(x, &at, &slots);
}

/* A standby passes the slots' positions on (site_slots.h). The target keeps those of the job's
 * slots, and earlier versions ignore them. */
static void positions_send(struct export *x)
{
    struct site_slots *table = &x->worker->node->persistence->site;
    if (atomic_load_explicit(&table->epoch, memory_order_relaxed) == 0)
        return;
    reconciled_marks_send(x, table);
    for (unsigned first = 0, last; first < SLOTS && !x->failed; first = last + 1) {
        struct site_position at;
        struct hash_slot_set range = {0};
        uint64_t any = 0;
        last = site_slots_get(table, first, &at);
        hash_slot_set_add(&range, first, last);
        for (unsigned i = first / 64; i <= last / 64; i++)
            any |= range.words[i] & x->job->slots[i];
        if (any == 0)
            continue;
        at = position_for_target(at);
        record_send(x, &at, &range);
    }
}

void export_pause(struct export *x)
{
    x->pausing = true;
    export_gate_update(x);
    export_visit(x);
    while (!x->sealed && !x->failed) {
        write_barrier(x->worker, in_barrier, x);
        export_await(x);
    }
    export_changes_sync(x);
    positions_send(x);
    x->paused = true;
    if (export_out_check(x))
        export_report(x, EXPORT_PAUSED);
}

static void on_redirected(struct worker *w, void *arg)
{
}

void export_resume(struct export *x)
{
    if (x->paused)
        workers_visit(x->worker, upcalls.follow_view, on_redirected, NULL);
    x->pausing = x->sealed = false;
    export_gate_update(x);
}
