/* The type table of JSON documents. */
#include "command_sink.h"
#include "digest_sink.h"
#include "json_document.h"
#include "rdb_module.h"

#define RDB_VERSION_TEXT 3
#define BYTES_PER_ELEMENT 32 /* of text that a path scans in the time of one element */
#define DIGEST_BLOCK 4096    /* part of the digest's definition */

struct json_document *json_document_new(struct json v)
{
    struct json_document *d = malloc(sizeof(*d));
    if (!d)
        return NULL;
    d->garbage = NULL;
    d->root = json_is_tree(v) ? json_node_hold(v.tree) : json_node_new(NODE_TEXT, v.len);
    if (!d->root) {
        free(d);
        return NULL;
    }
    if (!json_is_tree(v))
        memcpy(json_node_bytes(d->root), v.text, v.len);
    return d;
}

static void *create(void)
{
    return json_document_new(JSON_LITERAL("null"));
}

static void *copy(const void *object, const struct pace *pace)
{
    return json_document_new(json_document_value(object));
}

static bool free_some(void *object, uint32_t budget)
{
    if (is_embedded(object))
        return true;
    struct json_document *d = object;
    if (d->root)
        json_node_drop(&d->garbage, d->root);
    d->root = NULL;
    if (!json_garbage_free(&d->garbage, budget))
        return false;
    free(d);
    return true;
}

static size_t mem_bytes(const void *object)
{
    if (is_embedded(object))
        return 0;
    const struct json_document *d = object;
    return sizeof(*d) + (d->root ? json_slot_of(d->root).mem_bytes : 0);
}

/* Estimates the number of nodes. */
static size_t parts(const void *object)
{
    return 1 + mem_bytes(object) / 512;
}

/* Counts the multiples of step that fall into the unshared nodes of a subtree, whose memory has the
 * positions from `from` to `to`. */
static size_t private_probes(const struct json_node *n, size_t from, size_t to, size_t step)
{
    if (from / step == to / step || json_node_is_shared(n))
        return 0;
    size_t found = 0;
    for (size_t i = 0; i < json_node_slots(n); from += n->slots[i++].mem_bytes)
        found += private_probes(n->slots[i].node, from, from + n->slots[i].mem_bytes, step);
    return found + to / step - from / step;
}

static size_t private_bytes(const void *object)
{
    if (is_embedded(object))
        return 0;
    struct json_node *root = ((const struct json_document *)object)->root;
    size_t bytes = json_slot_of(root).mem_bytes, step = 1 + bytes / OBJECT_PROBES;
    return step * private_probes(root, step / 2, step / 2 + bytes, step);
}

/* Callers use the count to estimate their work. */
static size_t count(const void *object)
{
    return 1 + json_text_bytes(json_document_value(object)) / BYTES_PER_ELEMENT;
}

static enum obj_encoding encoding(const void *object)
{
    return ENC_RAW;
}

static const char *encoding_name(enum obj_encoding unused)
{
    return "raw";
}

static bool block(const void *object, struct embedding *value)
{
    struct json v = json_document_value(object);
    value->form = JSON_FORM;
    value->block = json_text(v);
    return !json_is_tree(v);
}

/* Moves the unshared nodes of a subtree. Positions count the memory of the preceding subtrees: this
 * one starts at `start`, and everything from *done on has been visited. */
static bool subtree_move(struct json_node **n, uint64_t start, uint64_t *done, struct mover *m)
{
    m->budget--;
    if (!json_node_is_shared(*n)) {
        uint64_t at = start + json_slot_of(*n).mem_bytes;
        for (size_t i = json_node_slots(*n); i-- > 0;) {
            at -= (*n)->slots[i].mem_bytes;
            if (at < *done &&
                !(subtree_move(&(*n)->slots[i].node, at, done, m) && mover_has_budget(m)))
                return false;
        }
        *n = mover_move(m, *n);
    }
    *done = start;
    return true;
}

static bool move_parts(void *object, struct mover_cursor *cursor, struct mover *m)
{
    if (!cursor->begun)
        cursor->at = UINT64_MAX;
    cursor->begun = true;
    return subtree_move(&((struct json_document *)object)->root, 0, &cursor->at, m);
}

static void digest(const void *object, struct digest_sink *sink)
{
    uint8_t bytes[DIGEST_BLOCK];
    struct json v = json_document_value(object);
    for (size_t at = 0, len = json_text_bytes(v); at < len && !sink->stopped; at += sizeof(bytes)) {
        struct slice text = json_read(v, at, bytes, sizeof(bytes));
        sink->bytes(sink, text);
        pace_step(sink->pace, (uint32_t)text.len / 256);
    }
}

static bool commands(const struct rdb_value *value, struct command_sink *sink)
{
    struct json v = json_document_value(value->object);
    if (!json_is_tree(v))
        SINK_COMMAND(sink, slice_str("JSON.SET"), sink->key, slice_str("$"), json_text(v));
    return !json_is_tree(v);
}

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    return (struct rdb_kind){RDB_MODULE_2, RDB_VERSION_WRITTEN};
}

static struct slice text_peek(const void *object, size_t offset)
{
    return json_peek(json_document_value(object), offset);
}

static bool rdb_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (e->started) {
        rdb_module_write_field(w, RDB_FIELD_END);
        return false;
    }
    struct json v = json_document_value(e->value.object);
    rdb_module_write_id(w, JSON_TYPE_NAME, RDB_VERSION_TEXT);
    rdb_module_write_field(w, RDB_FIELD_STRING);
    if (json_is_tree(v))
        rdb_encoder_push_source(e, text_peek, e->value.object, json_text_bytes(v));
    else
        rdb_encoder_push(e, json_text(v));
    return true;
}

// clang-format off
OBJECT_TYPE(json_document_type,
    .keyspace.free_some = free_some,
    .keyspace.mem_bytes = mem_bytes,
    .keyspace.parts = parts,
    .keyspace.due_ms = NULL,
    .name = JSON_TYPE_NAME,
    .events = NOTIFY_MODULE,
    .encoding_name = encoding_name,
    .flags = OBJECT_KEEPS_EMPTY | OBJECT_SHARES_PARTS,
    .create = create,
    .copy = copy,
    .encoding = encoding,
    .count = count,
    .expire = NULL,
    .block = block,
    .empty_form = 0,
    .should_refit = NULL,
    .item_count = parts,
    .next = NULL, /* its encoders read the text directly */
    .view = NULL,
    .private_bytes = private_bytes,
    .relocate = object_relocate_plain,
    .move_parts = move_parts,
    .rdb_kind = rdb_kind,
    .rdb_write = rdb_write,
    .rdb_loader = &rdb_json_loader,
    .digest = digest,
    .digest_bytes_per_cost = 256,
    .commands = commands,
    .omitted_commands = NULL);
// clang-format on
