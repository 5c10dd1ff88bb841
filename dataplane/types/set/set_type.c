/* The operations of sets (object_type.h). */
#include "command_sink.h"
#include "digest_sink.h"
#include "intset.h"
#include "rdb_loader.h"

OBJECT_ADAPTERS(set, OBJ_SET)

static const char *encoding_name(enum obj_encoding encoding)
{
    if (encoding == ENC_INTSET)
        return "intset";
    return encoding == ENC_LISTPACK ? "listpack" : "hashtable";
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    if (!it->started)
        set_iter_init(&it->members, it->object);
    return set_iter_next(&it->members, &item->name);
}

static void digest(const void *object, struct digest_sink *sink)
{
    digest_items(sink, OBJ_SET, object, sink->member);
}

static void command_add(struct command_batch *b, const struct frozen_item *item)
{
    command_batch_add(b, item->name, NULL);
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    return command_batch_run(&(struct command_batch){.sink = sink}, v, "SADD", command_add);
}

/* ---- RDB ---- */

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    bool is_intset = !v->frozen && set_encoding(v->object) == ENC_INTSET;
    return (struct rdb_kind){is_intset ? RDB_SET_INTSET : RDB_SET, RDB_VERSION_WRITTEN};
}

static bool rdb_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (e->type == RDB_SET_INTSET)
        return rdb_encoder_block(e);
    bool more = rdb_encoder_next(e, w);
    if (e->has_item)
        rdb_encoder_push(e, e->item.name);
    return more;
}

static enum rdb_result load_add(struct rdb_decoder *d, struct slice member, struct slice unused)
{
    enum set_result result = set_add(d->object, member, &d->limits);
    return result == SET_ADDED ? RDB_DONE : result == SET_PRESENT ? RDB_INVALID : RDB_NO_MEMORY;
}

/* A listpack is saved as a plain set for Redis 7.0, so a small plain set must keep its order even
 * if it starts with integers. */
static bool load_expect(struct rdb_decoder *d, uint64_t count)
{
    if (count <= (uint64_t)d->limits.set_listpack_entries) {
        set_start_listpack(d->object);
        return true;
    }
    return count <= (uint64_t)d->limits.set_intset_entries || set_convert(d->object);
}

static enum rdb_result load_compact(struct rdb_decoder *d, size_t len)
{
    if (d->row->walk != RDB_WALK_INTSET)
        return rdb_decoder_begin(d, 1);
    d->adopt = intset_count(d->blob) <= (uint64_t)d->limits.set_intset_entries;
    return d->adopt ? RDB_DONE : rdb_decoder_begin(d, UINT64_MAX);
}

static const struct rdb_row rows[] = {
    {RDB_SET, "a set", "*s", rdb_read_counted, 0},
    {RDB_SET_INTSET, "a set as an intset", "s", rdb_read_compact, RDB_WALK_INTSET},
    {RDB_SET_LISTPACK, "a set as a listpack", "s", rdb_read_compact, RDB_WALK_LISTPACK},
    {0},
};

static const struct rdb_loader loader = {
    .rows = rows, .add = load_add, .expect = load_expect, .compact = load_compact, .unique = true};

// clang-format off
OBJECT_TYPE(set_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = op_count,
    .keyspace.due_ms = NULL,
    .name = "set",
    .events = NOTIFY_SET,
    .encoding_name = encoding_name,
    .flags = 0,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = container_block,
    .empty_form = FORM_INTSET,
    .should_refit = NULL,
    .item_count = op_count,
    .next = next,
    .view = &frozen_table_ops,
    .private_bytes = NULL,
    .relocate = object_relocate_plain,
    .move_parts = container_move_parts,
    .rdb_kind = rdb_kind,
    .rdb_write = rdb_write,
    .rdb_loader = &loader,
    .digest = digest,
    .digest_bytes_per_cost = 512,
    .commands = commands,
    .omitted_commands = NULL);
// clang-format on
