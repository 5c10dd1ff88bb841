#include "rdb_zset.h"
#include <math.h>
#include "listpack.h"
#include "rdb_format.h"
#include "zset_compact.h"

uint8_t rdb_zset_type(const struct zset *z)
{
    return zset_encoding(z) == ENC_LISTPACK ? RDB_ZSET_LISTPACK : RDB_ZSET_2;
}

bool rdb_zset_next(struct rdb_encoder *e, struct rdb_writer *w, struct slice *text)
{
    const struct zset *z = e->value.object;
    struct zset_item item;
    if (zset_encoding(z) == ENC_LISTPACK) {
        *text = slice_from(zset_body(z), listpack_bytes(zset_body(z)));
        return !e->started;
    }
    if (e->started) {
        rdb_write_double(w, e->score);
    } else {
        rdb_write_length(w, zset_count(z));
        zset_iter_init(&e->members, z, zset_count(z) - 1, true);
    }
    if (!zset_iter_next(&e->members, &item))
        return false;
    e->score = item.score;
    *text = item.member;
    return true;
}

void *rdb_zset_new(void)
{
    return zset_new();
}

enum rdb_result rdb_zset_add(struct rdb_decoder *d, struct slice member, struct slice score)
{
    struct zset_change change = {0, d->score};
    struct type_limits limits = d->limits;
    if (score.data && !compact_score_parse(score, &change.score))
        return RDB_INVALID;
    if (isnan(change.score))
        return RDB_INVALID;
    /* Of what was compact only the count decides whether it stays so. */
    if (score.data) {
        limits.zset_listpack_value_bytes = INT64_MAX;
    } else if (change.score == 0 && signbit(change.score)) {
        /* A table keeps it, and whether this becomes one is known at the end. */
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

void rdb_zset_end(struct rdb_decoder *d)
{
    if (d->has_negative_zero)
        zset_pack(d->object, &d->limits, NULL);
}

bool rdb_zset_expect(struct rdb_decoder *d, uint64_t count)
{
    return count <= (uint64_t)d->limits.zset_listpack_entries || zset_convert(d->object);
}

enum rdb_result rdb_zset_score_binary(struct rdb_decoder *d, struct rdb_reader *r,
                                      struct slice *score)
{
    *score = slice_from(NULL, 0);
    return rdb_read_double(r, &d->score);
}

enum rdb_result rdb_zset_score_text(struct rdb_decoder *d, struct rdb_reader *r,
                                    struct slice *score)
{
    *score = slice_from(NULL, 0);
    return rdb_read_double_text(r, &d->score);
}
