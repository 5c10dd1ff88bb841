/* The operations of lists (object_type.h). An item is a node. */
#include "command_sink.h"
#include "digest_sink.h"
#include "list.h"
#include "listpack_backlen.h"
#include "object_defrag.h"
#include "rdb_loader.h"

OBJECT_ADAPTERS(list, OBJ_LIST)

static const char *encoding_name(enum obj_encoding encoding)
{
    return encoding == ENC_LISTPACK ? "listpack" : "quicklist";
}

static bool block(const void *object, struct embedding *value)
{
    const uint8_t *lp = list_listpack(object);
    value->form = FORM_LISTPACK;
    value->block = slice_from(lp, lp ? listpack_bytes(lp) : 0);
    return lp != NULL;
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    if (is_embedded(it->object)) {
        *item = (struct frozen_item){.name = slice_from(it->object, listpack_bytes(it->object))};
        return !it->started;
    }
    const struct quicklist_node *n =
        it->started ? it->node : ((const struct list *)it->object)->elements.head;
    it->node = n ? n->next : NULL;
    if (n)
        *item = frozen_list_item(n);
    return n != NULL;
}

static bool move_parts(void *object, struct mover_cursor *cursor, struct mover *m)
{
    return quicklist_defrag(&((struct list *)object)->elements, cursor, m);
}

static void digest(const void *object, struct digest_sink *sink)
{
    char text[NUMBER_TEXT_SIZE];
    struct list_view view;
    const struct quicklist *q = list_elements(object, &view);
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    for (struct quicklist_pos at = quicklist_read(q, 0, buffer); at.node && !sink->stopped;
         at = quicklist_next(at))
        sink->bytes(sink, quicklist_get(at, text));
}

static void command_add(struct command_batch *b, const struct frozen_item *node)
{
    char text[NUMBER_TEXT_SIZE];
    uint8_t buffer[QUICKLIST_BUFFER_BYTES];
    struct slice data = node->name;
    if (node->expanded_bytes) {
        rdb_lzf_expand(data, buffer, node->expanded_bytes);
        data = slice_from(buffer, node->expanded_bytes);
    }
    if (node->plain) {
        command_batch_add(b, data, NULL);
        return;
    }
    for (const uint8_t *p = listpack_first(data.data); p && !b->sink->stopped; p = listpack_next(p))
        command_batch_add(b, listpack_get(p, text), NULL);
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    return command_batch_run(&(struct command_batch){.sink = sink}, v, "RPUSH", command_add);
}

/* ---- RDB ---- */

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    return (struct rdb_kind){RDB_LIST_QUICKLIST_2, RDB_VERSION_WRITTEN};
}

static bool rdb_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    bool more = rdb_encoder_next(e, w);
    if (!e->has_item)
        return more;
    struct rdb_text *text = rdb_encoder_push(e, e->item.name);
    if (e->item.expanded_bytes) {
        text->compressed_bytes = (uint32_t)text->body.len;
        text->body.len = e->item.expanded_bytes;
    }
    /* Redis has plain nodes only from 1 GB on, so a smaller one is written as a listpack if all
     * servers can read that. */
    text->framed = e->item.plain && text->body.len < LISTPACK_BYTES_MAX - 32 &&
                   !listpack_string_is_disputed(text->body.len);
    if (text->framed)
        listpack_frame_one(&text->frame, text->body.len);
    rdb_write_length(w,
                     e->item.plain && !text->framed ? RDB_CONTAINER_PLAIN : RDB_CONTAINER_PACKED);
    return true;
}

static enum rdb_result read_plain_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct slice value;
    enum rdb_result result = rdb_read_string(r, &d->first, &value);
    if (result != RDB_DONE)
        return result;
    return value.len > 0 ? rdb_decoder_add(d, r, value, slice_from(NULL, 0)) : RDB_INVALID;
}

static bool can_be_node(struct slice lp)
{
    return lp.len <= RDB_ADOPT_BYTES_MAX && listpack_validate(lp, nullptr) &&
           !listpack_has_disputed(lp.data);
}

/* Appends the valid listpack in d->blob as a node, unless it is empty. */
static enum rdb_result node_adopt(struct rdb_decoder *d, struct rdb_reader *r, size_t len)
{
    struct list *l = d->object;
    r->budget -= (int64_t)((d->limits.list_compress_depth ? 3 : 1) * len + RDB_ELEMENT_COST);
    quicklist_set_depth(&l->elements, d->limits.list_compress_depth);
    if (!listpack_first(d->blob))
        free(d->blob);
    else if (!quicklist_append_listpack(&l->elements, d->blob))
        return RDB_NO_MEMORY;
    d->blob = NULL;
    return RDB_DONE;
}

/* Empty nodes, which old versions wrote, are skipped. */
static enum rdb_result read_packed_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (!d->blob) {
        size_t len;
        enum rdb_result result = rdb_read_block(r, &d->first, &d->blob, &len);
        if (result != RDB_DONE)
            return result;
        if (d->row->walk == RDB_WALK_LISTPACK && can_be_node(slice_from(d->blob, len)))
            return node_adopt(d, r, len);
        if (!rdb_walk_init(&d->walk, d->row->walk, slice_from(d->blob, len)))
            return RDB_INVALID;
    }
    return rdb_read_walk(d, r);
}

static enum rdb_result read_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result;
    if (d->row->walk == RDB_WALK_LISTPACK && !d->has_container) {
        if ((result = rdb_read_length(r, &d->container)) != RDB_DONE)
            return result;
        if (d->container != RDB_CONTAINER_PLAIN && d->container != RDB_CONTAINER_PACKED)
            return RDB_INVALID;
    }
    result = d->container == RDB_CONTAINER_PLAIN ? read_plain_node(d, r) : read_packed_node(d, r);
    d->has_container = result != RDB_DONE;
    return result;
}

static enum rdb_result read_nodes(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_read_items(d, r, read_node);
}

static enum rdb_result load_add(struct rdb_decoder *d, struct slice element, struct slice unused)
{
    struct list *l = d->object;
    quicklist_set_depth(&l->elements, d->limits.list_compress_depth);
    bool done = quicklist_push(&l->elements, element, false, d->limits.list_listpack_size);
    return done ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result load_compact(struct rdb_decoder *d, size_t len)
{
    return rdb_decoder_begin(d, 0);
}

static void load_finish(struct rdb_decoder *d)
{
    list_encoding_select(d->object, d->limits.list_listpack_size);
}

static const struct rdb_row rows[] = {
    {RDB_LIST, "a list", "*s", rdb_read_counted, 0},
    {RDB_LIST_ZIPLIST, "a list as a ziplist", "s", rdb_read_compact, RDB_WALK_ZIPLIST},
    {RDB_LIST_QUICKLIST, "a list of ziplists", "*s", read_nodes, RDB_WALK_ZIPLIST},
    {RDB_LIST_QUICKLIST_2, "a list of listpacks", "*ns", read_nodes, RDB_WALK_LISTPACK},
    {0},
};

static const struct rdb_loader loader = {
    .rows = rows, .add = load_add, .compact = load_compact, .finish = load_finish};

// clang-format off
OBJECT_TYPE(list_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = list_node_count,
    .keyspace.due_ms = NULL,
    .name = "list",
    .events = NOTIFY_LIST,
    .encoding_name = encoding_name,
    .flags = 0,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = block,
    .empty_form = FORM_LISTPACK,
    .should_refit = list_should_refit,
    .item_count = list_node_count,
    .next = next,
    .view = &frozen_list_ops,
    .private_bytes = NULL,
    .relocate = object_relocate_plain,
    .move_parts = move_parts,
    .rdb_kind = rdb_kind,
    .rdb_write = rdb_write,
    .rdb_loader = &loader,
    .digest = digest,
    .digest_bytes_per_cost = 512,
    .commands = commands,
    .omitted_commands = NULL);
// clang-format on
