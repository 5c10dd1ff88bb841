/* Hash field TTLs: HEXPIRE, HTTL, HPERSIST and their variants. */
#include "field_ttl.h"
#include <stdlib.h>
#include <string.h>
#include "expire_time.h"
#include "families.h"
#include "propagate.h"
#include "reserve.h"

/* ---- per-field results ---- */

bool field_results_init(struct call *c, struct field_results *r, uint32_t count)
{
    r->at = count <= count_of(r->inline_storage) ? r->inline_storage : malloc(count);
    if (!r->at)
        reply_error(c->reply, REPLY_OOM);
    return r->at;
}

void field_results_free(struct field_results *r)
{
    if (r->at != r->inline_storage)
        free(r->at);
}

/* Returns the number of fields with the given result. */
static uint32_t results_count(const struct field_results *r, uint32_t count, int8_t result)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < count; i++)
        found += r->at[i] == result;
    return found;
}

void fields_propagate(struct call *c, const struct field_args *f, const struct field_results *r,
                      const struct field_propagation *propagation)
{
    char time[NUMBER_TEXT_SIZE], number[NUMBER_TEXT_SIZE];
    if (!repl_is_on(c->worker))
        return;
    uint32_t named = results_count(r, f->count, (int8_t)propagation->result), argc = 0;
    if (named == 0)
        return;
    struct slice *argv = must_malloc((named + 5) * sizeof(*argv));
    argv[argc++] = slice_str(propagation->command);
    argv[argc++] = c->argv[1];
    if (propagation->when_ms != EXPIRY_NONE)
        argv[argc++] = call_number(time, propagation->when_ms);
    if (propagation->counted) {
        argv[argc++] = SAY("FIELDS");
        argv[argc++] = call_number(number, named);
    }
    for (uint32_t i = 0; i < f->count; i++)
        if (r->at[i] == propagation->result)
            argv[argc++] = field_at(c, f, i);
    repl_command(c->worker, argv, argc);
    free(argv);
}

/* ---- HEXPIRE, HPEXPIRE, HEXPIREAT, HPEXPIREAT ---- */

bool field_is_expired(const struct call *c, int64_t when_ms)
{
    return when_ms <= c->ks->now_ms && ks_is_own(c->ks);
}

struct expiry_change {
    int64_t when_ms;
    unsigned conditions;
    bool deletes; /* the time has passed */
};

/* Returns false when out of memory. */
static bool expire_field(struct hash *h, struct hash_cursor *at, struct slice field,
                         const struct expiry_change *change, int8_t *result)
{
    struct hash_item old;
    if (change->conditions && hash_lookup_at(h, at, field, &old) &&
        !expire_allowed(change->conditions, old.expiry_ms, change->when_ms)) {
        *result = FIELD_REFUSED;
        return true;
    }
    if (change->deletes) {
        *result = hash_delete_at(h, at, field) ? FIELD_DELETED : FIELD_ABSENT;
        return true;
    }
    enum hash_result outcome = hash_expire_at(h, at, field, change->when_ms);
    *result = outcome == HASH_ABSENT ? FIELD_ABSENT : FIELD_SET;
    return outcome != HASH_NO_MEMORY;
}

bool fields_expire_at(struct call *c, struct aggregate *a, const struct field_options *o,
                      struct field_results *r)
{
    const struct expiry_change change = {o->when_ms, o->conditions,
                                         field_is_expired(c, o->when_ms)};
    struct hash_cursor at;
    bool done = true;
    uint32_t deleted = 0, set = 0;
    hash_cursor_init(&at, o->fields.count);
    for (uint32_t i = 0; i < o->fields.count && done; i++) {
        struct slice field = field_next(c, a->object, &o->fields, i);
        done = expire_field(a->object, &at, field, &change, &r->at[i]);
        if (!done)
            memset(r->at + i, FIELD_REFUSED, o->fields.count - i);
        set += r->at[i] == FIELD_SET;
        deleted += r->at[i] == FIELD_DELETED;
        call_pace(c, 1);
    }
    if (!done && set == 0)
        aggregate_converted(c, a);
    if (set > 0)
        call_notify(c, NOTIFY_HASH, "hexpire", a->key);
    if (deleted > 0)
        aggregate_close_event(c, a, true, NOTIFY_HASH, "hdel");
    else
        aggregate_close(c, a, set > 0);
    fields_propagate(c, &o->fields, r,
                     &(struct field_propagation){"HPEXPIREAT", FIELD_SET, .when_ms = o->when_ms,
                                                 .counted = true});
    fields_propagate(c, &o->fields, r,
                     &(struct field_propagation){"HDEL", FIELD_DELETED, .when_ms = EXPIRY_NONE});
    if (!done)
        reply_error(c->reply, REPLY_OOM);
    return done;
}

static void reply_results(struct call *c, const struct field_results *r, uint32_t count)
{
    reply_array(c->reply, count);
    for (uint32_t i = 0; i < count; i++)
        reply_i64(c->reply, r->at[i]);
}

static void expire_fields(struct call *c, bool seconds, bool absolute)
{
    struct aggregate a;
    struct field_options o;
    struct field_results r;
    int64_t when_ms;
    if (!hash_find(c, &a) || !field_time_parse(c, c->argv[2], seconds, absolute, &when_ms) ||
        !field_args_expire(c, &o) || !hash_enter(c, &a) ||
        !field_results_init(c, &r, o.fields.count))
        return;
    o.when_ms = when_ms;
    memset(r.at, FIELD_ABSENT, o.fields.count);
    if (!a.object || fields_expire_at(c, &a, &o, &r))
        reply_results(c, &r, o.fields.count);
    field_results_free(&r);
}

void cmd_hexpire(struct call *c)
{
    expire_fields(c, true, false);
}

void cmd_hpexpire(struct call *c)
{
    expire_fields(c, false, false);
}

void cmd_hexpireat(struct call *c)
{
    expire_fields(c, true, true);
}

void cmd_hpexpireat(struct call *c)
{
    expire_fields(c, false, true);
}

/* ---- HPERSIST ---- */

bool fields_persist(struct call *c, struct aggregate *a, const struct field_args *f,
                    struct field_results *r)
{
    struct hash_cursor at;
    hash_cursor_init(&at, f->count);
    for (uint32_t i = 0; i < f->count; i++) {
        struct slice field = field_next(c, a->object, f, i);
        struct hash_item old;
        bool found = hash_lookup_at(a->object, &at, field, &old);
        r->at[i] = !found ? FIELD_ABSENT : old.expiry_ms != EXPIRY_NONE ? FIELD_SET : FIELD_NO_TTL;
        if (r->at[i] == FIELD_SET)
            (void)hash_expire_at(a->object, &at, field, EXPIRY_NONE);
        call_pace(c, 1);
    }
    bool changed = results_count(r, f->count, FIELD_SET) > 0;
    if (changed)
        call_notify(c, NOTIFY_HASH, "hpersist", a->key);
    fields_propagate(c, f, r,
                     &(struct field_propagation){"HPERSIST", FIELD_SET, .when_ms = EXPIRY_NONE,
                                                 .counted = true});
    return aggregate_close(c, a, changed);
}

void cmd_hpersist(struct call *c)
{
    struct aggregate a;
    struct field_args f;
    struct field_results r;
    if (!hash_find(c, &a) || !field_args_only(c, &f) || !hash_enter(c, &a) ||
        !field_results_init(c, &r, f.count))
        return;
    memset(r.at, FIELD_ABSENT, f.count);
    if (a.object)
        fields_persist(c, &a, &f, &r);
    reply_results(c, &r, f.count);
    field_results_free(&r);
}

/* ---- HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME ---- */

static void reply_ttls(struct call *c, bool seconds, int64_t from_ms)
{
    struct aggregate a;
    struct field_args f;
    struct hash_item item;
    struct hash_cursor at;
    if (!hash_find(c, &a) || !field_args_only(c, &f))
        return;
    hash_cursor_init(&at, f.count);
    reply_array(c->reply, f.count);
    for (uint32_t i = 0; i < f.count && call_pace(c, 1); i++) {
        struct slice field = field_next(c, a.object, &f, i);
        int64_t left = FIELD_ABSENT;
        if (a.object && hash_lookup_at(a.object, &at, field, &item) &&
            !dict_is_due(item.expiry_ms, hash_now(c)))
            left = item.expiry_ms;
        if (left >= 0)
            left = seconds ? (left - from_ms + 999) / 1000 : left - from_ms;
        reply_i64(c->reply, left);
    }
}

void cmd_httl(struct call *c)
{
    reply_ttls(c, true, ks_time_ms(c->ks));
}

void cmd_hpttl(struct call *c)
{
    reply_ttls(c, false, ks_time_ms(c->ks));
}

void cmd_hexpiretime(struct call *c)
{
    reply_ttls(c, true, 0);
}

void cmd_hpexpiretime(struct call *c)
{
    reply_ttls(c, false, 0);
}
