#include "rdb_hash.h"
#include <stdlib.h>

/* Cost of a field against the reader's budget, in addition to its bytes. A listpack adds
 * FIELD_COST_COMPACT per existing field, because an insertion searches it linearly. */
#define FIELD_COST 192
#define FIELD_COST_COMPACT 8

static uint64_t load_le(const uint8_t bytes[8])
{
    uint64_t value = 0;
    for (unsigned i = 8; i-- > 0;)
        value = value << 8 | bytes[i];
    return value;
}

static enum rdb_result read_time(struct rdb_reader *r, uint64_t *value)
{
    uint8_t bytes[8];
    enum rdb_result result = rdb_read_raw(r, bytes, sizeof(bytes));
    if (result == RDB_DONE)
        *value = load_le(bytes);
    return result;
}

/* Adds a field. An expiry time above HASH_TIME_MAX is clamped. */
static enum rdb_result field_add(struct rdb_decoder *d, struct rdb_reader *r, struct slice field,
                                 struct slice value, int64_t when_ms)
{
    struct hash *h = d->object;
    r->budget -= FIELD_COST;
    if (hash_is_compact(h))
        r->budget -= FIELD_COST_COMPACT * (int64_t)hash_count(h);
    switch (hash_set(h, field, value, &d->limits)) {
    case HASH_ADDED:
        break;
    case HASH_UPDATED:
        return RDB_INVALID;
    default:
        return RDB_NO_MEMORY;
    }
    if (when_ms > HASH_TIME_MAX)
        when_ms = HASH_TIME_MAX;
    bool done = when_ms == EXPIRY_NONE || hash_time_set(h, field, when_ms, &d->limits);
    return done ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result invalid_empty(struct rdb_decoder *d)
{
    d->empty = true;
    return RDB_INVALID;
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

static enum rdb_result read_count(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (d->counted)
        return RDB_DONE;
    enum rdb_result result = rdb_read_length(r, &d->left);
    if (result != RDB_DONE)
        return result;
    if (d->left == 0)
        return invalid_empty(d);
    d->object = hash_new();
    if (!d->object ||
        (d->left > (uint64_t)d->limits.hash_listpack_entries && !hash_convert(d->object)))
        return RDB_NO_MEMORY;
    d->counted = true;
    return RDB_DONE;
}

/* Reads a field into d->field and its value into d->timed.value. */
static enum rdb_result read_pair(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    if (!d->has_field)
        result = rdb_read_string(r, &d->first, &d->field);
    if (result != RDB_DONE)
        return result;
    result = rdb_read_string(r, &d->second, &d->timed.value);
    d->has_field = result == RDB_MORE || result == RDB_PAUSE;
    if (d->has_field && !rdb_string_keep(&d->first, &d->field))
        return RDB_NO_MEMORY;
    return result;
}

static bool when_of(const struct rdb_timed *t, uint64_t time, int64_t *when_ms)
{
    *when_ms = EXPIRY_NONE;
    if (time == 0)
        return true;
    if (t->has_base)
        time--;
    return time <= INT64_MAX &&
           !__builtin_add_overflow((int64_t)time, (int64_t)t->base_ms, when_ms);
}

static enum rdb_result read_field(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_timed *t = &d->timed;
    enum rdb_result result = t->has_time ? RDB_DONE : rdb_read_length(r, &t->time);
    if (result != RDB_DONE)
        return result;
    t->has_time = true;
    result = read_pair(d, r);
    if (result != RDB_DONE)
        return result;
    t->has_time = false;
    int64_t when_ms;
    return when_of(t, t->time, &when_ms) ? field_add(d, r, d->field, t->value, when_ms)
                                         : RDB_INVALID;
}

static enum rdb_result read_field_valkey(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct rdb_timed *t = &d->timed;
    enum rdb_result result = t->has_value ? RDB_DONE : read_pair(d, r);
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
    return when_ms >= EXPIRY_NONE ? field_add(d, r, d->field, t->value, when_ms) : RDB_INVALID;
}

static enum rdb_result read_fields(struct rdb_decoder *d, struct rdb_reader *r,
                                   enum rdb_result (*read)(struct rdb_decoder *d,
                                                           struct rdb_reader *r))
{
    enum rdb_result result = read_count(d, r);
    while (result == RDB_DONE && d->left > 0) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        result = read(d, r);
        d->left -= result == RDB_DONE;
    }
    return result;
}

enum rdb_result rdb_hash_read_counted(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = read_base(d, r);
    return result == RDB_DONE ? read_fields(d, r, read_field) : result;
}

enum rdb_result rdb_hash_read_counted_early(struct rdb_decoder *d, struct rdb_reader *r)
{
    return read_fields(d, r, read_field);
}

enum rdb_result rdb_hash_read_valkey(struct rdb_decoder *d, struct rdb_reader *r)
{
    return read_fields(d, r, read_field_valkey);
}

/* ---- listpack formats ---- */

static enum rdb_result walk_field(struct rdb_decoder *d, struct rdb_reader *r, bool *end)
{
    char text[3][NUMBER_TEXT_SIZE];
    struct slice parts[3];
    int64_t when_ms;
    for (unsigned i = 0; i < 3; i++) {
        enum rdb_walk_result found = rdb_walk_next(&d->walk, &parts[i], text[i]);
        *end = found == RDB_WALK_END && i == 0;
        if (*end)
            return RDB_DONE;
        if (found != RDB_WALK_ELEMENT)
            return RDB_INVALID;
    }
    if (!parse_i64(parts[2], &when_ms) || when_ms < 0)
        return RDB_INVALID;
    return field_add(d, r, parts[0], parts[1], when_ms > 0 ? when_ms : EXPIRY_NONE);
}

enum rdb_result rdb_hash_read_compact_early(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (!d->counted) {
        size_t len;
        enum rdb_result result = rdb_read_block(r, &d->first, &d->blob, &len);
        if (result != RDB_DONE)
            return result;
        if (!rdb_walk_init(&d->walk, RDB_WALK_LISTPACK, slice_from(d->blob, len)))
            return RDB_INVALID;
        d->object = hash_new();
        if (!d->object)
            return RDB_NO_MEMORY;
        d->counted = true;
    }
    for (bool end = false; !end;) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        enum rdb_result result = walk_field(d, r, &end);
        if (result != RDB_DONE)
            return result;
    }
    return hash_count(d->object) > 0 ? RDB_DONE : invalid_empty(d);
}

enum rdb_result rdb_hash_read_compact(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = read_base(d, r);
    return result == RDB_DONE ? rdb_hash_read_compact_early(d, r) : result;
}

/* ---- writing ---- */

uint8_t rdb_hash_type(enum rdb_dialect dialect)
{
    static const uint8_t types[] = {[RDB_FOR_REDIS] = RDB_HASH_TTL,
                                    [RDB_FOR_VALKEY] = RDB_VALKEY_HASH_TTL & UINT8_MAX,
                                    [RDB_FOR_ALL] = RDB_HASH};
    return types[dialect];
}

unsigned rdb_hash_version(enum rdb_dialect dialect)
{
    static const unsigned versions[] = {[RDB_FOR_REDIS] = RDB_VERSION_TTL,
                                        [RDB_FOR_VALKEY] = RDB_VERSION_VALKEY,
                                        [RDB_FOR_ALL] = RDB_VERSION_WRITTEN};
    return versions[dialect];
}

void rdb_hash_write_time(struct rdb_writer *w, int64_t when_ms)
{
    for (unsigned i = 0; i < 8; i++)
        rdb_write_byte(w, (uint8_t)((uint64_t)when_ms >> (8 * i)));
}

void rdb_hash_write_offset(struct rdb_writer *w, int64_t when_ms, int64_t first_ms)
{
    rdb_write_length(w, when_ms == EXPIRY_NONE ? 0 : (uint64_t)(when_ms - first_ms) + 1);
}

/* The expiry time follows the value, so each call first completes the previous field. */
static bool next_for_valkey(struct rdb_encoder *e, struct rdb_writer *w)
{
    _Static_assert(EXPIRY_NONE == -1, "Valkey's value for a field without a TTL");
    const struct hash *h = e->value.object;
    if (e->started) {
        rdb_hash_write_time(w, hash_time(h, e->pair.field));
    } else {
        rdb_write_length(w, hash_count(h));
        hash_iter_init(&e->fields, h);
    }
    return hash_iter_next(&e->fields, &e->pair);
}

static bool next_for_redis(struct rdb_encoder *e, struct rdb_writer *w)
{
    const struct hash *h = e->value.object;
    int64_t first_ms = hash_time_first(h);
    if (!e->started) {
        rdb_hash_write_time(w, first_ms);
        rdb_write_length(w, hash_count(h));
        hash_iter_init(&e->fields, h);
    }
    if (!hash_iter_next(&e->fields, &e->pair))
        return false;
    rdb_hash_write_offset(w, hash_time(h, e->pair.field), first_ms);
    return true;
}

bool rdb_hash_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    return e->value.dialect == RDB_FOR_VALKEY ? next_for_valkey(e, w) : next_for_redis(e, w);
}
