#include "stream_reclaim.h"
#include "blocking.h"
#include "xstream_undo.h"

static int64_t idle_of(const struct call *c, const struct xstream_nack *nack)
{
    int64_t idle = (int64_t)((uint64_t)c->ks->now_ms - (uint64_t)nack->delivered_ms);
    return idle < 0 ? 0 : idle;
}

/* The rank of a pending entry that can never be claimed. */
#define RANK_DELETED ORDERED_RANK_MAX

static uint64_t rank_of(int64_t ms)
{
    if (ms < ORDERED_RANK_MIN)
        return ORDERED_RANK_MIN;
    return (uint64_t)ms < RANK_DELETED ? (uint64_t)ms : RANK_DELETED - 1;
}

/* One pass over the entries that can be claimed. */
struct idle_sweep {
    struct call *c;
    struct xstream_group *g;
    int64_t idle_ms;
    uint64_t max, count;               /* entries; a max of 0 is no limit */
    uint64_t cost, cost_max;           /* in elements (work.h) */
    const struct aggregate *a;         /* only to claim */
    struct xstream_consumer *consumer; /* NULL: only count the entries */
    struct xstream_finder finder;
    bool found_deleted;
};

/* Returns false when out of memory. */
static bool reclaim_one(struct idle_sweep *w, struct xstream_nack *nack,
                        const struct xstream_entry *e)
{
    struct call *c = w->c;
    struct stream_delivery before = {idle_of(c, nack), nack->deliveries};
    if (!xstream_nack_assign(w->a->object, w->g, nack, e->id, w->consumer))
        return false;
    w->consumer->active_ms = c->ks->now_ms;
    xstream_nack_time_set(w->g, nack, e->id, c->ks->now_ms);
    xstream_nack_count(nack);
    reply_stream_delivered(c, e, &before);
    stream_says_pending(c, w->a->key, w->g, e->id, nack);
    call_pace(c, 4);
    return true;
}

static uint64_t idle_visit(void *arg, const struct ordered_row *row)
{
    struct idle_sweep *w = arg;
    struct xstream_nack *nack = row->value;
    if (++w->cost > w->cost_max)
        return ORDERED_SWEEP_STOP;
    call_pace(w->c, 1);
    if (idle_of(w->c, nack) < w->idle_ms)
        return rank_of(nack->delivered_ms);
    struct xstream_id id = xstream_key_id(row->key);
    struct xstream_entry e;
    const uint8_t *previous_node = w->finder.node.lp;
    bool exists = xstream_find(&w->finder, id, &e);
    w->cost += w->finder.node.lp == previous_node ? STREAM_LOOKUP_COST / 4 : STREAM_LOOKUP_COST;
    bool can_be_added = xstream_id_compare(id, w->finder.stream->last_id) > 0;
    if (!exists && !can_be_added) {
        w->found_deleted = true;
        return RANK_DELETED;
    }
    bool counts = exists && (!w->consumer || reclaim_one(w, nack, &e));
    if (counts && ++w->count == w->max)
        return ORDERED_SWEEP_STOP;
    return rank_of(nack->delivered_ms);
}

static void idle_sweep_run(struct idle_sweep *w, const struct xstream *s)
{
    struct pace pace = call_pacer(w->c);
    /* An idle time is never negative, so 0 also selects deliveries in the future. */
    int64_t latest_ms = w->idle_ms == 0 ? INT64_MAX : w->c->ks->now_ms - w->idle_ms;
    w->finder = (struct xstream_finder){.stream = s, .pace = &pace};
    ordered_map_sweep(&w->g->pending, rank_of(latest_ms), idle_visit, w);
    w->finder.pace = NULL;
    if (w->found_deleted && undo_logs_any())
        xstream_undo_ranks(s, w->g);
}

uint64_t stream_reclaim_cost(struct call *c, const struct xstream *s, struct xstream_group *g,
                             int64_t idle_ms, uint64_t max)
{
    if (g->pending.count == 0)
        return 0;
    uint64_t all = stream_lookups_cost(s, g->pending.count);
    if (all <= WORK_ELEMENTS_MAX || s->coarse || call_is_held_to_end(c))
        return all;
    struct idle_sweep dry_run = {
        .c = c, .g = g, .idle_ms = idle_ms, .max = max, .cost_max = WORK_ELEMENTS_MAX};
    idle_sweep_run(&dry_run, s);
    return dry_run.cost;
}

bool stream_reclaim_any(struct call *c, const struct xstream *s, struct xstream_group *g,
                        int64_t idle_ms)
{
    struct idle_sweep w = {.c = c, .g = g, .idle_ms = idle_ms, .max = 1, .cost_max = UINT64_MAX};
    idle_sweep_run(&w, s);
    return w.count > 0;
}

uint64_t stream_reclaim(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_consumer *consumer, const struct stream_reclaim *what)
{
    struct idle_sweep w = {.c = c,
                           .g = g,
                           .idle_ms = what->idle_ms,
                           .max = what->max,
                           .cost_max = UINT64_MAX,
                           .a = a,
                           .consumer = consumer};
    idle_sweep_run(&w, a->object);
    return w.count;
}
