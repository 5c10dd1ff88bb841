/* The operations of sorted sets (object_type.h). */
#include <math.h>
#include "command_sink.h"
#include "digest_sink.h"
#include "listpack_backlen.h"
#include "listpack_pairs.h"
#include "rdb_loader.h"
#include "zset_compact.h"
#include "zset_tree.h"

OBJECT_ADAPTERS(zset, OBJ_ZSET)

static const char *encoding_name(enum obj_encoding encoding)
{
    return encoding == ENC_LISTPACK ? "listpack" : "skiplist";
}

static bool next(struct object_iter *it, struct frozen_item *item)
{
    if (!it->started)
        zset_iter_init(&it->scores, it->object, it->descending ? zset_count(it->object) - 1 : 0,
                       it->descending);
    if (!zset_iter_next(&it->scores, &it->scored))
        return false;
    *item = (struct frozen_item){.name = it->scored.member, .score = it->scored.score};
    return true;
}

static bool move_parts(void *object, struct mover_cursor *c, struct mover *m)
{
    struct container *z = object;
    if (z->form != FORM_TABLE)
        return container_move_parts(z, c, m);
    struct zset_tree *t = z->body;
    bool done = zset_tree_defrag(&t, c, m);
    z->body = t;
    return done;
}

static void digest(const void *object, struct digest_sink *sink)
{
    digest_items(sink, OBJ_ZSET, object, sink->scored);
}

struct member_batch {
    struct command_batch batch;
    bool is_table; /* the receiver has got a member that is too long for a listpack */
};

/* A listpack stores -0 as 0, so a long placeholder first converts the receiver's set. */
static void negative_zero_send(struct command_sink *sink, struct slice placeholder,
                               struct slice member)
{
    SINK_COMMAND(sink, slice_str("ZADD"), sink->key, slice_str("0"), placeholder, slice_str("-0"),
                 member);
    SINK_COMMAND(sink, slice_str("ZREM"), sink->key, placeholder);
}

static void command_add(struct command_batch *b, const struct frozen_item *item)
{
    static const uint8_t placeholder[1024];
    struct member_batch *m = container_from(b, struct member_batch, batch);
    char text[DOUBLE_TEXT_SIZE];
    m->is_table |= item->name.len >= sizeof(placeholder); /* so no member equals it */
    if (item->score == 0 && signbit(item->score) && !m->is_table) {
        negative_zero_send(b->sink, slice_from(placeholder, sizeof(placeholder)), item->name);
        m->is_table = true;
        return;
    }
    size_t len = format_double(text, item->score);
    command_batch_add(b, slice_from(text, len), &item->name);
}

static bool commands(const struct rdb_value *v, struct command_sink *sink)
{
    struct member_batch b = {.batch.sink = sink};
    return command_batch_run(&b.batch, v, "ZADD", command_add);
}

/* ---- RDB ----
 * A score follows its member as a double or, before Redis 4, as text. In the compact formats both
 * are elements. */

static struct rdb_kind rdb_kind(const struct rdb_value *v)
{
    bool is_compact = !v->frozen && zset_encoding(v->object) == ENC_LISTPACK &&
                      !listpack_has_disputed(container_get(v->object).body);
    return (struct rdb_kind){is_compact ? RDB_ZSET_LISTPACK : RDB_ZSET_2, RDB_VERSION_WRITTEN};
}

static bool rdb_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    if (e->type == RDB_ZSET_LISTPACK)
        return rdb_encoder_block(e);
    if (e->has_item)
        rdb_write_double(w, e->item.score);
    bool more = rdb_encoder_next(e, w);
    if (e->has_item)
        rdb_encoder_push(e, e->item.name);
    return more;
}

static enum rdb_result read_scored(struct rdb_decoder *d, struct rdb_reader *r)
{
    d->score_read = d->row->type == RDB_ZSET ? rdb_read_double_text : rdb_read_double;
    return rdb_read_counted(d, r);
}

/* score is its text. If score.data is NULL, it has been read into d->score. */
static enum rdb_result load_add(struct rdb_decoder *d, struct slice member, struct slice score)
{
    struct zset_change change = {0, d->score};
    struct type_limits limits = d->limits;
    if (score.data && !compact_score_parse(score, &change.score))
        return RDB_INVALID;
    if (isnan(change.score))
        return RDB_INVALID;
    /* Only the count decides whether a compact sorted set stays compact. */
    if (score.data) {
        limits.zset_listpack_value_bytes = INT64_MAX;
    } else if (change.score == 0 && signbit(change.score)) {
        /* Only a table keeps -0. load_finish() decides whether the set stays one. */
        d->has_negative_zero = true;
        if (!zset_convert(d->object))
            return RDB_NO_MEMORY;
    }
    switch (zset_add(d->object, member, &change, &limits)) {
    case ZSET_ADDED:
        if (score.data && change.score == 0 && signbit(change.score) &&
            !zset_negate_zero(d->object, member))
            return RDB_NO_MEMORY;
        return RDB_DONE;
    case ZSET_NO_MEMORY:
        return RDB_NO_MEMORY;
    default:
        return RDB_INVALID;
    }
}

static bool load_expect(struct rdb_decoder *d, uint64_t count)
{
    return count <= (uint64_t)d->limits.zset_listpack_entries || zset_expect(d->object, count);
}

/* A listpack that is out of order or has short back-lengths is rebuilt. That also rejects an
 * invalid one. */
static enum rdb_result load_compact(struct rdb_decoder *d, size_t len)
{
    bool is_usable = rdb_decoder_pairs_fit(d, len, d->limits.zset_listpack_entries) &&
                     listpack_pairs_validate(slice_from(d->blob, len)) &&
                     compact_is_sorted(d->blob);
    return is_usable ? rdb_decoder_adopt(d) : rdb_decoder_begin(d, 0);
}

static void load_finish(struct rdb_decoder *d)
{
    if (d->has_negative_zero)
        zset_pack(d->object, &d->limits, NULL);
}

static const struct rdb_row rows[] = {
    {RDB_ZSET, "a sorted set with scores as text", "*sd", read_scored, 0},
    {RDB_ZSET_2, "a sorted set", "*s8", read_scored, 0},
    {RDB_ZSET_ZIPLIST, "a sorted set as a ziplist", "s", rdb_read_compact, RDB_WALK_ZIPLIST},
    {RDB_ZSET_LISTPACK, "a sorted set as a listpack", "s", rdb_read_compact, RDB_WALK_LISTPACK},
    {0},
};

static const struct rdb_loader loader = {.rows = rows,
                                         .add = load_add,
                                         .expect = load_expect,
                                         .compact = load_compact,
                                         .finish = load_finish,
                                         .pairs = true,
                                         .unique = true};

// clang-format off
OBJECT_TYPE(zset_type,
    .keyspace.free_some = op_free_some,
    .keyspace.mem_bytes = op_mem_bytes,
    .keyspace.parts = op_count,
    .keyspace.due_ms = NULL,
    .name = "zset",
    .events = NOTIFY_ZSET,
    .encoding_name = encoding_name,
    .flags = 0,
    .create = op_create,
    .copy = op_copy,
    .encoding = op_encoding,
    .count = op_count,
    .expire = NULL,
    .block = container_block,
    .empty_form = FORM_LISTPACK,
    .should_refit = NULL,
    .item_count = op_count,
    .next = next,
    .view = &frozen_zset_ops,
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
