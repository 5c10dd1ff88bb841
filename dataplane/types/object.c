#include "object.h"
#include "compat.h"
#include "config.h"
#include "check.h"
#include "frozen_hooks.h"
#include "hash.h"
#include "intset.h"
#include "list.h"
#include "listpack.h"
#include "set.h"
#include "xstream.h"
#include "zset.h"

static bool hash_op_free_some(void *object, enum obj_encoding enc, uint32_t budget)
{
    return frozen_adopt(OBJ_HASH, object) || hash_free_some(object, budget);
}

static size_t hash_op_mem_bytes(const void *object, enum obj_encoding enc, uint32_t samples)
{
    return hash_mem_bytes(object);
}

static size_t hash_op_count(const void *object, enum obj_encoding enc)
{
    return hash_count(object);
}

static int64_t hash_op_due_ms(const void *object)
{
    return hash_time_first(object);
}

static bool list_op_free_some(void *object, enum obj_encoding enc, uint32_t budget)
{
    return frozen_adopt(OBJ_LIST, object) || list_free_some(object, budget);
}

static size_t list_op_mem_bytes(const void *object, enum obj_encoding enc, uint32_t samples)
{
    return list_mem_bytes(object);
}

/* Lists are freed node by node, so that is what counts as large. */
static size_t list_op_count(const void *object, enum obj_encoding enc)
{
    return list_node_count(object);
}

static bool set_op_free_some(void *object, enum obj_encoding enc, uint32_t budget)
{
    return frozen_adopt(OBJ_SET, object) || set_free_some(object, budget);
}

static size_t set_op_mem_bytes(const void *object, enum obj_encoding enc, uint32_t samples)
{
    return set_mem_bytes(object);
}

static size_t set_op_count(const void *object, enum obj_encoding enc)
{
    return set_count(object);
}

static bool zset_op_free_some(void *object, enum obj_encoding enc, uint32_t budget)
{
    return frozen_adopt(OBJ_ZSET, object) || zset_free_some(object, budget);
}

static size_t zset_op_mem_bytes(const void *object, enum obj_encoding enc, uint32_t samples)
{
    return zset_mem_bytes(object);
}

static size_t zset_op_count(const void *object, enum obj_encoding enc)
{
    return zset_count(object);
}

static bool stream_op_free_some(void *object, enum obj_encoding enc, uint32_t budget)
{
    return frozen_adopt(OBJ_STREAM, object) || xstream_free_some(object, budget);
}

static size_t stream_op_mem_bytes(const void *object, enum obj_encoding enc, uint32_t samples)
{
    return xstream_mem_bytes(object);
}

static size_t stream_op_count(const void *object, enum obj_encoding enc)
{
    return xstream_parts(object);
}

static int64_t stream_op_due_ms(const void *object)
{
    return xstream_due_ms(object);
}

static const struct object_ops hash_ops = {hash_op_free_some, hash_op_mem_bytes, hash_op_count,
                                           hash_op_due_ms};
static const struct object_ops list_ops = {list_op_free_some, list_op_mem_bytes, list_op_count, NULL};
static const struct object_ops set_ops = {set_op_free_some, set_op_mem_bytes, set_op_count, NULL};
static const struct object_ops zset_ops = {zset_op_free_some, zset_op_mem_bytes, zset_op_count, NULL};

static const struct object_ops stream_ops = {stream_op_free_some, stream_op_mem_bytes,
                                             stream_op_count, stream_op_due_ms};

const struct object_ops *const object_ops[OBJ_TYPES] = {
    [OBJ_HASH] = &hash_ops,     [OBJ_LIST] = &list_ops, [OBJ_SET] = &set_ops,
    [OBJ_STREAM] = &stream_ops, [OBJ_ZSET] = &zset_ops,
};

size_t object_count(enum obj_type type, const void *object)
{
    switch (type) {
    case OBJ_HASH:
        return hash_count(object);
    case OBJ_LIST:
        return list_count(object);
    case OBJ_ZSET:
        return zset_count(object);
    case OBJ_STREAM:
        return ((const struct xstream *)object)->length;
    default:
        CHECK(type == OBJ_SET);
        return set_count(object);
    }
}

size_t object_mem_bytes(enum obj_type type, const void *object)
{
    switch (type) {
    case OBJ_HASH:
        return hash_mem_bytes(object);
    case OBJ_LIST:
        return list_mem_bytes(object);
    case OBJ_ZSET:
        return zset_mem_bytes(object);
    case OBJ_STREAM:
        return xstream_mem_bytes(object);
    default:
        CHECK(type == OBJ_SET);
        return set_mem_bytes(object);
    }
}

enum obj_encoding object_encoding(enum obj_type type, const void *object)
{
    switch (type) {
    case OBJ_HASH:
        return hash_encoding(object);
    case OBJ_LIST:
        return list_encoding(object);
    case OBJ_ZSET:
        return zset_encoding(object);
    case OBJ_STREAM:
        return xstream_is_extended(object) ? ENC_STREAM_EXTENDED : ENC_STREAM;
    default:
        CHECK(type == OBJ_SET);
        return set_encoding(object);
    }
}

const char *object_encoding_name(enum obj_type type, enum obj_encoding encoding)
{
    if (encoding == ENC_LISTPACK && !compat(COMPAT_LISTPACK_NAME))
        encoding = type == OBJ_LIST ? ENC_QUICKLIST : type == OBJ_SET ? ENC_HASHTABLE : encoding;
    return entry_encoding_name(encoding);
}

void *object_copy(enum obj_type type, const void *object, const struct pace *pace)
{
    switch (type) {
    case OBJ_HASH:
        return hash_copy(object, pace);
    case OBJ_LIST:
        return list_copy(object, pace);
    case OBJ_ZSET:
        return zset_copy(object, pace);
    case OBJ_STREAM:
        return xstream_copy(object, pace);
    default:
        CHECK(type == OBJ_SET);
        return set_copy(object, pace);
    }
}

bool object_free_some(enum obj_type type, void *object, uint32_t budget)
{
    CHECK(object_ops[type]);
    return object_ops[type]->free_some(object, ENC_RAW, budget);
}

void object_free(enum obj_type type, void *object)
{
    CHECK(object_free_some(type, object, UINT32_MAX));
}

bool object_embedding(enum obj_type type, const void *object, struct embedding *value)
{
    struct container c;
    if (type == OBJ_HASH || type == OBJ_SET || type == OBJ_ZSET)
        c = container_get(object);
    else if (type == OBJ_LIST && list_listpack(object))
        c = (struct container){.body = (void *)list_listpack(object), .form = FORM_LISTPACK};
    else
        return false;
    if (c.form == FORM_TABLE || c.times_at != 0)
        return false;
    size_t bytes = c.form == FORM_INTSET ? intset_bytes(c.body) : listpack_bytes(c.body);
    *value = (struct embedding){.type = type,
                                .encoding = object_encoding(type, object),
                                .form = c.form,
                                .block = {c.body, bytes}};
    return bytes <= EMBEDDED_BYTES_MAX;
}

struct entry *object_entry_new(struct ks *ks, const struct key *key, enum obj_type type,
                               void **object, int64_t expiry_ms)
{
    struct embedding value;
    if (!object_embedding(type, *object, &value))
        return ks_entry_object(ks, key, type, object_encoding(type, *object), *object, expiry_ms);
    struct entry *e = ks_entry_embedded(ks, key, &value, expiry_ms);
    if (e) {
        object_free(type, *object);
        *object = NULL;
    }
    return e;
}

struct type_limits type_limits_of(const struct config *config)
{
    return (struct type_limits){
        .hash_listpack_entries = config->hash_max_listpack_entries,
        .hash_listpack_value_bytes = (int64_t)config->hash_max_listpack_value,
        .set_intset_entries = config->set_max_intset_entries,
        .set_listpack_entries = compat(COMPAT_SET_LISTPACK) ? config->set_max_listpack_entries : 0,
        .set_listpack_value_bytes = config->set_max_listpack_value,
        .list_listpack_size = (int)config->list_max_listpack_size,
        .stream_node_bytes = config->stream_node_max_bytes,
        .stream_node_entries = config->stream_node_max_entries,
        .zset_listpack_entries = config->zset_max_listpack_entries,
        .zset_listpack_value_bytes = (int64_t)config->zset_max_listpack_value,
    };
}
