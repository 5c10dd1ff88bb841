/* A large stream as commands. They keep everything except the times at which consumers were last
 * seen and the statistics of idempotent producers.
 *
 * XCLAIM refuses an entry that is pending but has been deleted. The target therefore gets a
 * placeholder for each of those, which is deleted after the groups have been sent. */
#include <stdlib.h>
#include "export_private.h"
#include "frozen.h"
#include "xstream.h"
#include "xstream_idmp.h"

#define ID_TEXT_SIZE (2 * NUMBER_TEXT_SIZE)
#define WORD slice_str

struct sender {
    struct export *export;
    struct slice name;
    struct frozen *view;
    const struct xstream *stream; /* the view's copy, which has no entries */
    struct xstream_node node;     /* that is being sent */
    const uint8_t *edge;          /* the end of its last entry that was read, or NULL */
    bool created;                 /* an XADD has been sent */
    struct ordered_map placeholders;
    size_t placeholders_bytes;
};

static struct slice id_text(char text[ID_TEXT_SIZE], struct xstream_id id)
{
    size_t len = format_u64(text, id.ms);
    text[len++] = '-';
    return slice_from(text, len + format_u64(text + len, id.seq));
}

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

static void bulk_write(struct export *x, struct slice bytes)
{
    if (!x->failed)
        export_put_bulk_head(x->out, bytes.len);
    export_write(x, bytes);
    export_write(x, WORD("\r\n"));
}

static void entry_send(struct sender *s, const struct xstream_entry *e)
{
    struct export *x = s->export;
    struct xstream_fields fields;
    struct xstream_field f;
    char id[ID_TEXT_SIZE];
    export_put_array(x->out, 3 + 2 * (size_t)e->field_count);
    bulk_write(x, WORD("XADD"));
    bulk_write(x, s->name);
    bulk_write(x, id_text(id, e->id));
    xstream_fields_init(&fields, e);
    while (!x->failed && xstream_fields_next(&fields, &f)) {
        bulk_write(x, f.name);
        bulk_write(x, f.value);
    }
    export_write_end(x);
}

/* Reads the next live entry, which lasts until the next call. Returns false at the end. */
static bool entry_next(struct sender *s, struct xstream_entry *e)
{
    struct frozen_item item;
    do {
        while (!s->edge || !(s->edge = xstream_node_next(&s->node, s->edge, e, NULL))) {
            export_between_commands(s->export);
            if (!export_item_next(s->export, s->view, &item))
                return false;
            xstream_node_open(&s->node, item.name.data, item.id, NULL);
            s->edge = s->node.end;
        }
    } while (e->deleted);
    return true;
}

static void placeholder_add(struct sender *s, struct xstream_id id)
{
    char text[ID_TEXT_SIZE];
    if (ordered_map_insert(&s->placeholders, xstream_key(id), s) == ORDERED_NO_MEMORY)
        export_fail(s->export, "Out of memory on the source");
    EXPORT_COMMAND(s->export, WORD("XADD"), s->name, id_text(text, id), WORD(""), WORD(""));
}

/* Sends the entries, and a placeholder for each pending ID without one, in the order of the IDs. */
static void entries_send(struct sender *s)
{
    struct xstream_entry e;
    struct xstream_id id = XSTREAM_ID_ZERO;
    bool has_entry = entry_next(s, &e); /* which also completes the groups */
    bool has_pending = !s->export->failed && pending_next(s, &id);
    while ((has_pending || has_entry) && !s->export->failed) {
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
        export_between_commands(s->export);
    }
}

/* XDEL records the highest deleted ID, which XSETID cannot reset to 0-0. So an entry that was
 * trimmed here is trimmed there too. */
static void placeholder_delete(struct sender *s, struct xstream_id id)
{
    char text[ID_TEXT_SIZE];
    struct xstream_id next = id;
    if (xstream_id_compare(id, s->stream->max_deleted_id) <= 0 || !xstream_id_increment(&next) ||
        (s->stream->length > 0 && xstream_id_compare(id, s->stream->first_id) > 0))
        EXPORT_COMMAND(s->export, WORD("XDEL"), s->name, id_text(text, id));
    else
        EXPORT_COMMAND(s->export, WORD("XTRIM"), s->name, WORD("MINID"), id_text(text, next));
}

/* ---- groups ---- */

static void nack_send(struct sender *s, struct slice group, const struct ordered_row *row)
{
    const struct xstream_nack *nack = row->value;
    char id_room[ID_TEXT_SIZE], time[NUMBER_TEXT_SIZE], count_room[NUMBER_TEXT_SIZE];
    struct slice id = id_text(id_room, xstream_key_id(row->key));
    struct slice count = export_number(count_room, (int64_t)nack->deliveries);
    if (nack->consumer)
        EXPORT_COMMAND(s->export, WORD("XCLAIM"), s->name, group,
                       slice_from(nack->consumer->name, nack->consumer->name_len), WORD("0"), id,
                       WORD("TIME"), export_number(time, nack->delivered_ms), WORD("RETRYCOUNT"),
                       count, WORD("JUSTID"), WORD("FORCE"));
    else
        EXPORT_COMMAND(s->export, WORD("XNACK"), s->name, group, WORD("FAIL"), WORD("IDS"),
                       WORD("1"), id, WORD("RETRYCOUNT"), count, WORD("FORCE"));
}

static void group_send(struct sender *s, const struct xstream_group *g)
{
    struct export *x = s->export;
    struct slice group = slice_from(g->name, g->name_len);
    char id[ID_TEXT_SIZE], read[NUMBER_TEXT_SIZE];
    EXPORT_COMMAND(x, WORD("XGROUP"), WORD("CREATE"), s->name, group, id_text(id, g->last_id),
                   WORD("ENTRIESREAD"), export_number(read, g->entries_read));
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf && !x->failed;
         at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        EXPORT_COMMAND(x, WORD("XGROUP"), WORD("CREATECONSUMER"), s->name, group,
                       slice_from(consumer->name, consumer->name_len));
        export_between_commands(x);
    }
    for (struct ordered_pos at = ordered_map_first(&g->pending); at.leaf && !x->failed;
         at = ordered_next(at)) {
        nack_send(s, group, ordered_row(at));
        export_between_commands(x);
    }
    export_between_commands(x);
}

static void producers_send(struct sender *s, const struct xstream_idmp *idmp)
{
    struct export *x = s->export;
    char duration[NUMBER_TEXT_SIZE], size[NUMBER_TEXT_SIZE], id[ID_TEXT_SIZE];
    EXPORT_COMMAND(x, WORD("XCFGSET"), s->name, WORD("IDMP-DURATION"),
                   export_number(duration, idmp->duration_s), WORD("IDMP-MAXSIZE"),
                   export_number(size, idmp->maxsize));
    for (struct ordered_pos at = ordered_map_first(&idmp->producers); at.leaf && !x->failed;
         at = ordered_next(at)) {
        const struct idmp_producer *p = ordered_row(at)->value;
        for (const struct idmp_record *r = p->oldest; r && !x->failed; r = r->newer) {
            EXPORT_COMMAND(x, WORD("XIDMPRECORD"), s->name, slice_from(p->name, p->name_len),
                           slice_from(r->iid, r->iid_len), id_text(id, r->id));
            export_between_commands(x);
        }
    }
}

static void counters_send(struct sender *s)
{
    const struct xstream *stream = s->stream;
    char last[ID_TEXT_SIZE], added[NUMBER_TEXT_SIZE], deleted[ID_TEXT_SIZE];
    EXPORT_COMMAND(s->export, WORD("XSETID"), s->name, id_text(last, stream->last_id),
                   WORD("ENTRIESADDED"), export_number(added, (int64_t)stream->entries_added),
                   WORD("MAXDELETEDID"), id_text(deleted, stream->max_deleted_id));
}

static void placeholders_delete(struct sender *s)
{
    struct ordered_row row;
    while (ordered_map_pop(&s->placeholders, &row)) {
        placeholder_delete(s, xstream_key_id(row.key));
        export_between_commands(s->export);
    }
}

void export_stream(struct export *x, struct slice name, struct frozen *view)
{
    const struct xstream *stream = frozen_info(view)->copy;
    struct sender s = {.export = x, .name = name, .view = view, .stream = stream};
    char last[ID_TEXT_SIZE], added[NUMBER_TEXT_SIZE];
    ordered_map_init(&s.placeholders, false, &s.placeholders_bytes);
    entries_send(&s);
    if (x->failed) { /* writers may still be adding to the copy */
        placeholders_delete(&s);
        return;
    }
    if (!s.created)
        EXPORT_COMMAND(x, WORD("XADD"), name, WORD("MAXLEN"), WORD("0"), WORD("0-1"), WORD(""),
                       WORD(""));
    /* XGROUP CREATE may limit ENTRIESREAD to the stream's counter, so that is set first. */
    EXPORT_COMMAND(x, WORD("XSETID"), name, id_text(last, stream->last_id), WORD("ENTRIESADDED"),
                   export_number(added, (int64_t)stream->entries_added));
    for (struct ordered_pos at = ordered_map_first(&stream->groups); at.leaf && !x->failed;
         at = ordered_next(at))
        group_send(&s, ordered_row(at)->value);
    placeholders_delete(&s);
    counters_send(&s);
    if (xstream_uses_idmp(stream))
        producers_send(&s, stream->idmp);
}
