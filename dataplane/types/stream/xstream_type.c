/* The operations of streams (object_type.h). An item is a node. */
#include "xstream_type.h"
#include "digest_sink.h"
#include "xstream_idmp.h"

static size_t xstream_count(const struct xstream *s)
{
    return s->length;
}

static enum obj_encoding xstream_encoding(const struct xstream *s)
{
    return xstream_is_extended(s) ? ENC_STREAM_EXTENDED : ENC_STREAM;
}

OBJECT_ADAPTERS(xstream, OBJ_STREAM)

static size_t parts(const void *object)
{
    return xstream_parts(object);
}

static int64_t due_ms(const void *object)
{
    return xstream_due_ms(object);
}

static uint32_t expire(void *object, int64_t now_ms, uint32_t max)
{
    return idmp_expire(((struct xstream *)object)->idmp, now_ms, max);
}

static const char *encoding_name(enum obj_encoding encoding)
{
    return "stream";
}

static size_t node_count(const void *object)
{
    const struct xstream *s = object;
    return s->nodes.count - s->empty_nodes;
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    if (!it->started)
        it->row = ordered_map_first(&((const struct xstream *)it->object)->nodes);
    while (it->row.leaf && xstream_node_is_empty(ordered_row(it->row)->value))
        it->row = ordered_next(it->row);
    if (!it->row.leaf)
        return false;
    const struct ordered_row *row = ordered_row(it->row);
    *item = (struct frozen_item){.name = slice_from(row->value, listpack_bytes(row->value)),
                                 .id = xstream_key_id(row->key)};
    it->row = ordered_next(it->row);
    return true;
}

/* ---- digests ---- */

/* Accounts for one element. Returns false if the sink has stopped. */
static bool continues(const struct digest_sink *sink)
{
    pace_step(sink->pace, 1);
    return !sink->stopped;
}

static void group_digest(struct digest_sink *sink, const struct xstream_group *g)
{
    sink->bytes(sink, slice_from(g->name, g->name_len));
    sink->id(sink, g->last_id);
    sink->number(sink, (uint64_t)g->entries_read);
    sink->number(sink, g->consumers.count);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf && !sink->stopped;
         at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        sink->bytes(sink, slice_from(consumer->name, consumer->name_len));
    }
    sink->number(sink, g->pending.count);
    for (struct ordered_pos at = ordered_map_first(&g->pending); at.leaf && continues(sink);
         at = ordered_next(at)) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        sink->id(sink, xstream_key_id(ordered_row(at)->key));
        if (nack->consumer)
            sink->bytes(sink, slice_from(nack->consumer->name, nack->consumer->name_len));
        sink->number(sink, (uint64_t)nack->delivered_ms);
        sink->number(sink, nack->deliveries);
    }
}

static bool record_outlives(const struct xstream_idmp *t, const struct idmp_record *r,
                            int64_t time_ms)
{
    return r->id.ms > INT64_MAX / 2 || (int64_t)r->id.ms + 1000 * (int64_t)t->duration_s > time_ms;
}

/* A snapshot drops an unused state with the default settings, so that equals none. */
static void idmp_digest(struct digest_sink *sink, const struct xstream_idmp *t)
{
    sink->number(sink, t ? t->duration_s : IDMP_SETTING_DEFAULT);
    sink->number(sink, t ? t->maxsize : IDMP_SETTING_DEFAULT);
    if (!t)
        return;
    for (struct ordered_pos at = ordered_map_first(&t->producers); at.leaf && !sink->stopped;
         at = ordered_next(at)) {
        const struct idmp_producer *p = ordered_row(at)->value;
        for (const struct idmp_record *r = p->oldest; r && continues(sink); r = r->newer) {
            if (!record_outlives(t, r, sink->horizon_ms))
                continue;
            sink->bytes(sink, slice_from(p->name, p->name_len));
            sink->bytes(sink, slice_from(r->iid, r->iid_len));
            sink->id(sink, r->id);
        }
    }
}

static void digest(const void *object, struct digest_sink *sink)
{
    const struct xstream *s = object;
    struct xstream_iter it;
    struct xstream_entry e;
    if (sink->with_state) {
        sink->number(sink, s->length);
        sink->number(sink, s->entries_added);
        sink->id(sink, s->last_id);
        sink->id(sink, s->max_deleted_id);
    }
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, false);
    it.pace = sink->pace;
    while (!sink->stopped && xstream_iter_next(&it, &e)) {
        struct xstream_fields fields;
        struct xstream_field f;
        sink->id(sink, e.id);
        xstream_fields_init(&fields, &e);
        while (!sink->stopped && xstream_fields_next(&fields, &f)) {
            sink->bytes(sink, f.name);
            sink->bytes(sink, f.value);
        }
    }
    for (struct ordered_pos at = ordered_map_first(&s->groups);
         at.leaf && sink->with_state && !sink->stopped; at = ordered_next(at))
        group_digest(sink, ordered_row(at)->value);
    if (sink->with_state)
        idmp_digest(sink, s->idmp);
}

// clang-format off
OBJECT_TYPE(xstream_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = parts,
    .keyspace.due_ms = due_ms,
    .name = "stream",
    .events = NOTIFY_STREAM,
    .encoding_name = encoding_name,
    .flags = OBJECT_KEEPS_EMPTY | OBJECT_WAKES_WHEN_GONE,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = expire,
    .block = NULL,
    .empty_form = 0,
    .should_refit = NULL,
    .item_count = node_count,
    .next = next,
    .view = &frozen_stream_ops,
    .private_bytes = NULL,
    .relocate = xstream_relocate,
    .move_parts = xstream_move_parts,
    .rdb_kind = rdb_stream_kind,
    .rdb_write = rdb_stream_write,
    .rdb_loader = &rdb_stream_loader,
    .digest = digest,
    .digest_bytes_per_cost = 16,
    .commands = xstream_commands,
    .omitted_commands = NULL);
// clang-format on
