/* HGETEX, HSETEX and HGETDEL: read or write hash fields, and atomically change their TTLs or delete
 * them. */
#include <stdlib.h>
#include "expire_time.h"
#include "families.h"
#include "field_ttl.h"
#include "propagate.h"
#include "reserve.h"

static void reply_values(struct call *c, const struct hash *h, const struct field_args *f)
{
    struct hash_cursor at;
    hash_cursor_init(&at, f->count);
    reply_array(c->reply, f->count);
    for (uint32_t i = 0; i < f->count; i++) {
        hash_reply_value(c, h, &at, HASH_SEE_ALL, field_next(c, h, f, i));
        call_pace(c, 1);
    }
}

/* Deletes the fields that exist and marks them FIELD_DELETED. Returns true if any existed. */
static bool fields_delete(struct call *c, struct aggregate *a, const struct field_args *f,
                          struct field_results *r, bool with_reply)
{
    struct hash_cursor at;
    bool any = false;
    hash_cursor_init(&at, f->count);
    for (uint32_t i = 0; i < f->count; i++) {
        struct slice field = field_next(c, a->object, f, i);
        if (with_reply)
            hash_reply_value(c, a->object, &at, HASH_SEE_ALL, field);
        bool deleted = a->object && hash_delete_at(a->object, &at, field);
        r->at[i] = deleted ? FIELD_DELETED : FIELD_ABSENT;
        any |= deleted;
        call_pace(c, 1);
    }
    return any;
}

static void propagate_hdel(struct call *c, const struct field_args *f,
                           const struct field_results *r)
{
    fields_propagate(c, f, r,
                     &(struct field_propagation){"HDEL", FIELD_DELETED, .when_ms = EXPIRY_NONE});
}

static void get_and_delete(struct call *c, struct aggregate *a, const struct field_args *f,
                           struct field_results *r)
{
    reply_array(c->reply, f->count);
    bool deleted = fields_delete(c, a, f, r, true);
    if (a->object)
        aggregate_close_event(c, a, deleted, NOTIFY_HASH, "hdel");
    propagate_hdel(c, f, r);
}

void cmd_hgetdel(struct call *c)
{
    struct aggregate a;
    struct field_args f;
    struct field_results r;
    if (!hash_find(c, &a) || !field_args_only(c, &f) || !hash_enter(c, &a) ||
        !field_results_init(c, &r, f.count))
        return;
    get_and_delete(c, &a, &f, &r);
    field_results_free(&r);
}

/* ---- HGETEX ---- */

static void get_and_expire(struct call *c, struct aggregate *a, const struct field_options *o,
                           struct field_results *r)
{
    if (o->expire == FIELD_EXPIRE_AT && field_is_expired(c, o->when_ms))
        get_and_delete(c, a, &o->fields, r);
    else if (o->expire == FIELD_EXPIRE_NONE ||
             (o->expire == FIELD_EXPIRE_KEEP && fields_persist(c, a, &o->fields, r)) ||
             (o->expire == FIELD_EXPIRE_AT && fields_expire_at(c, a, o, r)))
        reply_values(c, a->object, &o->fields);
}

void cmd_hgetex(struct call *c)
{
    struct aggregate a;
    struct field_options o;
    struct field_results r;
    if (!hash_find(c, &a) || !field_args_getex(c, &o) || !hash_enter(c, &a) ||
        !field_results_init(c, &r, o.fields.count))
        return;
    if (a.object)
        get_and_expire(c, &a, &o, &r);
    else
        reply_values(c, NULL, &o.fields);
    field_results_free(&r);
}

/* ---- HSETEX ---- */

/* FNX requires that none of the fields exists, FXX that all of them exist. */
static bool conditions_hold(struct call *c, const struct hash *h, const struct field_options *o)
{
    struct hash_item item;
    struct hash_cursor at;
    bool wanted = o->conditions == EXPIRE_XX;
    hash_cursor_init(&at, o->fields.count);
    for (uint32_t i = 0; o->conditions && i < o->fields.count; i++)
        if (hash_lookup_at(h, &at, field_at(c, &o->fields, i), &item) != wanted)
            return false;
    return true;
}

/* Returns false when out of memory. Some of the fields may have been set by then. */
static bool fields_set(struct call *c, struct hash *h, const struct field_options *o)
{
    struct type_limits limits = call_type_limits(c);
    struct dict_item pair = {.expiry_ms = o->expire == FIELD_EXPIRE_AT ? o->when_ms : EXPIRY_NONE};
    struct hash_cursor at;
    if (hash_count(h) == 0 &&
        hash_fill(h, c->argv + o->fields.first, o->fields.count, pair.expiry_ms, &limits))
        return true;
    if (o->expire == FIELD_EXPIRE_KEEP)
        pair.expiry_ms = HASH_TIME_KEEP;
    hash_cursor_init(&at, o->fields.count);
    for (uint32_t i = 0; i < o->fields.count; i++) {
        pair.key = field_next(c, h, &o->fields, i);
        pair.value = c->argv[o->fields.first + 2 * i + 1];
        if (hash_store_at(h, &at, &pair, &limits) == HASH_NO_MEMORY)
            return false;
        call_pace(c, work_cost(pair.value.len));
    }
    return true;
}

/* Propagates HSETEX with commands that Redis 7.4 supports: HSET, then HPEXPIREAT for the new TTLs,
 * or for the kept ones, which HSET clears. */
static void propagate_fields(struct call *c, const struct hash *h, const struct field_options *o,
                             const struct field_results *r)
{
    const struct field_args *f = &o->fields;
    uint32_t argc = 2 + 2 * f->count;
    if (!repl_is_on(c->worker))
        return;
    struct slice *argv = must_malloc(argc * sizeof(*argv));
    argv[0] = SAY("HSET");
    argv[1] = c->argv[1];
    memcpy(argv + 2, c->argv + f->first, 2 * f->count * sizeof(*argv));
    repl_command(c->worker, argv, argc);
    free(argv);
    if (o->expire == FIELD_EXPIRE_AT)
        fields_propagate(c, f, r,
                         &(struct field_propagation){"HPEXPIREAT", FIELD_SET, .when_ms = o->when_ms,
                                                     .counted = true});
    for (uint32_t i = 0; o->expire == FIELD_EXPIRE_KEEP && i < f->count; i++)
        hash_propagate_ttl(c, h, field_at(c, f, i));
}

/* Handles an expiry time in the past as if the fields had been set and then deleted. */
static void set_expired(struct call *c, struct aggregate *a, const struct field_args *f,
                        struct field_results *r)
{
    bool deleted = fields_delete(c, a, f, r, false), is_gone = hash_count(a->object) == 0;
    if (a->fresh)
        call_notify(c, NOTIFY_NEW, "new", a->key);
    aggregate_close(c, a, deleted);
    call_notify(c, NOTIFY_HASH, "hset", a->key);
    call_notify(c, NOTIFY_HASH, "hdel", a->key);
    if (is_gone)
        call_notify_del(c, a->key);
    propagate_hdel(c, f, r);
}

/* Returns false after an error reply. */
static bool set_and_expire(struct call *c, struct aggregate *a, const struct field_options *o,
                           struct field_results *r)
{
    if (o->expire == FIELD_EXPIRE_AT && field_is_expired(c, o->when_ms)) {
        set_expired(c, a, &o->fields, r);
        return true;
    }
    memset(r->at, FIELD_SET, o->fields.count);
    bool done = fields_set(c, a->object, o);
    bool any = hash_count(a->object) > 0;
    if (!aggregate_close_event(c, a, true, NOTIFY_HASH, "hset"))
        return false;
    if (any && o->expire == FIELD_EXPIRE_AT)
        call_notify(c, NOTIFY_HASH, "hexpire", a->key);
    if (any)
        propagate_fields(c, a->object, o, r);
    if (!done)
        reply_error(c->reply, REPLY_OOM);
    return done;
}

void cmd_hsetex(struct call *c)
{
    struct aggregate a;
    struct field_options o;
    struct field_results r;
    if (!field_args_setex(c, &o) || !hash_open(c, &a))
        return;
    if (o.key_condition == (a.fresh ? EXPIRE_XX : EXPIRE_NX) || !conditions_hold(c, a.object, &o)) {
        aggregate_close(c, &a, false);
        reply_i64(c->reply, 0);
    } else if (!field_results_init(c, &r, o.fields.count)) {
        aggregate_close(c, &a, false);
    } else {
        if (set_and_expire(c, &a, &o, &r))
            reply_i64(c->reply, 1);
        field_results_free(&r);
    }
}
