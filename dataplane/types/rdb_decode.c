#include "rdb_value.h"
#include <stdlib.h>
#include "check.h"
#include "hash.h"
#include "intset.h"
#include "list.h"
#include "listpack_pairs.h"
#include "rdb_format.h"
#include "rdb_hash.h"
#include "rdb_zset.h"
#include "set.h"
#include "zset_compact.h"

/* What an element costs beside its bytes, in terms of the reader's budget. */
#define ELEMENT_COST 128
/* A listpack up to this size becomes a hash, a sorted set or the node of a list as it is, after one
 * look; a larger one is taken apart in steps. (What Redis writes with its default limits is
 * smaller.) */
#define ADOPT_BYTES_MAX 65536

/* What the types of objects need. pairs: two strings make an element. */
struct rdb_object {
    void *(*new)(void);
    enum rdb_result (*add)(struct rdb_decoder *d, struct slice a, struct slice b);
    /* The table that it will need in the end, when count elements are announced. False: no
     * memory. */
    bool (*expect)(struct rdb_decoder *d, uint64_t count);
    bool pairs;
};

/* How a type is read. */
struct rdb_row {
    const char *what;
    enum rdb_result (*read)(struct rdb_decoder *d, struct rdb_reader *r);
    enum obj_type type;
    enum rdb_walk_kind walk; /* of its compact container */
};

/* ---- objects ---- */

static void *new_list(void)
{
    return list_new();
}

static void *new_set(void)
{
    return set_new();
}

static void *new_hash(void)
{
    return hash_new();
}

static enum rdb_result add_to_list(struct rdb_decoder *d, struct slice a, struct slice b)
{
    struct list *l = d->object;
    bool done = quicklist_push(&l->elements, a, false, d->limits.list_listpack_size);
    return done ? RDB_DONE : RDB_NO_MEMORY;
}

static enum rdb_result add_to_set(struct rdb_decoder *d, struct slice a, struct slice b)
{
    switch (set_add(d->object, a, &d->limits)) {
    case SET_ADDED:
        return RDB_DONE;
    case SET_PRESENT:
        return RDB_INVALID;
    default:
        return RDB_NO_MEMORY;
    }
}

static enum rdb_result add_to_hash(struct rdb_decoder *d, struct slice a, struct slice b)
{
    switch (hash_set(d->object, a, b, &d->limits)) {
    case HASH_ADDED:
        return RDB_DONE;
    case HASH_UPDATED:
        return RDB_INVALID;
    default:
        return RDB_NO_MEMORY;
    }
}

static bool expect_nothing(struct rdb_decoder *d, uint64_t count)
{
    return true;
}

/* A listpack is saved as a plain set for Redis 7.0, so a small plain set must keep its order even
 * if it starts with integers. */
static bool expect_members(struct rdb_decoder *d, uint64_t count)
{
    if (count <= (uint64_t)d->limits.set_listpack_entries) {
        set_start_listpack(d->object);
        return true;
    }
    return count <= (uint64_t)d->limits.set_intset_entries || set_convert(d->object);
}

static bool expect_pairs(struct rdb_decoder *d, uint64_t count)
{
    return count <= (uint64_t)d->limits.hash_listpack_entries || hash_convert(d->object);
}

static const struct rdb_object objects[OBJ_TYPES] = {
    [OBJ_LIST] = {new_list, add_to_list, expect_nothing, false},
    [OBJ_SET] = {new_set, add_to_set, expect_members, false},
    [OBJ_HASH] = {new_hash, add_to_hash, expect_pairs, true},
    [OBJ_ZSET] = {rdb_zset_new, rdb_zset_add, rdb_zset_expect, true},
};

/* Adding to a hash, set or sorted set searches its whole listpack. */
static int64_t element_cost(const struct rdb_decoder *d)
{
    if (d->row->type == OBJ_LIST || object_encoding(d->row->type, d->object) != ENC_LISTPACK)
        return ELEMENT_COST;
    return ELEMENT_COST + 4 * (int64_t)object_count(d->row->type, d->object);
}

static enum rdb_result element_add(struct rdb_decoder *d, struct rdb_reader *r, struct slice a,
                                   struct slice b)
{
    r->budget -= element_cost(d);
    return objects[d->row->type].add(d, a, b);
}

/* The empty object that is filled; once. */
static enum rdb_result object_start(struct rdb_decoder *d)
{
    if (!d->object)
        d->object = objects[d->row->type].new();
    return d->object ? RDB_DONE : RDB_NO_MEMORY;
}

/* ---- strings ---- */

static enum rdb_result read_long(struct rdb_decoder *d, struct rdb_reader *r)
{
    for (;;) {
        struct slice part;
        enum rdb_result result = rdb_read_string_part(r, &d->first, &part);
        if (result != RDB_DONE || part.len == 0)
            return result;
        struct bigstr *grown =
            d->big ? bigstr_write(d->big, bigstr_len(d->big), part) : bigstr_new(part);
        if (!grown)
            return RDB_NO_MEMORY;
        if (d->big)
            bigstr_put(d->big);
        d->big = grown;
    }
}

static enum rdb_result read_string(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (!d->counted) {
        enum rdb_result result = rdb_read_string_begin(r, &d->first);
        if (result != RDB_DONE)
            return result;
        d->counted = true;
        d->is_long = d->first.len > ENTRY_EMBED_MAX;
    }
    return d->is_long ? read_long(d, r) : rdb_read_string(r, &d->first, &d->text);
}

/* ---- a count, then elements ---- */

/* A value without elements does not exist; d->empty tells that apart from others that are invalid.
 * All of it has been read then. */
static enum rdb_result invalid_empty(struct rdb_decoder *d)
{
    d->empty = true;
    return RDB_INVALID;
}

static enum rdb_result read_count(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (d->counted)
        return RDB_DONE;
    enum rdb_result result = rdb_read_length(r, &d->left);
    if (result == RDB_DONE && d->left == 0)
        return invalid_empty(d);
    if (result == RDB_DONE)
        result = object_start(d);
    d->counted = result == RDB_DONE;
    return result;
}

/* One string, or two of which the first may have to wait for the second. */
static enum rdb_result read_element(struct rdb_decoder *d, struct rdb_reader *r, struct slice *a,
                                    struct slice *b)
{
    if (!objects[d->row->type].pairs)
        return rdb_read_string(r, &d->first, a);
    enum rdb_result result = RDB_DONE;
    if (!d->has_field)
        result = rdb_read_string(r, &d->first, &d->field);
    if (result != RDB_DONE)
        return result;
    result = d->second_read ? d->second_read(d, r, b) : rdb_read_string(r, &d->second, b);
    d->has_field = result == RDB_MORE || result == RDB_PAUSE;
    if (d->has_field && !rdb_string_keep(&d->first, &d->field))
        return RDB_NO_MEMORY;
    *a = d->field;
    return result;
}

static enum rdb_result read_counted(struct rdb_decoder *d, struct rdb_reader *r)
{
    bool begins = !d->counted;
    enum rdb_result result = read_count(d, r);
    if (begins && result == RDB_DONE && !objects[d->row->type].expect(d, d->left))
        result = RDB_NO_MEMORY;
    while (result == RDB_DONE && d->left > 0) {
        struct slice a, b = {NULL, 0};
        if (r->budget <= 0)
            return RDB_PAUSE;
        result = read_element(d, r, &a, &b);
        if (result == RDB_DONE)
            result = element_add(d, r, a, b);
        d->left -= result == RDB_DONE;
    }
    return result;
}

static enum rdb_result read_members_scored(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = read_counted(d, r);
    if (result == RDB_DONE)
        rdb_zset_end(d);
    return result;
}

static enum rdb_result read_scored(struct rdb_decoder *d, struct rdb_reader *r)
{
    d->second_read = rdb_zset_score_binary;
    return read_members_scored(d, r);
}

static enum rdb_result read_scored_text(struct rdb_decoder *d, struct rdb_reader *r)
{
    d->second_read = rdb_zset_score_text;
    return read_members_scored(d, r);
}

/* ---- compact containers ---- */

static void blob_free(struct rdb_decoder *d)
{
    free(d->blob);
    d->blob = NULL;
}

static enum rdb_result walk_result(enum rdb_walk_result result)
{
    return result == RDB_WALK_INVALID ? RDB_INVALID : RDB_DONE;
}

/* The next element of the walk, or both strings of a pair. */
static enum rdb_result walk_element(struct rdb_decoder *d, struct rdb_reader *r, bool *end)
{
    char text_a[NUMBER_TEXT_SIZE], text_b[NUMBER_TEXT_SIZE];
    struct slice a, b = {NULL, 0};
    enum rdb_walk_result found = rdb_walk_next(&d->walk, &a, text_a);
    *end = found == RDB_WALK_END;
    if (found != RDB_WALK_ELEMENT)
        return walk_result(found);
    if (objects[d->row->type].pairs && rdb_walk_next(&d->walk, &b, text_b) != RDB_WALK_ELEMENT)
        return RDB_INVALID;
    if (!d->adopt)
        return element_add(d, r, a, b);
    r->budget -= ELEMENT_COST / 8; /* only looked at */
    return RDB_DONE;
}

/* All of blob into the object. */
static enum rdb_result walk_blob(struct rdb_decoder *d, struct rdb_reader *r)
{
    for (bool end = false; !end;) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        enum rdb_result result = walk_element(d, r, &end);
        if (result != RDB_DONE)
            return result;
    }
    return RDB_DONE;
}

/* blob is valid and becomes the object as it is. */
static enum rdb_result blob_adopt(struct rdb_decoder *d)
{
    if (d->row->type == OBJ_SET)
        d->object = set_from_intset(d->blob);
    else if (d->row->type == OBJ_HASH)
        d->object = hash_from_listpack(d->blob);
    else
        d->object = zset_from_listpack(d->blob);
    if (!d->object)
        return RDB_NO_MEMORY;
    d->blob = NULL;
    return RDB_DONE;
}

/* An intset or a listpack of pairs that is small enough is kept as it is. Its count is the one that
 * it gives itself. */
static bool blob_may_stay(const struct rdb_decoder *d, size_t len)
{
    if (d->row->walk == RDB_WALK_INTSET)
        return intset_count(d->blob) <= (uint64_t)d->limits.set_intset_entries;
    if (!objects[d->row->type].pairs || d->row->walk != RDB_WALK_LISTPACK || len > ADOPT_BYTES_MAX)
        return false;
    unsigned count = d->blob[4] | (unsigned)d->blob[5] << 8;
    int64_t pairs_max = d->row->type == OBJ_HASH ? d->limits.hash_listpack_entries
                                                 : d->limits.zset_listpack_entries;
    return count > 0 && count < UINT16_MAX && count / 2 <= (uint64_t)pairs_max;
}

/* Formats that others wrote by limits of their own: which encoding it becomes is seen on the way.
 */
static bool is_foreign(const struct rdb_row *row)
{
    return row->walk == RDB_WALK_ZIPLIST || row->walk == RDB_WALK_ZIPMAP ||
           (row->type != OBJ_HASH && row->walk == RDB_WALK_LISTPACK);
}

/* After the head of blob has turned out right. Pairs that stay are looked at whole, at once, since
 * none may be there twice; *done: nothing is left to do. A sorted set that is out of order is put
 * together anew. */
static enum rdb_result blob_start(struct rdb_decoder *d, size_t len, bool *done)
{
    d->adopt = blob_may_stay(d, len);
    if (d->adopt && objects[d->row->type].pairs) {
        if (!listpack_pairs_validate(slice_from(d->blob, len)))
            return RDB_INVALID;
        *done = d->adopt = d->row->type == OBJ_HASH || compact_is_sorted(d->blob);
    }
    if (*done)
        return blob_adopt(d);
    if (d->adopt)
        return RDB_DONE;
    enum rdb_result result = object_start(d);
    if (result == RDB_DONE && !is_foreign(d->row) && !objects[d->row->type].expect(d, UINT64_MAX))
        return RDB_NO_MEMORY;
    if (result == RDB_DONE && is_foreign(d->row) && d->row->type == OBJ_SET &&
        !expect_members(d, 1))
        return RDB_NO_MEMORY;
    return result;
}

static enum rdb_result read_compact(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    bool done = false;
    if (!d->counted) {
        size_t len;
        result = rdb_read_block(r, &d->first, &d->blob, &len);
        if (result == RDB_DONE && !rdb_walk_init(&d->walk, d->row->walk, slice_from(d->blob, len)))
            result = RDB_INVALID;
        if (result == RDB_DONE)
            result = blob_start(d, len, &done);
        d->counted = result == RDB_DONE;
    }
    if (done || result != RDB_DONE)
        return result;
    result = walk_blob(d, r);
    if (result != RDB_DONE)
        return result;
    if (d->walk.count == 0)
        return invalid_empty(d);
    if (d->adopt)
        return blob_adopt(d);
    blob_free(d);
    return RDB_DONE;
}

/* ---- quicklists ---- */

static enum rdb_result read_plain_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    struct slice value;
    enum rdb_result result = rdb_read_string(r, &d->first, &value);
    if (result != RDB_DONE)
        return result;
    return value.len > 0 ? element_add(d, r, value, slice_from(NULL, 0)) : RDB_INVALID;
}

/* A listpack that was read: as a node of its own, unless it is empty. */
static enum rdb_result node_adopt(struct rdb_decoder *d, struct rdb_reader *r, size_t len)
{
    size_t count;
    struct list *l = d->object;
    if (!listpack_validate(slice_from(d->blob, len), &count))
        return RDB_INVALID;
    r->budget -= (int64_t)(len + ELEMENT_COST);
    if (count == 0) {
        blob_free(d);
        return RDB_DONE;
    }
    if (!quicklist_append_listpack(&l->elements, d->blob))
        return RDB_NO_MEMORY;
    d->blob = NULL;
    return RDB_DONE;
}

/* Empty nodes, which old versions wrote, are passed over. */
static enum rdb_result read_packed_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    if (!d->blob) {
        size_t len;
        result = rdb_read_block(r, &d->first, &d->blob, &len);
        if (result != RDB_DONE)
            return result;
        if (d->row->walk == RDB_WALK_LISTPACK && len <= ADOPT_BYTES_MAX)
            return node_adopt(d, r, len);
        if (!rdb_walk_init(&d->walk, d->row->walk, slice_from(d->blob, len)))
            return RDB_INVALID;
    }
    result = walk_blob(d, r);
    if (result == RDB_DONE)
        blob_free(d);
    return result;
}

static enum rdb_result read_node(struct rdb_decoder *d, struct rdb_reader *r)
{
    if (d->row->walk == RDB_WALK_LISTPACK && !d->has_container) {
        enum rdb_result result = rdb_read_length(r, &d->container);
        if (result != RDB_DONE)
            return result;
        if (d->container != RDB_CONTAINER_PLAIN && d->container != RDB_CONTAINER_PACKED)
            return RDB_INVALID;
        d->has_container = true;
    }
    bool plain = d->has_container && d->container == RDB_CONTAINER_PLAIN;
    return plain ? read_plain_node(d, r) : read_packed_node(d, r);
}

static enum rdb_result read_quicklist(struct rdb_decoder *d, struct rdb_reader *r)
{
    enum rdb_result result = read_count(d, r);
    while (result == RDB_DONE && d->left > 0) {
        if (r->budget <= 0)
            return RDB_PAUSE;
        result = read_node(d, r);
        if (result == RDB_DONE) {
            d->has_container = false;
            d->left--;
        }
    }
    if (result == RDB_DONE && list_count(d->object) == 0)
        return invalid_empty(d);
    return result;
}

/* ---- the table ---- */

static enum rdb_result read_stream(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_stream_read(d, r, 1);
}

static enum rdb_result read_stream_2(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_stream_read(d, r, 2);
}

static enum rdb_result read_stream_3(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_stream_read(d, r, 3);
}

static enum rdb_result read_stream_4(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_stream_read(d, r, 4);
}

static enum rdb_result read_stream_5(struct rdb_decoder *d, struct rdb_reader *r)
{
    return rdb_stream_read(d, r, 5);
}

static enum rdb_result read_unsupported(struct rdb_decoder *d, struct rdb_reader *r)
{
    return RDB_UNSUPPORTED;
}

#define HASH_TTL "a hash whose fields expire"
#define UNSUPPORTED read_unsupported, OBJ_MODULE, 0

static const struct rdb_row rows[] = {
    [RDB_STRING] = {"a string", read_string, OBJ_STRING, 0},
    [RDB_LIST] = {"a list", read_counted, OBJ_LIST, 0},
    [RDB_SET] = {"a set", read_counted, OBJ_SET, 0},
    [RDB_ZSET] = {"a sorted set with scores as text", read_scored_text, OBJ_ZSET, 0},
    [RDB_HASH] = {"a hash", read_counted, OBJ_HASH, 0},
    [RDB_ZSET_2] = {"a sorted set", read_scored, OBJ_ZSET, 0},
    [RDB_MODULE] = {"a module's value", UNSUPPORTED},
    [RDB_MODULE_2] = {"a module's value", UNSUPPORTED},
    [RDB_HASH_ZIPMAP] = {"a hash as a zipmap", read_compact, OBJ_HASH, RDB_WALK_ZIPMAP},
    [RDB_LIST_ZIPLIST] = {"a list as a ziplist", read_compact, OBJ_LIST, RDB_WALK_ZIPLIST},
    [RDB_SET_INTSET] = {"a set as an intset", read_compact, OBJ_SET, RDB_WALK_INTSET},
    [RDB_ZSET_ZIPLIST] = {"a sorted set as a ziplist", read_compact, OBJ_ZSET, RDB_WALK_ZIPLIST},
    [RDB_HASH_ZIPLIST] = {"a hash as a ziplist", read_compact, OBJ_HASH, RDB_WALK_ZIPLIST},
    [RDB_LIST_QUICKLIST] = {"a list of ziplists", read_quicklist, OBJ_LIST, RDB_WALK_ZIPLIST},
    [RDB_STREAM_LISTPACKS] = {"a stream of Redis 5", read_stream, OBJ_STREAM, 0},
    [RDB_HASH_LISTPACK] = {"a hash as a listpack", read_compact, OBJ_HASH, RDB_WALK_LISTPACK},
    [RDB_ZSET_LISTPACK] = {"a sorted set as a listpack", read_compact, OBJ_ZSET, RDB_WALK_LISTPACK},
    [RDB_LIST_QUICKLIST_2] = {"a list of listpacks", read_quicklist, OBJ_LIST, RDB_WALK_LISTPACK},
    [RDB_STREAM_LISTPACKS_2] = {"a stream", read_stream_2, OBJ_STREAM, 0},
    [RDB_SET_LISTPACK] = {"a set as a listpack", read_compact, OBJ_SET, RDB_WALK_LISTPACK},
    [RDB_STREAM_LISTPACKS_3] = {"a stream of Redis 7.2", read_stream_3, OBJ_STREAM, 0},
    [RDB_HASH_TTL_EARLY] = {HASH_TTL, rdb_hash_read_counted_early, OBJ_HASH, 0},
    [RDB_HASH_LISTPACK_TTL_EARLY] = {HASH_TTL, rdb_hash_read_compact_early, OBJ_HASH, 0},
    [RDB_HASH_TTL] = {HASH_TTL, rdb_hash_read_counted, OBJ_HASH, 0},
    [RDB_HASH_LISTPACK_TTL] = {HASH_TTL, rdb_hash_read_compact, OBJ_HASH, 0},
    [RDB_STREAM_LISTPACKS_4] = {"a stream of Redis 8.6", read_stream_4, OBJ_STREAM, 0},
    [RDB_STREAM_LISTPACKS_5] = {"a stream with entries released by XNACK", read_stream_5,
                                OBJ_STREAM, 0},
    [RDB_ARRAY] = {"an array of Redis 8.8", UNSUPPORTED},
};

#define VALKEY_ROW(type) [(type) - (RDB_OF_VALKEY | RDB_TYPES_SHARED)]
static const struct rdb_row valkey_rows[] = {
    VALKEY_ROW(RDB_VALKEY_HASH_TTL) = {HASH_TTL, rdb_hash_read_valkey, OBJ_HASH, 0},
    VALKEY_ROW(RDB_VALKEY_PATH_HASH) = {"a path hash of Valkey 9.2", UNSUPPORTED},
    VALKEY_ROW(RDB_VALKEY_SET_TTL) = {"a set whose members expire", UNSUPPORTED},
};

static enum rdb_result read_unknown(struct rdb_decoder *d, struct rdb_reader *r)
{
    return RDB_INVALID;
}

static const struct rdb_row unknown = {"an unknown type", read_unknown, OBJ_STRING, 0};

static const struct rdb_row *row_of(unsigned type)
{
    const struct rdb_row *row = &unknown;
    unsigned of_valkey = type - (RDB_OF_VALKEY | RDB_TYPES_SHARED);
    if (type < count_of(rows))
        row = &rows[type];
    else if (type >= RDB_OF_VALKEY && of_valkey < count_of(valkey_rows))
        row = &valkey_rows[of_valkey];
    return row->read ? row : &unknown;
}

bool rdb_type_is_known(unsigned type)
{
    return row_of(type) != &unknown;
}

void rdb_decoder_init(struct rdb_decoder *d, unsigned type, const struct type_limits *limits)
{
    *d = (struct rdb_decoder){.limits = *limits, .row = row_of(type)};
}

enum rdb_result rdb_decoder_step(struct rdb_decoder *d, struct rdb_reader *r)
{
    return d->row->read(d, r);
}

void rdb_decoder_take(struct rdb_decoder *d, struct rdb_value *v)
{
    if (d->object && d->row->type == OBJ_LIST)
        list_encoding_select(d->object, d->limits.list_listpack_size);
    *v = (struct rdb_value){
        .type = d->row->type, .text = d->text, .big = d->big, .object = d->object};
    d->big = NULL;
    d->object = NULL;
}

void rdb_decoder_fini(struct rdb_decoder *d)
{
    rdb_string_fini(&d->first);
    rdb_string_fini(&d->second);
    blob_free(d);
    if (d->big)
        bigstr_put(d->big);
    if (d->object)
        object_free(d->row->type, d->object);
    d->big = NULL;
    d->object = NULL;
}

const char *rdb_decoder_what(const struct rdb_decoder *d)
{
    return d->row->what;
}
