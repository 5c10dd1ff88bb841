/* Frozen views of streams: groups, consumers, pending entries and idempotent producers.
 *
 * The readers of these parts need random access, so the view builds a private stream of them. Each
 * part is copied by the sweep, or by a writer that is about to change it, whichever comes first. A
 * live part that is neither in the copy nor noted as new is unchanged since the view was opened. */
#include <stdlib.h>
#include <string.h>
#include "frozen_private.h"
#include "xstream.h"
#include "xstream_idmp.h"

#define PART_COST (2 * FROZEN_ITEM_COST)

static bool is_sweeping(const struct frozen *f)
{
    return f->sweep.phase != SWEEP_DONE;
}

static bool is_new(const struct frozen *f, const void *part)
{
    return f->notes && dict_find(f->notes, slice_from(&part, sizeof(part)), NULL);
}

/* ---- copying one part; those that return the copy return NULL for a new part or on failure ----
 */

static struct xstream_group *group_copy(struct frozen *f, const struct xstream_group *g)
{
    struct slice name = slice_from(g->name, g->name_len);
    if (is_new(f, g))
        return NULL;
    struct xstream_group *copy = xstream_group_find(f->info.copy, name);
    if (!copy)
        copy = xstream_group_new(f->info.copy, name, g->last_id, g->entries_read);
    f->failed |= !copy;
    return copy;
}

static struct xstream_consumer *consumer_copy(struct frozen *f, struct xstream_group *group,
                                              const struct xstream_consumer *consumer)
{
    struct slice name = slice_from(consumer->name, consumer->name_len);
    if (!group || is_new(f, consumer))
        return NULL;
    struct xstream_consumer *copy = xstream_consumer_find(group, name);
    if (copy)
        return copy;
    copy = xstream_consumer_new(f->info.copy, group, name, consumer->seen_ms);
    if (copy)
        copy->active_ms = consumer->active_ms;
    f->failed |= !copy;
    return copy;
}

static void nack_copy(struct frozen *f, struct xstream_group *group, struct xstream_id id,
                      const struct xstream_nack *nack)
{
    if (!group || is_new(f, nack) || xstream_nack_find(group, id))
        return;
    struct xstream_consumer *owner =
        nack->consumer ? consumer_copy(f, group, nack->consumer) : NULL;
    struct xstream_nack *copy = f->failed ? NULL : xstream_nack_new(f->info.copy, group, id, owner);
    if (!copy) {
        f->failed = true;
        return;
    }
    copy->delivered_ms = nack->delivered_ms;
    copy->deliveries = nack->deliveries;
}

/* A producer has at most IDMP_MAXSIZE_MAX records, which are copied together. */
static void producer_copy(struct frozen *f, const struct idmp_producer *p)
{
    struct xstream_idmp *to = ((struct xstream *)f->info.copy)->idmp;
    struct slice name = slice_from(p->name, p->name_len);
    if (!to || is_new(f, p) || ordered_map_find(&to->producers, ordered_key_name(name)))
        return;
    for (const struct idmp_record *r = p->oldest; r && !f->failed; r = r->newer) {
        f->failed = !idmp_insert(to, name, slice_from(r->iid, r->iid_len), r->id);
        f->budget -= PART_COST;
    }
}

/* ---- the sweep; positions are keys, because writers change the maps between its steps ---- */

static void name_reset(struct frozen_name *name)
{
    free(name->bytes);
    *name = (struct frozen_name){0};
}

static struct ordered_key name_key(const struct frozen_name *name)
{
    return ordered_key_name(slice_from(name->bytes, name->len));
}

/* Advances *name to the next row of the map, and returns its value. Returns NULL at the end. */
static void *name_next(struct frozen *f, const struct ordered_map *map, struct frozen_name *name)
{
    struct ordered_pos at = {0};
    if (name->bytes)
        at = ordered_map_seek_back(map, name_key(name));
    at = at.leaf ? ordered_next(at) : ordered_map_first(map);
    name_reset(name);
    if (!at.leaf)
        return NULL;
    struct slice next = ordered_name(ordered_row(at)->key);
    *name = (struct frozen_name){malloc(next.len + 1), next.len};
    if (!name->bytes) {
        f->failed = true;
        return NULL;
    }
    memcpy(name->bytes, next.data, next.len);
    return ordered_row(at)->value;
}

static void consumers_step(struct frozen *f, const struct xstream_group *g,
                           struct xstream_group *copy)
{
    struct frozen_sweep *sweep = &f->sweep;
    const struct xstream_consumer *consumer = name_next(f, &g->consumers, &sweep->name);
    if (consumer) {
        (void)consumer_copy(f, copy, consumer);
        return;
    }
    /* The bound keeps the sweep from following the entries that consumers go on reading. */
    struct ordered_pos last = ordered_map_last(&g->pending);
    sweep->phase = last.leaf ? SWEEP_PENDING : SWEEP_GROUP;
    sweep->next_id = XSTREAM_ID_ZERO;
    if (last.leaf)
        sweep->last_id = xstream_key_id(ordered_row(last)->key);
}

static void pending_step(struct frozen *f, const struct xstream_group *g,
                         struct xstream_group *copy)
{
    struct frozen_sweep *sweep = &f->sweep;
    struct ordered_pos at = ordered_map_seek(&g->pending, xstream_key(sweep->next_id));
    for (; at.leaf && !f->failed; at = ordered_next(at), f->budget -= PART_COST) {
        sweep->next_id = xstream_key_id(ordered_row(at)->key);
        if (xstream_id_compare(sweep->next_id, sweep->last_id) > 0)
            break;
        if (f->budget < 0)
            return;
        nack_copy(f, copy, sweep->next_id, ordered_row(at)->value);
    }
    sweep->phase = SWEEP_GROUP;
}

static void group_step(struct frozen *f, const struct xstream *s)
{
    struct frozen_sweep *sweep = &f->sweep;
    const struct xstream_group *g = ordered_map_find(&s->groups, name_key(&sweep->group));
    struct xstream_group *copy = g ? group_copy(f, g) : NULL;
    if (!copy) { /* the command that deleted the group has copied its parts */
        name_reset(&sweep->name);
        sweep->phase = SWEEP_GROUP;
    } else if (sweep->phase == SWEEP_CONSUMERS) {
        consumers_step(f, g, copy);
    } else {
        pending_step(f, g, copy);
    }
}

static void producers_step(struct frozen *f, const struct xstream *s)
{
    struct frozen_sweep *sweep = &f->sweep;
    const struct xstream *copy = f->info.copy;
    const struct idmp_producer *p =
        copy->idmp ? name_next(f, &s->idmp->producers, &sweep->name) : NULL;
    if (p)
        producer_copy(f, p);
    else
        sweep->phase = SWEEP_DONE;
}

void frozen_groups_sweep(struct frozen *f)
{
    struct frozen_sweep *sweep = &f->sweep;
    const struct xstream *s = f->object;
    for (; is_sweeping(f) && f->budget > 0 && !f->failed; f->budget -= PART_COST) {
        if (sweep->phase == SWEEP_GROUP)
            sweep->phase =
                name_next(f, &s->groups, &sweep->group) ? SWEEP_CONSUMERS : SWEEP_PRODUCERS;
        else if (sweep->phase == SWEEP_PRODUCERS)
            producers_step(f, s);
        else
            group_step(f, s);
    }
}

/* ---- writers ---- */

void frozen_group_save(const struct frozen_mark *mark, const struct xstream_group *g)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f))
            (void)group_copy(f, g);
    frozen_unlock(mark);
}

void frozen_consumer_save(const struct frozen_mark *mark, const struct xstream_group *g,
                          const struct xstream_consumer *consumer)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f))
            (void)consumer_copy(f, group_copy(f, g), consumer);
    frozen_unlock(mark);
}

void frozen_nack_save(const struct frozen_mark *mark, const struct xstream_group *g,
                      struct xstream_id id, const struct xstream_nack *nack)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f))
            nack_copy(f, group_copy(f, g), id, nack);
    frozen_unlock(mark);
}

void frozen_producer_save(const struct frozen_mark *mark, const struct idmp_producer *p)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f))
            producer_copy(f, p);
    frozen_unlock(mark);
}

enum ordered_result frozen_part_insert(const struct frozen_mark *mark, struct ordered_map *map,
                                       struct ordered_key key, void *part)
{
    if (!mark || !frozen_any(mark))
        return ordered_map_insert(map, key, part);
    frozen_lock(mark);
    enum ordered_result result = ordered_map_insert(map, key, part);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f) && result == ORDERED_INSERTED)
            frozen_note(f, slice_from(&part, sizeof(part)), slice_from(NULL, 0));
    frozen_unlock(mark);
    return result;
}

void *frozen_part_remove(const struct frozen_mark *mark, struct ordered_map *map,
                         struct ordered_key key)
{
    if (!mark || !frozen_any(mark))
        return ordered_map_remove(map, key);
    frozen_lock(mark);
    void *part = ordered_map_remove(map, key);
    FROZEN_EACH (f, mark)
        if (is_sweeping(f) && f->notes)
            (void)dict_delete(f->notes, slice_from(&part, sizeof(part)));
    frozen_unlock(mark);
    return part;
}
