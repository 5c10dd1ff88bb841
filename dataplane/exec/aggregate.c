#include "aggregate.h"
#include <inttypes.h>
#include "check.h"
#include "hash.h"
#include "list.h"
#include "rdb_read.h"
#include "set.h"
#include "xstream.h"
#include "zset.h"

void *aggregate_object_new(enum obj_type type)
{
    switch (type) {
    case OBJ_HASH:
        return hash_new();
    case OBJ_LIST:
        return list_new();
    case OBJ_STREAM:
        return xstream_new();
    case OBJ_ZSET:
        return zset_new();
    default:
        CHECK(type == OBJ_SET);
        return set_new();
    }
}

/* Without elements a key is gone, but for streams, which remember more than their entries. */
static bool object_is_void(enum obj_type type, const void *object)
{
    return type != OBJ_STREAM && object_count(type, object) == 0;
}

/* Keyspace hits and misses are about keys that are read: of a command that writes, those that its
 * key specifications say so of. */
static unsigned find_flags(const struct call *c, const struct key *key)
{
    const struct key_spec *specs = c->command->keys;
    if (!(c->command->flags & CMD_WRITE))
        return 0;
    const struct key_spec *spec = &specs[key != c->keys && specs[1].begin != 0];
    return spec->flags & KEY_RO ? 0 : KS_READ_NO_STATS;
}

static bool find(struct call *c, const struct key *key, enum obj_type type, unsigned flags,
                 struct aggregate *a)
{
    *a = (struct aggregate){.key = key, .type = type};
    struct entry *e = ks_find(c->ks, key, flags);
    if (!e)
        return true;
    if (entry_type(e) != type) {
        reply_error(c->reply, REPLY_WRONG_TYPE);
        return false;
    }
    a->object = entry_object(e);
    a->mem_bytes_before = object_mem_bytes(type, a->object);
    return true;
}

bool aggregate_find(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a)
{
    return find(c, key, type, find_flags(c, key), a);
}

bool aggregate_find_read(struct call *c, const struct key *key, enum obj_type type,
                         struct aggregate *a)
{
    return find(c, key, type, 0, a);
}

bool aggregate_open(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a)
{
    if (!aggregate_find(c, key, type, a))
        return false;
    if (a->object)
        return true;
    a->fresh = true;
    a->object = aggregate_object_new(type);
    if (!a->object)
        reply_error(c->reply, REPLY_OOM);
    return a->object;
}

bool aggregate_store(struct call *c, const struct key *key, enum obj_type type, void *object)
{
    if (object_is_void(type, object)) {
        object_free(type, object);
        ks_delete(c->ks, key);
        return true;
    }
    struct entry *e =
        ks_entry_object(c->ks, key, type, object_encoding(type, object), object, EXPIRY_NONE);
    if (!e) {
        call_object_free(c, type, object);
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    ks_put(c->ks, key, e);
    return true;
}

bool aggregate_close(struct call *c, struct aggregate *a, bool changed)
{
    CHECK(a->object);
    if (a->fresh && object_is_void(a->type, a->object)) {
        object_free(a->type, a->object);
        return true;
    }
    if (a->fresh)
        return aggregate_store(c, a->key, a->type, a->object);
    if (!changed)
        return true;
    if (object_is_void(a->type, a->object)) {
        ks_delete(c->ks, a->key);
        return true;
    }
    int64_t delta = (int64_t)object_mem_bytes(a->type, a->object) - (int64_t)a->mem_bytes_before;
    ks_changed(c->ks, a->key, object_encoding(a->type, a->object), delta);
    return true;
}

void call_object_free(struct call *c, enum obj_type type, void *object)
{
    while (!object_free_some(type, object, WORK_SLICE))
        call_pace(c, WORK_SLICE);
}

static void pacer_step(void *arg, uint32_t cost)
{
    call_pace(arg, cost);
}

struct pace call_pacer(struct call *c)
{
    return (struct pace){pacer_step, c};
}

struct type_limits call_type_limits(const struct call *c)
{
    return type_limits_of(c->worker->config);
}

uint64_t call_string_max(const struct call *c)
{
    return c->ks->applying ? RDB_STRING_MAX : c->worker->config->proto_max_bulk_len;
}

bool arg_i64(struct call *c, struct slice text, int64_t *out)
{
    if (parse_i64(text, out))
        return true;
    reply_error(c->reply, REPLY_NOT_INTEGER);
    return false;
}

bool arg_range(struct call *c, struct slice text, int64_t min, int64_t max, const char *error,
               int64_t *out)
{
    bool number = parse_i64(text, out);
    if (number && *out >= min && *out <= max)
        return true;
    if (error)
        reply_error(c->reply, error);
    else if (!number)
        reply_error(c->reply, REPLY_NOT_INTEGER);
    else
        reply_errorf(c->reply,
                     "ERR value is out of range, value must between %" PRId64 " and %" PRId64, min,
                     max);
    return false;
}

bool arg_count(struct call *c, struct slice text, uint64_t *out)
{
    int64_t value;
    if (!arg_range(c, text, 0, INT64_MAX, "ERR value is out of range, must be positive", &value))
        return false;
    *out = (uint64_t)value;
    return true;
}
