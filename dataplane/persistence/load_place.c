#include "load_place.h"
#include <stdlib.h>
#include "check.h"
#include "functions.h"
#include "persistence_worker.h"
#include "reserve.h"
#include "tracking.h"
#include "upcalls.h"
#include "visit.h"

struct placing {
    struct worker *worker;
    struct load_result *result;
    bool (*wanted)(void *arg); /* NULL: always */
    write_still_fn placed;
    void *arg;
    struct write_barrier *barrier;
    uint64_t log_end;
};

static void stamp_take(struct site_slots *site, const struct rdb_load_info *info)
{
    struct site_stamp stamp = {.origin = SITE_STAMP_SNAPSHOT};
    if (info->written_s > 0 && info->written_s < INT64_MAX / 1000)
        stamp.time_ms = info->written_s * 1000;
    if (info->repl_offset >= 0 && strspn(info->repl_id, "0123456789abcdef") == REPL_ID_SIZE) {
        memcpy(stamp.at.id, info->repl_id, REPL_ID_SIZE);
        stamp.at.offset = (uint64_t)info->repl_offset;
    }
    site_stamp_set(site, &stamp);
}

static void exchange(struct placing *p)
{
    struct load_result *result = p->result;
    struct site_slots *site = &p->worker->node->persistence->site;
    site_slots_load(site, slice_str("")); /* readers are not stopped */
    (void)ks_lock_many(p->worker->ks, NULL, 0, true);
    ks_replace_all(p->worker->ks, result->data);
    tracking_flush(p->worker);
    ks_unlock_many(p->worker->ks);
    keyspace_free(result->data);
    result->data = NULL;
    functions_replace(p->worker->node->persistence, result->info.functions);
    result->info.functions = NULL;
    upcalls.scripts->replace(p->worker->node, result->info.scripts);
    if (p->worker->node->cluster)
        slot_moves_replace(&p->worker->node->persistence->moves, result->info.moves);
    else
        slot_move_list_free(result->info.moves); /* a standalone node serves all slots */
    result->info.moves = NULL;
    if (result->info.site && p->worker->node->cluster)
        site_slots_load(site, slice_str(result->info.site));
    stamp_take(site, &result->info);
    copy_tracker_fix(&p->worker->node->repl.copy, result->info.copy);
}

static void placing_end(struct placing *p)
{
    p->placed(p->arg, p->log_end);
    write_barrier_end(p->barrier);
    free(p);
}

/* ---- if SWAPDB has changed the database layout, clients are paused during the exchange ---- */

static void on_layout_updated(struct worker *w, void *arg)
{
    clients_hold_back(w->node, false);
    placing_end(arg);
}

static void on_clients_paused(struct worker *w, void *arg)
{
    exchange(arg);
    workers_visit(w, w->databases_moved, on_layout_updated, arg);
}

static void place_in_barrier(void *arg, uint64_t log_end)
{
    struct placing *p = arg;
    struct worker *w = p->worker;
    p->log_end = log_end;
    if (p->wanted && !p->wanted(p->arg)) {
        write_barrier_end(p->barrier);
        free(p);
    } else if (ks_lies_as(p->result->data, w->ks->shared)) {
        exchange(p);
        placing_end(p);
    } else {
        clients_hold_back(w->node, true);
        workers_visit(w, NULL, on_clients_paused, p);
    }
}

struct placing *load_place(struct worker *w, struct load_result *result, write_still_fn placed,
                           void *arg)
{
    return load_place_if(w, result, NULL, placed, arg);
}

struct placing *load_place_if(struct worker *w, struct load_result *result,
                              bool (*wanted)(void *arg), write_still_fn placed, void *arg)
{
    struct placing *p = must_malloc(sizeof(*p));
    *p = (struct placing){
        .worker = w, .result = result, .wanted = wanted, .placed = placed, .arg = arg};
    p->barrier = write_barrier_alone_begin(w, place_in_barrier, p);
    return p;
}

/* ---- dropping the dataset before the new one is loaded ---- */

static void drop_old(struct worker *w, void *arg)
{
    struct placing *d = arg;
    ks_flush_all(w->ks);
    tracking_flush(w);
    functions_replace(w->node->persistence, NULL);
    upcalls.scripts->replace(w->node, NULL);
    slot_moves_replace(&w->node->persistence->moves, NULL);
    site_slots_load(&w->node->persistence->site, slice_str(""));
    copy_tracker_fix(&w->node->repl.copy, (struct copy_position){0});
    d->placed(d->arg, d->log_end);
    clients_hold_back(w->node, false);
    write_barrier_end(d->barrier);
    free(d);
}

/* A write barrier does not stop readers. A read that was already admitted would report the dropped
 * keys as missing, so all clients are paused until dropped() has marked the dataset as gone. */
static void drop_in_barrier(void *arg, uint64_t log_end)
{
    struct placing *d = arg;
    d->log_end = log_end;
    clients_hold_back(d->worker->node, true);
    workers_visit(d->worker, NULL, drop_old, d);
}

struct placing *load_drop_old(struct worker *w, write_still_fn dropped, void *arg)
{
    struct placing *d = must_malloc(sizeof(*d));
    *d = (struct placing){.worker = w, .placed = dropped, .arg = arg};
    d->barrier = write_barrier_alone_begin(w, drop_in_barrier, d);
    return d;
}

void placing_abandon(struct placing *p)
{
    write_barrier_drop(p->barrier);
    free(p);
}
