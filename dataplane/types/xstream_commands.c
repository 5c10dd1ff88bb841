/* A stream as commands. They keep everything except the times at which consumers were last
 * seen and the statistics of idempotent producers.
 *
 * XCLAIM refuses an entry that is pending but has been deleted. The target therefore gets a
 * placeholder for each of those, which is deleted after the groups have been sent. */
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
    bool created;                 /* an XADD has been sent */
    struct ordered_map placeholders;
    size_t placeholders_bytes;
};

/* Advances *id to the next higher ID that is pending in any group. Returns false if there is
 * none. */
static bool pending_next(const struct sender *s, struct xstream_id *id)
{
    struct xstream_id from = *id;
    bool found = false;
    if (!xstream_id_increment(&from))
        return false;
    for (struct ordered_pos at = ordered_map_first(&s->stream->groups); at.leaf;
         at = ordered_next(at)) {
        const struct xstream_group *g = ordered_row(at)->value;
        struct ordered_pos row = ordered_map_seek(&g->pending, xstream_key(from));
        if (!row.leaf)
            continue;
        struct xstream_id next = xstream_key_id(ordered_row(row)->key);
        if (!found || xstream_id_compare(next, *id) < 0)
            *id = next;
        found = true;
    }
    return found && xstream_id_compare(*id, s->stream->last_id) <= 0;
}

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

static void placeholder_add(struct sender *s, struct xstream_id id)
{
    if (ordered_map_insert(&s->placeholders, xstream_key(id), s) == ORDERED_NO_MEMORY)
        s->sink->stopped = s->sink->no_memory = true;
    SINK_COMMAND(s->sink, WORD("XADD"), s->sink->key, ID(id), WORD(""), WORD(""));
}

/* Sends the entries, and a placeholder for each pending ID without one, in the order of the IDs. */
static void entries_send(struct sender *s)
{
    struct xstream_entry e;
    struct xstream_id id = XSTREAM_ID_ZERO;
    bool has_entry = entry_next(s, &e); /* which also completes the groups */
    bool has_pending = !s->sink->stopped && pending_next(s, &id);
    while ((has_pending || has_entry) && !s->sink->stopped) {
        int order = !has_pending ? 1 : !has_entry ? -1 : xstream_id_compare(id, e.id);
        if (order < 0)
            placeholder_add(s, id);
        else
            entry_send(s, &e);
        s->created = true;
        if (order <= 0)
            has_pending = pending_next(s, &id);
        if (order >= 0)
            has_entry = entry_next(s, &e);
        s->sink->pause(s->sink);
    }
}

/* XDEL records the highest deleted ID, which XSETID cannot reset to 0-0. So an entry that was
 * trimmed here is trimmed there too. */
static void placeholder_delete(struct sender *s, struct xstream_id id)
{
    struct xstream_id next = id;
    if (xstream_id_compare(id, s->stream->max_deleted_id) <= 0 || !xstream_id_increment(&next) ||
        (s->stream->length > 0 && xstream_id_compare(id, s->stream->first_id) > 0))
        SINK_COMMAND(s->sink, WORD("XDEL"), s->sink->key, ID(id));
    else
        SINK_COMMAND(s->sink, WORD("XTRIM"), s->sink->key, WORD("MINID"), ID(next));
}

/* ---- groups ---- */

static void nack_send(struct sender *s, struct slice group, const struct ordered_row *row)
{
    const struct xstream_nack *nack = row->value;
    struct slice id = ID(xstream_key_id(row->key));
    struct slice count = SINK_NUMBER((int64_t)nack->deliveries);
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
    SINK_COMMAND(s->sink, WORD("XSETID"), s->sink->key, ID(stream->last_id), WORD("ENTRIESADDED"),
                 SINK_NUMBER((int64_t)stream->entries_added), WORD("MAXDELETEDID"),
                 ID(stream->max_deleted_id));
}

static void placeholders_delete(struct sender *s)
{
    struct ordered_row row;
    while (ordered_map_pop(&s->placeholders, &row)) {
        placeholder_delete(s, xstream_key_id(row.key));
        s->sink->pause(s->sink);
    }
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
    /* No command can set the last ID below the highest deleted ID on every receiver. */
    if (xstream_id_compare(stream->last_id, stream->max_deleted_id) < 0)
        return false;
    object_iter_init(&s.nodes, OBJ_STREAM, stream, v->frozen);
    ordered_map_init(&s.placeholders, false, &s.placeholders_bytes);
    entries_send(&s);
    if (sink->stopped) { /* writers may still be adding to the copy */
        placeholders_delete(&s);
        return true;
    }
    if (!s.created)
        SINK_COMMAND(sink, WORD("XADD"), sink->key, WORD("MAXLEN"), WORD("0"), WORD("0-1"),
                     WORD(""), WORD(""));
    /* XGROUP CREATE may limit ENTRIESREAD to the stream's counter, so that is set first. */
    SINK_COMMAND(sink, WORD("XSETID"), sink->key, ID(stream->last_id), WORD("ENTRIESADDED"),
                 SINK_NUMBER((int64_t)stream->entries_added));
    for (struct ordered_pos at = ordered_map_first(&stream->groups); at.leaf && !sink->stopped;
         at = ordered_next(at))
        group_send(&s, ordered_row(at)->value);
    placeholders_delete(&s);
    counters_send(&s);
    if (xstream_uses_idmp(stream))
        producers_send(&s, stream->idmp);
    return true;
}
