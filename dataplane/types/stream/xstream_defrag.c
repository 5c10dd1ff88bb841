#include "object_defrag.h"
#include "xstream_idmp.h"
#include "xstream_type.h"

/* Finding the nth group or consumer of a stream takes linear time, so later ones are left out. */
#define STREAM_MAPS_MAX 256
/* A stream's first block is moved only if at most so many groups and consumers point into it. */
#define STREAM_RELOCATE_MAPS_MAX 32

static void stream_node_move(struct ordered_row *row, struct mover *m)
{
    row->value = mover_move(m, row->value);
}

static void nack_move(struct ordered_row *row, struct mover *m)
{
    struct xstream_nack *nack = mover_wants(m, row->value) ? mover_copy(m, row->value) : NULL;
    if (!nack)
        return;
    if (nack->consumer)
        ordered_row(ordered_map_seek(&nack->consumer->pending, row->key))->value = nack;
    mover_release(row->value);
    row->value = nack;
    m->budget -= 8;
}

/* Returns NULL if there are not so many. */
static void *map_value_at(const struct ordered_map *map, uint32_t index, struct mover *m)
{
    if (index >= map->count || index >= STREAM_MAPS_MAX)
        return NULL;
    struct ordered_pos at = ordered_map_first(map);
    m->budget -= 1 + (int32_t)(index / 8);
    while (index-- > 0)
        at = ordered_next(at);
    return ordered_row(at)->value;
}

/* Consumer 0 stands for the group's own map of pending entries. Groups and consumers themselves
 * stay in place, because maps borrow their names and pending entries point to them. */
static bool groups_defrag(struct xstream *s, struct mover_cursor *c, struct mover *m)
{
    do {
        struct xstream_group *g = map_value_at(&s->groups, c->group, m);
        if (!g)
            return true;
        struct xstream_consumer *consumer =
            c->consumer > 0 ? map_value_at(&g->consumers, c->consumer - 1, m) : NULL;
        if (c->consumer > 0 && !consumer) {
            *c = (struct mover_cursor){.phase = c->phase, .group = c->group + 1};
            continue;
        }
        if (consumer ? !ordered_map_defrag(&consumer->pending, c, m, NULL)
                     : !ordered_map_defrag(&g->pending, c, m, nack_move))
            return false;
        c->consumer++;
        c->begun = false;
    } while (mover_has_budget(m));
    return false;
}

bool xstream_move_parts(void *object, struct mover_cursor *c, struct mover *m)
{
    struct xstream *s = object;
    if (c->phase == 0) {
        if (!ordered_map_defrag(&s->nodes, c, m, stream_node_move))
            return false;
        mover_next_phase(c);
    }
    return groups_defrag(s, c, m);
}

static bool stream_has_few_maps(const struct xstream *s)
{
    size_t maps = s->groups.count;
    for (struct ordered_pos at = ordered_map_first(&s->groups);
         at.leaf && maps <= STREAM_RELOCATE_MAPS_MAX; at = ordered_next(at))
        maps += ((const struct xstream_group *)ordered_row(at)->value)->consumers.count;
    return maps <= STREAM_RELOCATE_MAPS_MAX;
}

/* Every map of a stream points to the stream's byte count. */
void *xstream_relocate(void *old, struct mover *m)
{
    struct xstream *s = stream_has_few_maps(old) ? mover_copy(m, old) : NULL;
    if (!s)
        return NULL;
    s->nodes.mem_bytes = s->groups.mem_bytes = &s->mem_bytes;
    if (s->idmp)
        s->idmp->mark = NULL;
    for (struct ordered_pos i = ordered_map_first(&s->groups); i.leaf; i = ordered_next(i)) {
        struct xstream_group *g = ordered_row(i)->value;
        g->pending.mem_bytes = g->consumers.mem_bytes = &s->mem_bytes;
        for (struct ordered_pos j = ordered_map_first(&g->consumers); j.leaf; j = ordered_next(j))
            ((struct xstream_consumer *)ordered_row(j)->value)->pending.mem_bytes = &s->mem_bytes;
    }
    return s;
}
