#include "object_defrag.h"
#include "check.h"
#include "frozen_hooks.h"
#include "hash.h"
#include "list.h"
#include "set.h"
#include "xstream.h"
#include "xstream_idmp.h"
#include "zset.h"

/* Finding the nth group or consumer of a stream takes linear time, so later ones are left out. */
#define STREAM_MAPS_MAX 256
/* A stream's first block is moved only if at most so many groups and consumers point into it. */
#define STREAM_RELOCATE_MAPS_MAX 32

/* ---- hashes, sets and sorted sets ---- */

static bool compact_defrag(void **body, struct mover *m)
{
    *body = mover_move(m, *body);
    return true;
}

static bool table_defrag(void **body, struct mover_cursor *c, struct mover *m)
{
    struct dict *dict = *body;
    bool done = dict_defrag(&dict, NULL, c, m);
    *body = dict;
    return done;
}

/* The body of a hash or set. */
static bool body_defrag(struct container *o, struct mover_cursor *c, struct mover *m)
{
    return o->form == FORM_TABLE ? table_defrag(&o->body, c, m) : compact_defrag(&o->body, m);
}

enum { PHASE_DICT, PHASE_SKIPLIST, PHASE_FIELDS };

static bool zset_defrag(struct container *z, struct mover_cursor *c, struct mover *m)
{
    if (z->form != FORM_TABLE)
        return compact_defrag(&z->body, m);
    if (c->phase == PHASE_DICT) {
        if (!c->begun)
            z->body = mover_move(m, z->body);
        struct zset_table *t = z->body;
        if (!dict_defrag(&t->scores, &t->order, c, m))
            return false;
        mover_next_phase(c);
    }
    return skiplist_defrag(&((struct zset_table *)z->body)->order, c, m);
}

/* The fields' TTLs take the phases of a sorted set. */
static bool hash_defrag(struct hash *h, struct mover_cursor *c, struct mover *m)
{
    struct container *o = container_allocated(h);
    if (c->phase < PHASE_FIELDS) {
        if (hash_has_times(h)) {
            o->times_at = (uintptr_t)mover_move(m, hash_ttl(h)) & ((UINT64_C(1) << 56) - 1);
            if (!zset_defrag(container_allocated(hash_ttl(h)), c, m))
                return false;
        }
        *c = (struct mover_cursor){.phase = PHASE_FIELDS};
    }
    return body_defrag(o, c, m);
}

/* ---- streams ---- */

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

static bool stream_defrag(struct xstream *s, struct mover_cursor *c, struct mover *m)
{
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
static struct xstream *stream_relocate(struct xstream *old, struct mover *m)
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

/* ---- all types ---- */

static void *object_relocate(enum obj_type type, void *object, struct mover *m)
{
    if (frozen_has_view(type, object))
        return NULL;
    return type == OBJ_STREAM ? stream_relocate(object, m) : mover_copy(m, object);
}

static bool object_move_parts(enum obj_type type, void *object, struct mover_cursor *c,
                              struct mover *m)
{
    if (frozen_has_view(type, object))
        return true;
    switch (type) {
    case OBJ_HASH:
        return hash_defrag(object, c, m);
    case OBJ_LIST:
        return quicklist_defrag(&((struct list *)object)->elements, c, m);
    case OBJ_ZSET:
        return zset_defrag(object, c, m);
    case OBJ_STREAM:
        return stream_defrag(object, c, m);
    default:
        CHECK(type == OBJ_SET);
        return body_defrag(object, c, m);
    }
}

const struct defrag_ops object_defrag_ops = {object_relocate, object_move_parts};
