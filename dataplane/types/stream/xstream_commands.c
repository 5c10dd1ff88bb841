/* A stream as commands. They keep everything except the times at which consumers were last
 * seen and the statistics of idempotent producers.
 *
 * XCLAIM refuses an ID without an entry, but a pending ID may have lost its entry, and may even be
 * above the last ID. So the groups come first, each with a placeholder entry for every pending ID.
 * XTRIM and XSETID then remove the placeholders without a trace, and the real entries follow. */
#include "xstream_idmp.h"
#include "xstream_type.h"

#define WORD slice_str
#define ID(id) xstream_id_text((char[XSTREAM_ID_TEXT_SIZE]){0}, id)

struct sender {
    struct command_sink *sink;
    struct object_iter nodes;
    const struct xstream *stream; /* if it is a view's copy, it has no entries */
    struct xstream_node node;     /* that is being sent */
    const uint8_t *edge;          /* the end of its last entry that was read, or NULL */
};

/* ---- entries ---- */

static void entry_send(struct sender *s, const struct xstream_entry *e)
{
    struct command_sink *sink = s->sink;
    struct xstream_fields fields;
    struct xstream_field f;
    size_t more = 2 * (size_t)e->field_count;
    sink->write(sink, (struct slice[]){WORD("XADD"), sink->key, ID(e->id)}, 3, more);
    xstream_fields_init(&fields, e);
    while (!sink->stopped && xstream_fields_next(&fields, &f)) {
        more -= 2;
        sink->write(sink, (struct slice[]){f.name, f.value}, 2, more);
    }
}

/* Reads the next live entry, which lasts until the next call. Returns false at the end. */
static bool entry_next(struct sender *s, struct xstream_entry *e)
{
    struct frozen_item item;
    do {
        while (!s->edge || !(s->edge = xstream_node_next(&s->node, s->edge, e, NULL))) {
            s->sink->pause(s->sink);
            if (!command_item_next(s->sink, &s->nodes, &item))
                return false;
            xstream_node_open(&s->node, item.name.data, item.id, NULL);
            s->edge = s->node.end;
        }
    } while (e->deleted);
    return true;
}

/* ---- groups ---- */

static void nack_send(struct sender *s, struct slice group, const struct ordered_row *row)
{
    const struct xstream_nack *nack = row->value;
    struct slice id = ID(xstream_key_id(row->key));
    struct slice count = SINK_NUMBER((int64_t)nack->deliveries);
    if (xstream_id_is_zero(xstream_key_id(row->key)))
        return; /* only a payload can have it, and XADD rejects it */
    SINK_COMMAND(s->sink, WORD("XADD"), s->sink->key, id, WORD(""), WORD(""));
    if (nack->consumer)
        SINK_COMMAND(s->sink, WORD("XCLAIM"), s->sink->key, group,
                     slice_from(nack->consumer->name, nack->consumer->name_len), WORD("0"), id,
                     WORD("TIME"), SINK_NUMBER(nack->delivered_ms), WORD("RETRYCOUNT"), count,
                     WORD("JUSTID"), WORD("FORCE"));
    else
        SINK_COMMAND(s->sink, WORD("XNACK"), s->sink->key, group, WORD("FAIL"), WORD("IDS"),
                     WORD("1"), id, WORD("RETRYCOUNT"), count, WORD("FORCE"));
}

static void group_send(struct sender *s, const struct xstream_group *g)
{
    struct command_sink *sink = s->sink;
    struct slice group = slice_from(g->name, g->name_len);
    SINK_COMMAND(sink, WORD("XGROUP"), WORD("CREATE"), s->sink->key, group, ID(g->last_id),
                 WORD("ENTRIESREAD"), SINK_NUMBER(g->entries_read));
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf && !sink->stopped;
         at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        SINK_COMMAND(sink, WORD("XGROUP"), WORD("CREATECONSUMER"), s->sink->key, group,
                     slice_from(consumer->name, consumer->name_len));
        sink->pause(sink);
    }
    for (struct ordered_pos at = ordered_map_first(&g->pending); at.leaf && !sink->stopped;
         at = ordered_next(at)) {
        nack_send(s, group, ordered_row(at));
        sink->pause(sink);
    }
    SINK_COMMAND(sink, WORD("XTRIM"), sink->key, WORD("MAXLEN"), WORD("0"));
    SINK_COMMAND(sink, WORD("XSETID"), sink->key, WORD("0-0"));
    sink->pause(sink);
}

static void producers_send(struct sender *s, const struct xstream_idmp *idmp)
{
    struct command_sink *sink = s->sink;
    SINK_COMMAND(sink, WORD("XCFGSET"), s->sink->key, WORD("IDMP-DURATION"),
                 SINK_NUMBER(idmp->duration_s), WORD("IDMP-MAXSIZE"), SINK_NUMBER(idmp->maxsize));
    for (struct ordered_pos at = ordered_map_first(&idmp->producers); at.leaf && !sink->stopped;
         at = ordered_next(at)) {
        const struct idmp_producer *p = ordered_row(at)->value;
        for (const struct idmp_record *r = p->oldest; r && !sink->stopped; r = r->newer) {
            SINK_COMMAND(sink, WORD("XIDMPRECORD"), s->sink->key, slice_from(p->name, p->name_len),
                         slice_from(r->iid, r->iid_len), ID(r->id));
            sink->pause(sink);
        }
    }
}

static void counters_send(struct sender *s)
{
    const struct xstream *stream = s->stream;
    bool lowered = xstream_id_compare(stream->last_id, stream->max_deleted_id) < 0;
    SINK_COMMAND(s->sink, WORD("XSETID"), s->sink->key,
                 ID(lowered ? stream->max_deleted_id : stream->last_id), WORD("ENTRIESADDED"),
                 SINK_NUMBER((int64_t)stream->entries_added), WORD("MAXDELETEDID"),
                 ID(stream->max_deleted_id));
    if (lowered) /* one XSETID cannot set both */
        SINK_COMMAND(s->sink, WORD("XSETID"), s->sink->key, ID(stream->last_id));
}

bool xstream_commands(const struct rdb_value *v, struct command_sink *sink)
{
    const struct xstream *stream = v->object;
    struct sender s = {.sink = sink, .stream = stream};
    if (!sink->extended && rdb_value_version(v) > RDB_VERSION_WRITTEN) {
        sink->unsupported = XSTREAM_EXTENDED_FEATURES;
        sink->stopped = true;
        return true;
    }
    /* Valkey's XSETID rejects a last ID below the highest deleted ID. */
    if (!sink->extended && xstream_id_compare(stream->last_id, stream->max_deleted_id) < 0)
        return false;
    object_iter_init(&s.nodes, OBJ_STREAM, stream, v->frozen);
    struct xstream_entry e;
    bool has_entry = entry_next(&s, &e); /* which also completes the groups */
    if (sink->stopped)                   /* writers may still be adding to the copy */
        return true;
    SINK_COMMAND(sink, WORD("XADD"), sink->key, WORD("MAXLEN"), WORD("0"), WORD("0-1"), WORD(""),
                 WORD(""));
    /* XGROUP CREATE limits ENTRIESREAD to the stream's counter, so that is set first. */
    SINK_COMMAND(sink, WORD("XSETID"), sink->key, WORD("0-0"), WORD("ENTRIESADDED"),
                 SINK_NUMBER((int64_t)stream->entries_added));
    for (struct ordered_pos at = ordered_map_first(&stream->groups); at.leaf && !sink->stopped;
         at = ordered_next(at))
        group_send(&s, ordered_row(at)->value);
    for (; has_entry && !sink->stopped; has_entry = entry_next(&s, &e)) {
        entry_send(&s, &e);
        sink->pause(sink);
    }
    counters_send(&s);
    if (xstream_uses_idmp(stream))
        producers_send(&s, stream->idmp);
    return true;
}
