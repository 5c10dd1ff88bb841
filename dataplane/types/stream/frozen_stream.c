/* Frozen views of streams: the nodes. The walk merges the live nodes with those that writers have
 * saved, by ID. A saved node overrides the live one, and an empty one hides it. */
#include <stdlib.h>
#include "frozen_private.h"
#include "xstream.h"
#include "xstream_idmp.h"

/* Returns a stream with the counters and settings of s, or NULL when out of memory. */
static struct xstream *head_copy(const struct xstream *s)
{
    struct xstream *copy = xstream_new();
    if (!copy)
        return NULL;
    copy->length = s->length;
    copy->entries_added = s->entries_added;
    copy->first_id = s->first_id;
    copy->last_id = s->last_id;
    copy->max_deleted_id = s->max_deleted_id;
    if (!s->idmp)
        return copy;
    copy->idmp = idmp_new(s->idmp->duration_s, s->idmp->maxsize);
    if (!copy->idmp) {
        xstream_free(copy);
        return NULL;
    }
    copy->idmp->added = s->idmp->added;
    copy->idmp->duplicates = s->idmp->duplicates;
    return copy;
}

static struct frozen_mark *mark_of(enum obj_type type, void *object)
{
    return &((struct xstream *)object)->mark;
}

static void begin(struct frozen *f)
{
    struct xstream *s = f->object;
    struct ordered_pos last = ordered_map_last(&s->nodes);
    f->info.has_released = s->released > 0;
    f->info.copy = head_copy(s);
    f->failed = !f->info.copy;
    if (last.leaf)
        f->stream.last_id = xstream_key_id(ordered_row(last)->key);
    ordered_map_init(&f->stream.saved, false, &f->kept_bytes);
    f->sweep.phase = SWEEP_GROUP;
    if (s->idmp)
        s->idmp->mark = &s->mark;
}

/* Returns an empty item if the node is absent or has no live entry. */
static struct frozen_item item_of(struct xstream_id id, const uint8_t *lp)
{
    size_t bytes = lp && !xstream_node_is_empty(lp) ? listpack_bytes(lp) : 0;
    return (struct frozen_item){.name = slice_from(lp, bytes), .id = id};
}

static struct xstream_id id_at(struct ordered_pos at)
{
    return xstream_key_id(ordered_row(at)->key);
}

static void node_read(struct frozen *f)
{
    const struct xstream *s = f->object;
    struct ordered_pos live = ordered_map_seek(&s->nodes, xstream_key(f->stream.next_id));
    struct ordered_pos saved = ordered_map_first(&f->stream.saved);
    CHECK(live.leaf || saved.leaf);
    bool is_saved =
        saved.leaf && (!live.leaf || xstream_id_compare(id_at(saved), id_at(live)) <= 0);
    struct xstream_id id = id_at(is_saved ? saved : live);
    if (is_saved) {
        struct frozen_piece *piece = ordered_map_remove(&f->stream.saved, xstream_key(id));
        if (piece->item.name.len > 0)
            frozen_queue(f, piece);
        else
            frozen_piece_free(f, piece);
    } else {
        struct frozen_item item = item_of(id, ordered_row(live)->value);
        if (item.name.len > 0)
            frozen_read(f, &item);
    }
    f->budget -= FROZEN_ITEM_COST;
    f->stream.next_id = id;
    (void)xstream_id_increment(&f->stream.next_id);
}

static void walk(struct frozen *f)
{
    if (f->sweep.phase != SWEEP_DONE) {
        frozen_groups_sweep(f);
        return;
    }
    while (f->left > 0 && f->budget > 0 && !f->failed)
        node_read(f);
}

static void node_save(struct frozen *f, struct xstream_id id, const uint8_t *lp)
{
    frozen_complete(f, lp);
    if (f->left == 0 || xstream_id_compare(id, f->stream.next_id) < 0 ||
        xstream_id_compare(id, f->stream.last_id) > 0 ||
        ordered_map_find(&f->stream.saved, xstream_key(id)))
        return;
    struct frozen_item item = item_of(id, lp);
    struct frozen_piece *piece = frozen_piece_copy(f, &item);
    if (piece && ordered_map_insert(&f->stream.saved, xstream_key(id), piece) != ORDERED_INSERTED) {
        frozen_piece_free(f, piece);
        f->failed = true;
    }
}

void frozen_stream_save(const struct frozen_mark *mark, struct xstream_id id, const uint8_t *lp)
{
    frozen_lock(mark);
    FROZEN_EACH (f, mark)
        node_save(f, id, lp);
    frozen_unlock(mark);
}

static bool free_some(struct frozen *f, uint32_t budget)
{
    struct ordered_row row;
    free(f->sweep.group.bytes);
    free(f->sweep.name.bytes);
    f->sweep = (struct frozen_sweep){0};
    for (; budget > 0 && ordered_map_pop(&f->stream.saved, &row); budget--)
        frozen_piece_free(f, row.value);
    return f->stream.saved.count == 0;
}

const struct frozen_ops frozen_stream_ops = {mark_of, begin, walk, free_some};
