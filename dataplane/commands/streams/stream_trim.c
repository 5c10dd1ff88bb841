#include "stream_trim.h"
#include "propagate.h"

/* The entries that a trim with DELREF or ACKED deletes: all up to last, except those that ACKED
 * keeps. As in Redis, "~" only enables LIMIT; the trim does not stop at a node boundary. */
struct trim_plan {
    const struct xstream *s;
    const struct stream_trim_args *args;
    const struct pace *pace;
    struct xstream_id read_by_all; /* ACKED keeps every later entry */
    uint64_t length;               /* of the stream, without the entries chosen so far */
    uint64_t count, prefix;        /* chosen entries; those of them before the first kept one */
    struct xstream_id last;
    bool kept_any;
    uint64_t cost, cost_max; /* planning stops above cost_max */
};

static bool plan_is_complete(const struct trim_plan *p, struct xstream_id next)
{
    const struct xstream_trim *trim = &p->args->trim;
    if (p->cost > p->cost_max || xstream_id_compare(next, p->read_by_all) > 0)
        return true;
    return trim->by == XSTREAM_TRIM_ID ? xstream_id_compare(next, trim->id) >= 0
                                       : p->length <= trim->length;
}

/* Returns true if planning continues with the next node. */
static bool plan_node(struct trim_plan *p, const struct xstream_node *n)
{
    const struct xstream_trim *trim = &p->args->trim;
    struct xstream_entry e;
    if (trim->limit > 0 && p->count + n->live > trim->limit)
        return false;
    for (const uint8_t *end = n->end; (end = xstream_node_next(n, end, &e, p->pace));) {
        p->cost += 1 + (e.deleted ? 0 : p->s->groups.count);
        pace_step(p->pace, 1);
        if (plan_is_complete(p, e.id))
            return false;
        if (e.deleted)
            continue;
        if (p->args->references == STREAM_REFS_ACKED &&
            stream_entry_is_needed(p->s, e.id, p->pace)) {
            p->kept_any = true;
            continue;
        }
        p->count++;
        p->length--;
        p->last = e.id;
        p->prefix += !p->kept_any;
        p->cost += p->kept_any ? STREAM_LOOKUP_COST : 0;
    }
    return true;
}

static void plan_make(struct trim_plan *p)
{
    struct ordered_pos at = ordered_map_first(&p->s->groups);
    p->read_by_all = XSTREAM_ID_MAX;
    for (; at.leaf && p->args->references == STREAM_REFS_ACKED; at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        if (xstream_id_compare(g->last_id, p->read_by_all) < 0)
            p->read_by_all = g->last_id;
        pace_step(p->pace, 1);
    }
    for (at = ordered_map_first(&p->s->nodes); at.leaf; at = ordered_next(at)) {
        struct xstream_node n;
        xstream_node_open(&n, ordered_row(at)->value, xstream_key_id(ordered_row(at)->key),
                          p->pace);
        if (!plan_node(p, &n))
            break;
    }
}

static bool needs_plan(const struct stream_trim_args *t)
{
    return t->trim.by != XSTREAM_TRIM_NONE && t->references != STREAM_REFS_KEEP;
}

/* Returns the cost of references_delete() for all groups, or a value above WORK_ELEMENTS_MAX. It
 * looks up every pending ID up to last, also those of deleted entries. */
static uint64_t references_cost(const struct xstream *s, struct xstream_id last)
{
    const struct ordered_key first = xstream_key(xstream_first_live(s, NULL));
    uint64_t cost = 0;
    for (struct ordered_pos group = ordered_map_first(&s->groups); group.leaf;
         group = ordered_next(group)) {
        const struct xstream_group *g = ordered_row(group)->value;
        struct ordered_pos at = ordered_map_seek(&g->pending, first);
        for (; at.leaf && xstream_id_compare(xstream_key_id(ordered_row(at)->key), last) <= 0;
             at = ordered_next(at)) {
            cost += STREAM_LOOKUP_COST;
            if (cost > WORK_ELEMENTS_MAX)
                return cost;
        }
    }
    return cost;
}

uint64_t stream_trim_call_cost(const struct xstream *s, const struct stream_trim_args *t,
                               uint64_t added)
{
    if (!needs_plan(t))
        return stream_trim_cost(s, &t->trim);
    if (s->coarse || s->groups.count > WORK_ELEMENTS_MAX)
        return UINT64_MAX;
    struct trim_plan p = {
        .s = s, .args = t, .length = s->length + added, .cost_max = WORK_ELEMENTS_MAX};
    plan_make(&p);
    if (t->references != STREAM_REFS_DELETE || p.count == 0 || p.cost > p.cost_max)
        return p.cost;
    /* A trim of all present entries may extend to the one that XADD is about to add. */
    return p.cost + references_cost(s, added > 0 && p.count == s->length ? XSTREAM_ID_MAX : p.last);
}

/* DELREF: removes the entries from id to last from a group's pending list. References to entries
 * that were deleted earlier stay. */
static void references_delete(struct call *c, const struct aggregate *a, struct xstream_group *g,
                              struct xstream_id id, struct xstream_id last)
{
    struct pace pace = call_pacer(c);
    do {
        struct ordered_pos at = ordered_map_seek(&g->pending, xstream_key(id));
        call_pace(c, 4);
        if (!at.leaf)
            return;
        id = xstream_key_id(ordered_row(at)->key);
        if (xstream_id_compare(id, last) > 0)
            return;
        if (xstream_contains(a->object, id, &pace))
            stream_acknowledge(c, a, g, id);
    } while (xstream_id_increment(&id));
}

/* ACKED: deletes the entries up to last that no group needs. Returns their number. */
static uint64_t scattered_delete(struct call *c, const struct aggregate *a, struct xstream_id last)
{
    struct xstream *s = a->object;
    const struct xstream_id max_deleted_id = s->max_deleted_id;
    struct pace pace = call_pacer(c);
    struct xstream_iter it;
    struct xstream_entry e;
    uint64_t count = 0;
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, last, false);
    it.pace = &pace;
    while (xstream_iter_next(&it, &e)) {
        if (stream_entry_is_needed(s, e.id, &pace))
            continue;
        if (xstream_delete(s, e.id, &pace) != XSTREAM_OK)
            break;
        call_says(c, SAY("XDEL"), a->key->name, SAY_ID(e.id));
        count++;
        xstream_iter_init(&it, s, e.id, last, false); /* the node may have moved */
        it.pace = &pace;
    }
    /* Only Redis propagates ACKED, and it does not record these deletions. */
    if (call_is_applied(c))
        s->max_deleted_id = max_deleted_id;
    return count;
}

static uint64_t prefix_delete(struct call *c, const struct aggregate *a,
                              const struct xstream_trim *trim)
{
    struct pace pace = call_pacer(c);
    uint64_t count = trim->by == XSTREAM_TRIM_NONE ? 0 : xstream_trim(a->object, trim, &pace);
    if (count > 0)
        call_says(c, SAY("XTRIM"), a->key->name, SAY("MAXLEN"),
                  SAY_I64((int64_t)stream_of(a)->length));
    return count;
}

uint64_t stream_trim_propagated(struct call *c, const struct aggregate *a,
                                const struct stream_trim_args *t, bool *changed)
{
    struct xstream *s = a->object;
    struct pace pace = call_pacer(c);
    if (!needs_plan(t)) {
        uint64_t count = prefix_delete(c, a, &t->trim);
        *changed |= count > 0;
        return count;
    }
    struct trim_plan p = {
        .s = s, .args = t, .pace = &pace, .length = s->length, .cost_max = UINT64_MAX};
    plan_make(&p);
    if (p.count == 0)
        return 0;
    *changed = true;
    call_says_nothing(c); /* even if memory runs out before the first deletion */
    struct ordered_pos at = ordered_map_first(&s->groups);
    const struct xstream_id first = xstream_first_live(s, &pace);
    for (; at.leaf && t->references == STREAM_REFS_DELETE; at = ordered_next(at))
        references_delete(c, a, ordered_row(at)->value, first, p.last);
    uint64_t count = prefix_delete(
        c, a, &(struct xstream_trim){.by = XSTREAM_TRIM_LENGTH, .length = s->length - p.prefix});
    return count + (p.count > p.prefix ? scattered_delete(c, a, p.last) : 0);
}
