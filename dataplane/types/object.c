#include "object.h"
#include "config.h"
#include "intset.h"
#include "list.h"
#include "object_defrag.h"
#include "object_type.h"

const char *object_type_name(unsigned type)
{
    if (type == OBJ_STRING)
        return "string";
    return type < OBJ_TYPES && object_ops[type] ? object_type(type)->name : NULL;
}

size_t object_count(enum obj_type type, const void *object)
{
    return object_type(type)->count(object);
}

size_t object_mem_bytes(enum obj_type type, const void *object)
{
    return object_type(type)->keyspace.mem_bytes(object);
}

size_t object_expanded_bytes(enum obj_type type, const void *object)
{
    return type == OBJ_LIST ? list_expanded_bytes(object) : object_mem_bytes(type, object);
}

enum obj_encoding object_encoding(enum obj_type type, const void *object)
{
    return object_type(type)->encoding(object);
}

const char *object_encoding_name(enum obj_type type, enum obj_encoding encoding)
{
    if (type != OBJ_STRING)
        return object_type(type)->encoding_name(encoding);
    return encoding == ENC_INT ? "int" : encoding == ENC_EMBSTR ? "embstr" : "raw";
}

void *object_copy(enum obj_type type, const void *object, const struct pace *pace)
{
    return object_type(type)->copy(object, pace);
}

bool object_free_some(enum obj_type type, void *object, uint32_t budget)
{
    return object_type(type)->keyspace.free_some(object, budget);
}

void object_free(enum obj_type type, void *object)
{
    CHECK(object_free_some(type, object, UINT32_MAX));
}

bool container_block(const void *object, struct embedding *value)
{
    struct container c = container_get(object);
    if (c.form == FORM_TABLE)
        return false;
    value->form = c.form;
    value->block =
        slice_from(c.body, c.form == FORM_INTSET ? intset_bytes(c.body) : listpack_bytes(c.body));
    return true;
}

bool object_embedding(enum obj_type type, const void *object, struct embedding *value)
{
    const struct object_type *t = object_type(type);
    *value = (struct embedding){.type = type};
    if (!t->block || !t->block(object, value))
        return false;
    value->encoding = t->encoding(object);
    return value->block.len <= EMBEDDED_BYTES_MAX;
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

void *object_refit(struct ks *ks, const struct key *key, const struct entry *e, void *object)
{
    struct embedding value;
    enum obj_type type = entry_type(e);
    const struct object_type *t = object_type(type);
    object = embedded_resolve(object);
    if (t->should_refit && !t->should_refit(object))
        return object;
    if (is_embedded(object) && !entry_is_oversized(e))
        return object;
    void *moved = object_embedding(type, object, &value) ? ks_embed(ks, key, &value) : NULL;
    return moved ? moved : object;
}

void *object_relocate_plain(void *object, struct mover *m)
{
    return mover_copy(m, object);
}

bool container_move_parts(void *object, struct mover_cursor *cursor, struct mover *m)
{
    struct container *c = object;
    if (c->form != FORM_TABLE) {
        c->body = mover_move(m, c->body);
        return true;
    }
    struct dict *dict = c->body;
    bool done = dict_defrag(&dict, cursor, m);
    c->body = dict;
    return done;
}

static void *relocate(enum obj_type type, void *object, struct mover *m)
{
    return frozen_has_view(type, object) ? NULL : object_type(type)->relocate(object, m);
}

static bool move_parts(enum obj_type type, void *object, struct mover_cursor *c, struct mover *m)
{
    return frozen_has_view(type, object) || object_type(type)->move_parts(object, c, m);
}

const struct defrag_ops object_defrag_ops = {relocate, move_parts};

struct type_limits type_limits_of(const struct config *config)
{
    return (struct type_limits){
        .hash_listpack_entries = config->hash_max_listpack_entries,
        .hash_listpack_value_bytes = (int64_t)config->hash_max_listpack_value,
        .set_intset_entries = config->set_max_intset_entries,
        .set_listpack_entries = config->set_max_listpack_entries,
        .set_listpack_value_bytes = config->set_max_listpack_value,
        .list_listpack_size = (int)config->list_max_listpack_size,
        .list_compress_depth = (int)config->list_compress_depth,
        .stream_node_bytes = config->stream_node_max_bytes,
        .stream_node_entries = config->stream_node_max_entries,
        .zset_listpack_entries = config->zset_max_listpack_entries,
        .zset_listpack_value_bytes = (int64_t)config->zset_max_listpack_value,
    };
}
