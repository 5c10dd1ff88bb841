/* The operations of hashes (object_type.h). Their RDB formats are in rdb_hash.c. */
#include "command_sink.h"
#include "digest_sink.h"
#include "pair_times.h"
#include "rdb_hash.h"

#define TTL_BATCH_FIELDS 32

OBJECT_ADAPTERS(hash, OBJ_HASH)

static int64_t due_ms(const void *object)
{
    return hash_time_first(object);
}

static const char *encoding_name(enum obj_encoding encoding)
{
    if (encoding == ENC_LISTPACK_TIMES)
        return "listpackex";
    return encoding == ENC_LISTPACK ? "listpack" : "hashtable";
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    if (!it->started)
        hash_iter_init(&it->fields, it->object);
    if (!hash_iter_next(&it->fields, &it->field))
        return false;
    item->name = it->field.field;
    item->value = it->field.value;
    item->expiry_ms = it->field.expiry_ms;
    return true;
}

static bool block(const void *object, struct embedding *value)
{
    if (!container_block(object, value))
        return false;
    value->block.len += pair_times_bytes(container_get(object));
    return true;
}

static void digest(const void *object, struct digest_sink *sink)
{
    digest_items(sink, OBJ_HASH, object, sink->field);
}

/* ---- commands ---- */

/* Writes one HPEXPIREAT for each run of fields that have the same expiry time. */
static void ttls_write(struct command_sink *sink, const struct slice *fields, size_t stride,
                       const int64_t *expiry_ms, size_t count)
{
    enum { HEAD = 5 };
    struct slice argv[HEAD + COMMAND_BATCH_WORDS / 2] = {slice_str("HPEXPIREAT"),
                                                         sink->key, [3] = slice_str("FIELDS")};
    for (size_t first = 0, end = 0; first < count; first = end) {
        for (; end < count && expiry_ms[end] == expiry_ms[first]; end++)
            argv[HEAD + end - first] = fields[end * stride];
        if (expiry_ms[first] == EXPIRY_NONE)
            continue;
        argv[2] = SINK_NUMBER(expiry_ms[first]);
        argv[4] = SINK_NUMBER((int64_t)(end - first));
        sink->write(sink, argv, HEAD + end - first, 0);
    }
}

struct field_batch {
    struct command_batch batch;
    int64_t expiry_ms[COMMAND_BATCH_WORDS / 2];
};

static void command_add(struct command_batch *b, const struct frozen_item *item)
{
    container_from(b, struct field_batch, batch)->expiry_ms[b->argc / 2 - 1] = item->expiry_ms;
    command_batch_add(b, item->name, &item->value);
}

static void command_sent(struct command_batch *b)
{
    const int64_t *expiry_ms = container_from(b, struct field_batch, batch)->expiry_ms;
    ttls_write(b->sink, b->argv + 2, 2, expiry_ms, b->argc / 2 - 1);
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    struct field_batch b = {.batch = {.sink = sink, .sent = command_sent}};
    return command_batch_run(&b.batch, v, "HSET", command_add);
}

static void ttl_commands(const void *object, struct command_sink *sink)
{
    struct hash_item items[TTL_BATCH_FIELDS];
    struct slice fields[TTL_BATCH_FIELDS];
    int64_t expiry_ms[TTL_BATCH_FIELDS];
    struct hash_iter it;
    size_t count;
    hash_iter_init(&it, object);
    do {
        for (count = 0;
             count < TTL_BATCH_FIELDS && hash_iter_next_passed(&it, INT64_MAX, &items[count]);
             count++) {
            fields[count] = items[count].field;
            expiry_ms[count] = items[count].expiry_ms;
        }
        ttls_write(sink, fields, 1, expiry_ms, count);
        sink->pause(sink);
    } while (count == TTL_BATCH_FIELDS && !sink->stopped);
}

// clang-format off
OBJECT_TYPE(hash_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = op_count,
    .keyspace.due_ms = due_ms,
    .name = "hash",
    .events = NOTIFY_HASH,
    .encoding_name = encoding_name,
    .flags = 0,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = block,
    .empty_form = FORM_LISTPACK,
    .should_refit = NULL,
    .item_count = op_count,
    .next = next,
    .view = &frozen_table_ops,
    .private_bytes = NULL,
    .relocate = object_relocate_plain,
    .move_parts = container_move_parts,
    .rdb_kind = rdb_hash_kind,
    .rdb_write = rdb_hash_write,
    .rdb_loader = &rdb_hash_loader,
    .digest = digest,
    .digest_bytes_per_cost = 512,
    .commands = commands,
    .omitted_commands = ttl_commands);
// clang-format on
