#include "aggregate.h"
#include <inttypes.h>
#include "check.h"
#include "hash.h"
#include "intset.h"
#include "listpack.h"
#include "object_type.h"
#include "rdb_read.h"

static bool object_is_void(enum obj_type type, const void *object)
{
    const struct object_type *t = object_type(type);
    return !(t->flags & OBJECT_KEEPS_EMPTY) && t->count(object) == 0;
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
    a->key = key;
    a->type = type;
    a->object = NULL;
    a->fresh = false;
    a->mem_bytes_before = 0;
    struct entry *e = ks_find(c->ks, key, flags);
    if (!e)
        return true;
    if (entry_type(e) != type)
        return false;
    a->entry = e;
    a->object = entry_object(e);
    if (!is_embedded(a->object))
        a->mem_bytes_before = object_mem_bytes(type, a->object);
    return true;
}

static bool wrong_type(struct call *c)
{
    reply_error(c->reply, REPLY_WRONG_TYPE);
    return false;
}

bool aggregate_try_find(struct call *c, const struct key *key, enum obj_type type,
                        struct aggregate *a)
{
    return find(c, key, type, find_flags(c, key), a);
}

bool aggregate_find(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a)
{
    return aggregate_try_find(c, key, type, a) || wrong_type(c);
}

bool aggregate_find_read(struct call *c, const struct key *key, enum obj_type type,
                         struct aggregate *a)
{
    return find(c, key, type, 0, a) || wrong_type(c);
}

/* Returns an empty object, in a's scratch space if its type allows, or NULL. */
static void *fresh_object(struct aggregate *a)
{
    const struct object_type *t = object_type(a->type);
    if (!t->empty_form)
        return t->create();
    uint8_t *block = embedded_init(a->scratch, 0, sizeof(a->scratch));
    if (t->empty_form == FORM_INTSET) {
        embedded_set(block, FORM_INTSET, INTSET_HEADER_BYTES);
        intset_init(block);
    } else {
        embedded_set(block, FORM_LISTPACK, LISTPACK_EMPTY_BYTES);
        listpack_init(block);
    }
    return block;
}

bool aggregate_open(struct call *c, const struct key *key, enum obj_type type, struct aggregate *a)
{
    if (!aggregate_find(c, key, type, a))
        return false;
    if (a->object)
        return true;
    a->fresh = true;
    a->object = fresh_object(a);
    if (!a->object)
        reply_error(c->reply, REPLY_OOM);
    return a->object;
}

/* Stores an object that is not empty. Returns its entry, or NULL after an error reply. */
static const struct entry *store(struct call *c, const struct key *key, enum obj_type type,
                                 void *object)
{
    struct entry *e = object_entry_new(c->ks, key, type, &object, EXPIRY_NONE);
    if (e) {
        ks_put(c->ks, key, e);
    } else {
        call_object_free(c, type, object);
        reply_error(c->reply, REPLY_OOM);
    }
    return e;
}

bool aggregate_store(struct call *c, const struct key *key, enum obj_type type, void *object)
{
    if (object_is_void(type, object)) {
        object_free(type, object);
        ks_delete(c->ks, key);
        return true;
    }
    enum obj_type old_type = call_notify_old_type(c, key);
    if (!store(c, key, type, object))
        return false;
    call_notify_overwritten(c, key, old_type, type);
    return true;
}

void aggregate_converted(struct call *c, struct aggregate *a)
{
    enum obj_encoding encoding = object_encoding(a->type, a->object);
    size_t bytes = object_mem_bytes(a->type, a->object);
    if (a->fresh || (encoding == entry_encoding(a->entry) && bytes == a->mem_bytes_before))
        return;
    ks_converted(c->ks, a->key, encoding, (int64_t)bytes - (int64_t)a->mem_bytes_before);
    a->mem_bytes_before = bytes;
}

bool aggregate_close(struct call *c, struct aggregate *a, bool changed)
{
    CHECK(a->object);
    if (a->fresh && object_is_void(a->type, a->object)) {
        object_free(a->type, a->object);
        return true;
    }
    if (a->fresh) {
        const struct entry *e = store(c, a->key, a->type, a->object);
        a->object = e ? entry_object(e) : NULL;
        return e != NULL;
    }
    if (!changed)
        return true;
    CHECK_DELETED(a->type != OBJ_HASH || !c->ks->writes || !ks_is_own(c->ks) ||
                  hash_passed(a->object, c->ks->now_ms) == 0);
    if (object_is_void(a->type, a->object)) {
        ks_delete(c->ks, a->key);
        return true;
    }
    int64_t delta = (int64_t)object_mem_bytes(a->type, a->object) - (int64_t)a->mem_bytes_before;
    ks_changed(c->ks, a->key, object_encoding(a->type, a->object), delta);
    a->object = object_refit(c->ks, a->key, a->entry, a->object);
    return true;
}

void call_object_free(struct call *c, enum obj_type type, void *object)
{
    while (!object_free_some(type, object, WORK_SLICE))
        call_pace(c, WORK_SLICE);
}

#define REPLY_RUN_ELEMENTS WORK_LIMIT(16, 1) /* between two yield points */

uint64_t reply_listpack(struct call *c, const uint8_t *p, uint64_t most)
{
    char number[NUMBER_TEXT_SIZE];
    uint64_t left = most;
    while (left > 0 && !listpack_is_end(p)) {
        uint32_t run = left < REPLY_RUN_ELEMENTS ? (uint32_t)left : REPLY_RUN_ELEMENTS;
        uint32_t count = 0, extra_cost = 0;
        struct reply_bulks bulks;
        if (c->reply->muted)
            return most;
        reply_bulks_begin(&bulks, c->reply);
        for (; count < run && !listpack_is_end(p); count++) {
            struct slice text = listpack_take(&p, number);
            if (likely_true(reply_bulks_fit(&bulks, text.len))) {
                bulks.at = reply_bulk_write(bulks.at, text);
                continue;
            }
            reply_bulks_end(&bulks);
            reply_bulk(c->reply, text);
            reply_bulks_begin(&bulks, c->reply);
            if ((extra_cost = work_cost(text.len) - 1) > 0)
                run = 0; /* a yield point follows each large element */
        }
        reply_bulks_end(&bulks);
        left -= count;
        if (!call_pace(c, count + extra_cost))
            return most;
    }
    return most - left;
}

bool reply_listpack_object(struct call *c, const void *object)
{
    struct container o = container_get(object);
    if (o.form == FORM_TABLE || o.form == FORM_INTSET)
        return false;
    listpack_prefetch(o.body);
    reply_listpack(c, (const uint8_t *)o.body + LISTPACK_HEADER_BYTES, UINT64_MAX);
    return true;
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

bool arg_random_count(struct call *c, const char *option, int64_t *count, bool *has_option)
{
    *has_option = c->argc == 4;
    if (!arg_range(c, c->argv[2], -INT64_MAX, INT64_MAX, NULL, count))
        return false;
    if (c->argc > 4 || (c->argc == 4 && !slice_equal_word(c->argv[3], option))) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    if (*has_option && (*count < -INT64_MAX / 2 || *count > INT64_MAX / 2)) {
        reply_error(c->reply, "ERR value is out of range");
        return false;
    }
    return true;
}
