#include "stream_reclaim.h"
#include "blocking.h"

static int64_t idle_of(const struct call *c, const struct xstream_nack *nack)
{
    int64_t idle = (int64_t)((uint64_t)c->ks->now_ms - (uint64_t)nack->delivered_ms);
    return idle < 0 ? 0 : idle;
}

/* Returns false if no entry can be idle enough: none was delivered before g->oldest_ms. */
static bool may_have_idle(const struct call *c, const struct xstream_group *g, int64_t idle_ms)
{
    return g->pending.count > 0 && c->ks->now_ms - g->oldest_ms >= idle_ms;
}

uint64_t stream_reclaim_cost(struct call *c, const struct xstream *s, const struct xstream_group *g,
                             int64_t idle_ms, uint64_t max)
{
    if (!may_have_idle(c, g, idle_ms))
        return 0;
    uint64_t all = stream_lookups_cost(s, g->pending.count), cost = 0;
    if (all <= WORK_ELEMENTS_MAX || max == 0 || call_is_held_to_end(c) ||
        stream_lookups_cost(s, max) > WORK_ELEMENTS_MAX)
        return all;
    /* The scan ends after max entries, so a bounded dry run shows whether it is short. */
    int64_t oldest_ms = c->ks->now_ms;
    struct ordered_pos at = ordered_map_first(&g->pending);
    for (; at.leaf && max > 0 && cost <= WORK_ELEMENTS_MAX; at = ordered_next(at), cost++) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        bool idle = idle_of(c, nack) >= idle_ms;
        if (!idle && nack->delivered_ms >= oldest_ms)
            continue;
        cost += stream_lookups_cost(s, 1);
        if (xstream_contains(s, xstream_key_id(ordered_row(at)->key), NULL)) {
            max -= idle;
            oldest_ms = nack->delivered_ms;
        }
    }
    return cost;
}

bool stream_reclaim_find(struct call *c, const struct xstream *s, struct xstream_group *g,
                         int64_t idle_ms, struct xstream_id *first)
{
    struct pace pace = call_pacer(c);
    int64_t oldest_ms = c->ks->now_ms;
    if (!may_have_idle(c, g, idle_ms))
        return false;
    for (struct ordered_pos at = ordered_map_first(&g->pending); at.leaf; at = ordered_next(at)) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        call_pace(c, 1);
        if (nack->delivered_ms >= oldest_ms && idle_ms > 0)
            continue;
        if (!xstream_contains(s, id, &pace))
            continue; /* deleted entries are never claimed */
        if (idle_of(c, nack) >= idle_ms) {
            *first = id;
            return true;
        }
        oldest_ms = nack->delivered_ms;
    }
    if (!call_is_of_script(c)) /* a script may be rolled back */
        g->oldest_ms = oldest_ms;
    return false;
}

/* Returns false if the entry has been deleted, or when out of memory. */
static bool reclaim_one(struct call *c, struct xstream *s, struct xstream_group *g,
                        const struct ordered_row *row, struct xstream_consumer *consumer)
{
    struct xstream_nack *nack = row->value;
    struct xstream_id id = xstream_key_id(row->key);
    struct stream_delivery before = {idle_of(c, nack), nack->deliveries};
    struct xstream_iter it;
    struct xstream_entry e;
    struct pace pace = call_pacer(c);
    xstream_iter_init(&it, s, id, id, false);
    it.pace = &pace;
    if (!xstream_iter_next(&it, &e) || !xstream_nack_assign(s, g, nack, id, consumer))
        return false;
    nack->delivered_ms = consumer->active_ms = c->ks->now_ms;
    xstream_nack_count(nack);
    reply_stream_delivered(c, &e, &before);
    return true;
}

uint64_t stream_reclaim(struct call *c, const struct aggregate *a, struct xstream_group *g,
                        struct xstream_consumer *consumer, const struct stream_reclaim *what)
{
    uint64_t count = 0;
    struct ordered_pos at = ordered_map_seek(&g->pending, xstream_key(what->first));
    for (; at.leaf && (what->max == 0 || count < what->max); at = ordered_next(at)) {
        struct xstream_nack *nack = ordered_row(at)->value;
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        call_pace(c, 4);
        if (idle_of(c, nack) < what->idle_ms ||
            !reclaim_one(c, a->object, g, ordered_row(at), consumer))
            continue;
        stream_says_pending(c, a->key, g, id, nack);
        count++;
    }
    return count;
}
