#include "rdb_hash.h"
#include "listpack_backlen.h"
#include "listpack_pairs.h"

#include <stdckdint.h>

#define TTL_COST 64 /* the additional cost of a field that may have a TTL */

static enum rdb_result read_time(struct rdb_reader *r, uint64_t *value)
{
    uint8_t bytes[8];
    enum rdb_result result = rdb_read_raw(r, bytes, sizeof(bytes));
    if (result == RDB_DONE)
        *value = rdb_load_le(bytes, 8);
    return result;
}

/* An expiry time above HASH_TIME_MAX is clamped. */
static enum rdb_result pair_add(struct rdb_decoder *d, struct slice field, struct slice value,
                                int64_t when_ms)
{
    const struct dict_item pair = {field, value, when_ms < HASH_TIME_MAX ? when_ms : HASH_TIME_MAX};
    enum hash_result result = hash_store(d->object, &pair, &d->limits);
    return result == HASH_ADDED ? RDB_DONE : result == HASH_UPDATED ? RDB_INVALID : RDB_NO_MEMORY;
}

/* Adds the field that rdb_read_element() has read. A listpack is searched linearly. */
static enum rdb_result field_add(struct rdb_decoder *d, struct rdb_reader *r, int64_t when_ms)
{
    r->budget -= RDB_ELEMENT_COST + TTL_COST;
    if (hash_is_compact(d->object))
        r->budget -= 4 * (int64_t)hash_count(d->object);
    return pair_add(d, d->field, d->timed.value, when_ms);
}

/* Reads the earliest expiry time, the base of the relative times, unless it is already known. */
static enum rdb_result read_base(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (d->timed.has_base)
        return RDB_DONE;
    enum rdb_result result = read_time(r, &d->timed.base_ms);
    if (result == RDB_DONE && d->timed.base_ms > INT64_MAX)
        return RDB_INVALID;
    d->timed.has_base = result == RDB_DONE;
    return result;
}

/* ---- formats with a field count ---- */

static bool when_of(const struct rdb_timed *t, uint64_t time, int64_t *when_ms)
{
    *when_ms = EXPIRY_NONE;
    if (time == 0)
        return true;
    if (t->has_base)
        time--;
    return time <= INT64_MAX && !ckd_add(when_ms, (int64_t)time, (int64_t)t->base_ms);
}

static enum rdb_result read_field(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_timed *t = &d->timed;
    enum rdb_result result = t->has_time ? RDB_DONE : rdb_read_length(r, &t->time);
    if (result != RDB_DONE)
        return result;
    t->has_time = true;
    result = rdb_read_element(d, r, &t->value);
    if (result != RDB_DONE)
        return result;
    t->has_time = false;
    int64_t when_ms;
    return when_of(t, t->time, &when_ms) ? field_add(d, r, when_ms) : RDB_INVALID;
}

static enum rdb_result read_field_valkey(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_timed *t = &d->timed;
    enum rdb_result result = t->has_value ? RDB_DONE : rdb_read_element(d, r, &t->value);
    if (result != RDB_DONE)
        return result;
    result = read_time(r, &t->time);
    t->has_value = result == RDB_MORE;
    if (t->has_value &&
        (!rdb_string_keep(&d->first, &d->field) || !rdb_string_keep(&d->second, &t->value)))
        return RDB_NO_MEMORY;
    if (result != RDB_DONE)
        return result;
    int64_t when_ms = (int64_t)t->time;
    return when_ms >= EXPIRY_NONE ? field_add(d, r, when_ms) : RDB_INVALID;
}

static enum rdb_result read_counted(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = d->row->type == RDB_HASH_TTL ? read_base(d, r) : RDB_DONE;
    rdb_read_fn read = d->row->type == RDB_VALKEY_HASH_TTL ? read_field_valkey : read_field;
    return result == RDB_DONE ? rdb_read_items(d, r, read) : result;
}

/* ---- listpack formats ---- */

static enum rdb_result read_triples(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = d->row->type == RDB_HASH_LISTPACK_TTL ? read_base(d, r) : RDB_DONE;
    return result == RDB_DONE ? rdb_read_compact(d, r) : result;
}

static enum rdb_result load_add(struct rdb_decoder *d, struct slice field, struct slice value)
{
    char text[NUMBER_TEXT_SIZE];
    struct slice time;
    int64_t when_ms = 0;
    if (d->row->read == read_triples && (rdb_walk_next(&d->walk, &time, text) != RDB_WALK_ELEMENT ||
                                         !parse_i64(time, &when_ms) || when_ms < 0))
        return RDB_INVALID;
    return pair_add(d, field, value, when_ms > 0 ? when_ms : EXPIRY_NONE);
}

static bool load_expect(struct rdb_decoder *d, uint64_t count)
{
    return count <= (uint64_t)d->limits.hash_listpack_entries || hash_convert(d->object);
}

static enum rdb_result load_compact(struct rdb_decoder *d, size_t len)
{
    if (d->row->type != RDB_HASH_LISTPACK)
        return rdb_decoder_begin(d, 0);
    if (!rdb_decoder_pairs_fit(d, len, d->limits.hash_listpack_entries))
        return rdb_decoder_begin(d, UINT64_MAX);
    /* The walk converts short back-lengths, and rejects anything else that is invalid. */
    bool is_usable = listpack_pairs_validate(slice_from(d->blob, len));
    return is_usable ? rdb_decoder_adopt(d) : rdb_decoder_begin(d, 0);
}

#define WITH_TTLS "a hash whose fields expire"

static const struct rdb_row rows[] = {
    {RDB_HASH, "a hash", "*ss", rdb_read_counted, 0},
    {RDB_HASH_ZIPMAP, "a hash as a zipmap", "s", rdb_read_compact, RDB_WALK_ZIPMAP},
    {RDB_HASH_ZIPLIST, "a hash as a ziplist", "s", rdb_read_compact, RDB_WALK_ZIPLIST},
    {RDB_HASH_LISTPACK, "a hash as a listpack", "s", rdb_read_compact, RDB_WALK_LISTPACK},
    {RDB_HASH_TTL_EARLY, WITH_TTLS, NULL, read_counted, 0},
    {RDB_HASH_LISTPACK_TTL_EARLY, WITH_TTLS, NULL, read_triples, RDB_WALK_LISTPACK},
    {RDB_HASH_TTL, WITH_TTLS, "8*nss", read_counted, 0},
    {RDB_HASH_LISTPACK_TTL, WITH_TTLS, "8s", read_triples, RDB_WALK_LISTPACK},
    {RDB_VALKEY_HASH_TTL, WITH_TTLS, "*ss8", read_counted, 0},
    {0},
};

const struct rdb_loader rdb_hash_loader = {.rows = rows,
                                           .add = load_add,
                                           .expect = load_expect,
                                           .compact = load_compact,
                                           .pairs = true,
                                           .unique = true};

/* ---- writing ---- */

#define VALKEY_TYPE (RDB_VALKEY_HASH_TTL & UINT8_MAX)

static int64_t first_expiry_ms(const struct rdb_value *v)
{
    return v->frozen ? frozen_info(v->frozen)->first_expiry_ms : hash_time_first(v->object);
}

struct rdb_kind rdb_hash_kind(const struct rdb_value *v)
{
    static const struct rdb_kind with_ttls[] = {
        [RDB_FOR_REDIS] = {RDB_HASH_TTL, RDB_VERSION_TTL},
        [RDB_FOR_VALKEY] = {VALKEY_TYPE, RDB_VERSION_VALKEY},
        [RDB_FOR_ALL] = {RDB_HASH, RDB_VERSION_WRITTEN}};
    if (v->frozen ? first_expiry_ms(v) != INT64_MAX : hash_has_times(v->object))
        return with_ttls[v->dialect];
    bool is_compact = !v->frozen && hash_is_compact(v->object) &&
                      !listpack_has_disputed(container_get(v->object).body);
    return (struct rdb_kind){is_compact ? RDB_HASH_LISTPACK : RDB_HASH, RDB_VERSION_WRITTEN};
}

bool rdb_hash_write(struct rdb_encoder *e, struct rdb_writer *w)
{
    static_assert(EXPIRY_NONE == -1, "Valkey's value for a field without a TTL");
    if (e->type == RDB_HASH_LISTPACK)
        return rdb_encoder_block(e);
    int64_t first_ms = e->type == RDB_HASH_TTL ? first_expiry_ms(&e->value) : 0;
    if (e->type == RDB_HASH_TTL && !e->started)
        rdb_write_le(w->out, (uint64_t)first_ms, 8);
    if (e->type == VALKEY_TYPE && e->has_item) /* of the previous field */
        rdb_write_le(w->out, (uint64_t)e->item.expiry_ms, 8);
    bool more = rdb_encoder_next(e, w);
    if (!e->has_item)
        return more;
    int64_t when_ms = e->item.expiry_ms;
    if (e->type == RDB_HASH_TTL)
        rdb_write_length(w, when_ms == EXPIRY_NONE ? 0 : (uint64_t)(when_ms - first_ms) + 1);
    rdb_encoder_push(e, e->item.name);
    rdb_encoder_push(e, e->item.value);
    return true;
}
