/* Commands on hashes. */
#include "hash_call.h"
#include <math.h>
#include <stdckdint.h>
#include "check.h"
#include "families.h"
#include "field_expiry.h"
#include "propagate.h"
#include "random_elements.h"
#include "scan_elements.h"

bool hash_delete_expired(struct call *c, struct aggregate *a)
{
    if (call_is_applied(c))
        return true;
    uint64_t passed = hash_passed(a->object, c->ks->now_ms);
    if (passed == 0)
        return true;
    if (call_is_long(c, passed))
        return false;
    uint32_t deleted;
    while (a->object && (deleted = fields_expire(c->worker, a->key, a->entry)) > 0) {
        if (!hash_find(c, a))
            return false;
        call_pace(c, deleted);
    }
    return true;
}

void hash_propagate_ttl(struct call *c, const struct hash *h, struct slice field)
{
    int64_t when_ms = hash_time(h, field);
    if (when_ms != EXPIRY_NONE)
        call_says(c, SAY("HPEXPIREAT"), c->argv[1], SAY_I64(when_ms), SAY("FIELDS"), SAY("1"),
                  field);
}

/* hash_update() wastes a search if a field is new, which fewer fields would not repay. */
#define UPDATE_FIELDS_MIN 4

/* Sets the fields of argv[2 …]; how many are new. False: an error was replied. */
static bool set_fields(struct call *c, int64_t *added)
{
    struct aggregate a;
    struct type_limits limits = call_type_limits(c);
    enum hash_result result = HASH_ADDED;
    *added = 0;
    if (c->argc % 2 == 1) {
        command_reply_arity(c);
        return false;
    }
    if (!hash_open(c, &a))
        return false;
    if (a.fresh && hash_fill(a.object, c->argv + 2, c->argc / 2 - 1, EXPIRY_NONE, &limits))
        *added = c->argc / 2 - 1;
    uint32_t i = 2 + 2 * (uint32_t)*added, updated;
    while (c->argc - i >= 2 * UPDATE_FIELDS_MIN &&
           (updated = (uint32_t)hash_update(a.object, c->argv + i, (c->argc - i) / 2, &limits))) {
        i += 2 * updated;
        call_pace(c, updated);
    }
    struct hash_cursor at;
    hash_cursor_init(&at, (c->argc - i) / 2);
    for (; i < c->argc && result != HASH_NO_MEMORY; i += 2) {
        const struct dict_item pair = {c->argv[i], c->argv[i + 1], EXPIRY_NONE};
        table_prefetch(a.object, c->argv + 2, i / 2 - 1, c->argc / 2 - 1, 2);
        result = hash_store_at(a.object, &at, &pair, &limits);
        *added += result == HASH_ADDED;
        call_pace(c, work_cost(c->argv[i + 1].len));
    }
    if (c->argc / 2 - 1 > limits.hash_listpack_entries)
        (void)!hash_convert(a.object);
    if (!aggregate_close_event(c, &a, true, NOTIFY_HASH, "hset"))
        return false;
    if (result == HASH_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    return result != HASH_NO_MEMORY;
}

void cmd_hset(struct call *c)
{
    int64_t added;
    if (set_fields(c, &added))
        reply_i64(c->reply, added);
}

void cmd_hmset(struct call *c)
{
    int64_t added;
    if (set_fields(c, &added))
        reply_ok(c->reply);
}

/* Stores one field, argv[2], closes a and tells of it. False: an error was replied. */
static bool set_one(struct call *c, struct aggregate *a, struct slice value, const char *event)
{
    struct type_limits limits = call_type_limits(c);
    enum hash_result result = hash_set_value(a->object, c->argv[2], value, &limits);
    if (result == HASH_NO_MEMORY)
        aggregate_converted(c, a);
    if (!aggregate_close_event(c, a, result != HASH_NO_MEMORY, NOTIFY_HASH, event))
        return false;
    if (result == HASH_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    return result != HASH_NO_MEMORY;
}

void cmd_hsetnx(struct call *c)
{
    struct aggregate a;
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    if (!hash_open(c, &a))
        return;
    if (hash_get(a.object, c->argv[2], &value, text)) {
        aggregate_close(c, &a, false);
        reply_i64(c->reply, 0);
    } else if (set_one(c, &a, c->argv[3], "hset")) {
        reply_i64(c->reply, 1);
    }
}

void hash_reply_value(struct call *c, const struct hash *h, struct hash_cursor *at, int64_t now_ms,
                      struct slice field)
{
    struct hash_item item;
    if (h && hash_get_seen_at(h, at, now_ms, field, &item))
        reply_bulk(c->reply, item.value);
    else
        reply_null(c->reply);
}

void cmd_hget(struct call *c)
{
    struct aggregate a;
    struct hash_cursor at;
    hash_cursor_init(&at, 1);
    if (hash_find(c, &a))
        hash_reply_value(c, a.object, &at, hash_now(c), c->argv[2]);
}

void cmd_hmget(struct call *c)
{
    struct aggregate a;
    struct hash_cursor at;
    if (!hash_find(c, &a))
        return;
    hash_cursor_init(&at, c->argc - 2);
    reply_array(c->reply, c->argc - 2);
    for (uint32_t i = 2; i < c->argc && call_pace(c, 1); i++) {
        table_prefetch(a.object, c->argv + 2, i - 2, c->argc - 2, 1);
        hash_reply_value(c, a.object, &at, hash_now(c), c->argv[i]);
    }
}

void cmd_hdel(struct call *c)
{
    struct aggregate a;
    int64_t deleted = 0;
    if (!hash_find(c, &a) || !hash_enter(c, &a))
        return;
    if (a.object) {
        struct hash_cursor at;
        hash_cursor_init(&at, c->argc - 2);
        for (uint32_t i = 2; i < c->argc; i++) {
            table_prefetch(a.object, c->argv + 2, i - 2, c->argc - 2, 1);
            deleted += hash_delete_at(a.object, &at, c->argv[i]);
            call_pace(c, 1);
        }
        aggregate_close_event(c, &a, deleted > 0, NOTIFY_HASH, "hdel");
    }
    reply_i64(c->reply, deleted);
}

/* The fields of a hash that have not expired at one time. */
struct seen {
    const struct hash *hash; /* NULL for a missing key */
    int64_t now_ms;
    uint64_t count;
};

/* If it returns false, the handler must return. */
static inline bool seen_find(struct call *c, struct seen *s)
{
    struct aggregate a;
    if (!hash_find(c, &a))
        return false;
    *s = (struct seen){a.object, hash_now(c), a.object ? hash_count(a.object) : 0};
    uint64_t passed = a.object && hash_has_times(a.object) ? hash_passed(a.object, s->now_ms) : 0;
    if (likely_true(passed != HASH_PASSED_MANY)) {
        s->count -= passed;
        return true;
    }
    if (call_is_long(c, passed))
        return false;
    struct pace pace = call_pacer(c);
    s->count = hash_count_seen(s->hash, s->now_ms, &pace);
    return true;
}

void cmd_hlen(struct call *c)
{
    struct seen s;
    if (seen_find(c, &s))
        reply_i64(c->reply, (int64_t)s.count);
}

void cmd_hstrlen(struct call *c)
{
    struct aggregate a;
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    if (!hash_find(c, &a))
        return;
    bool found = a.object && hash_get_seen(a.object, hash_now(c), c->argv[2], &value, text);
    reply_i64(c->reply, found ? (int64_t)value.len : 0);
}

void cmd_hexists(struct call *c)
{
    struct aggregate a;
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    if (hash_find(c, &a))
        reply_i64(c->reply,
                  a.object && hash_get_seen(a.object, hash_now(c), c->argv[2], &value, text));
}

enum get_all { GET_FIELDS = 1, GET_VALUES = 2 };

static void get_all(struct call *c, unsigned what)
{
    struct seen s;
    bool pairs = what == (GET_FIELDS | GET_VALUES);
    if (!seen_find(c, &s))
        return;
    uint64_t stored = s.hash ? hash_count(s.hash) : 0;
    if (call_is_long(c, stored))
        return;
    if (pairs)
        reply_map(c->reply, s.count);
    else
        reply_array(c->reply, s.count);
    if (s.count == 0 || (pairs && s.count == stored && reply_listpack_object(c, s.hash)))
        return;
    struct pace pace = call_pacer(c);
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init_seen(&it, s.hash, s.now_ms, &pace);
    while (hash_iter_next(&it, &item)) {
        struct reply_bulks bulks;
        reply_bulks_begin(&bulks, c->reply);
        if (what & GET_FIELDS)
            reply_bulks_add(&bulks, item.field);
        if (what & GET_VALUES)
            reply_bulks_add(&bulks, item.value);
        reply_bulks_end(&bulks);
        if (!call_pace(c, work_cost(item.field.len + item.value.len)))
            break;
    }
}

void cmd_hgetall(struct call *c)
{
    get_all(c, GET_FIELDS | GET_VALUES);
}

void cmd_hkeys(struct call *c)
{
    get_all(c, GET_FIELDS);
}

void cmd_hvals(struct call *c)
{
    get_all(c, GET_VALUES);
}

/* ---- numbers ---- */

/* Adds increment to the number in the field; NULL, or the error to reply. */
static const char *field_add_i64(const struct hash *h, struct slice field, int64_t increment,
                                 int64_t *sum)
{
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    int64_t old = 0;
    if (hash_get(h, field, &value, text) && !parse_i64(value, &old))
        return "ERR hash value is not an integer";
    if (ckd_add(sum, old, increment))
        return "ERR increment or decrement would overflow";
    return NULL;
}

void cmd_hincrby(struct call *c)
{
    struct aggregate a;
    int64_t increment, sum;
    if (!arg_i64(c, c->argv[3], &increment) || !hash_open(c, &a))
        return;
    const char *error = field_add_i64(a.object, c->argv[2], increment, &sum);
    if (error) {
        aggregate_close(c, &a, false);
        reply_error(c->reply, error);
        return;
    }
    char text[NUMBER_TEXT_SIZE];
    if (set_one(c, &a, slice_from(text, format_i64(text, sum)), "hincrby"))
        reply_i64(c->reply, sum);
}

static const char *field_add_float(const struct hash *h, struct slice field, long double increment,
                                   long double *sum)
{
    struct slice value;
    char text[NUMBER_TEXT_SIZE];
    long double old = 0;
    if (hash_get(h, field, &value, text) && !parse_long_double(value, &old))
        return "ERR hash value is not a float";
    *sum = old + increment;
    if (isnan(*sum) || isinf(*sum))
        return "ERR increment would produce NaN or Infinity";
    return NULL;
}

void cmd_hincrbyfloat(struct call *c)
{
    struct aggregate a;
    long double increment, sum;
    if (!parse_long_double(c->argv[3], &increment)) {
        reply_error(c->reply, REPLY_NOT_FLOAT);
        return;
    }
    if (isinf(increment)) {
        reply_error(c->reply, "ERR value is NaN or Infinity");
        return;
    }
    if (!hash_open(c, &a))
        return;
    const char *error = field_add_float(a.object, c->argv[2], increment, &sum);
    if (error) {
        aggregate_close(c, &a, false);
        reply_error(c->reply, error);
        return;
    }
    char text[LONG_DOUBLE_TEXT_SIZE];
    struct slice value = slice_from(text, format_long_double_human(text, sum));
    if (set_one(c, &a, value, "hincrbyfloat")) {
        call_says(c, SAY("HSET"), c->argv[1], c->argv[2], value);
        hash_propagate_ttl(c, a.object, c->argv[2]);
        reply_bulk(c->reply, value);
    }
}

/* ---- HRANDFIELD, HSCAN ---- */

static void reply_pair(struct call *c, struct slice field, struct slice value, bool with_values)
{
    if (with_values && c->reply->protocol >= 3)
        reply_array(c->reply, 2);
    reply_bulk(c->reply, field);
    if (with_values)
        reply_bulk(c->reply, value);
}

static void reply_pairs_header(struct call *c, uint64_t count, bool with_values)
{
    reply_array(c->reply, with_values && c->reply->protocol < 3 ? count * 2 : count);
}

static void reply_random_repeated(struct call *c, const struct seen *s, uint64_t count,
                                  bool with_values)
{
    struct hash_item item;
    reply_pairs_header(c, count, with_values);
    for (uint64_t i = 0; i < count; i++) {
        hash_random_seen(s->hash, s->now_ms, &c->worker->rng, &item);
        reply_pair(c, item.field, item.value, with_values);
        if (!call_pace(c, work_cost(item.value.len)))
            break;
    }
}

/* Distinct pairs in the order of the hash, whose table is not large compared with their number. */
static void reply_random_walk(struct call *c, const struct seen *s, uint64_t count,
                              bool with_values)
{
    struct random_picker picker = {.left = s->count, .wanted = count};
    struct pace pace = call_pacer(c);
    struct hash_iter it;
    struct hash_item item;
    reply_pairs_header(c, count, with_values);
    hash_iter_init_seen(&it, s->hash, s->now_ms, &pace);
    while (picker.wanted > 0 && hash_iter_next(&it, &item)) {
        if (random_picker_take(&picker, &c->worker->rng))
            reply_pair(c, item.field, item.value, with_values);
        if (!call_pace(c, work_cost(item.value.len)))
            break;
    }
}

/* Distinct fields drawn until there are enough. */
static void reply_random_drawn(struct call *c, const struct seen *s, uint64_t count,
                               bool with_values)
{
    struct pace pace = call_pacer(c);
    struct dict_sample *sample = dict_sample_new(container_get(s->hash).body, count, &pace);
    struct dict_item pair;
    if (!sample) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    reply_pairs_header(c, count, with_values);
    while (dict_sample_next(sample, &c->worker->rng, s->now_ms, &pair)) {
        reply_pair(c, pair.key, pair.value, with_values);
        if (!call_pace(c, work_cost(pair.value.len)))
            break;
    }
    free(sample);
}

static void reply_random_distinct(struct call *c, const struct seen *s, uint64_t count,
                                  bool with_values)
{
    if (count > s->count)
        count = s->count;
    if (container_get(s->hash).form == FORM_TABLE && count <= s->count / RANDOM_DRAW_SHARE)
        reply_random_drawn(c, s, count, with_values);
    else
        reply_random_walk(c, s, count, with_values);
}

/* Without a count: one field. */
static void reply_random(struct call *c, const struct seen *s, int64_t count, bool with_values)
{
    struct hash_item item;
    if (count < 0) {
        reply_random_repeated(c, s, (uint64_t)-count, with_values);
    } else if (c->argc > 2) {
        reply_random_distinct(c, s, (uint64_t)count, with_values);
    } else {
        hash_random_seen(s->hash, s->now_ms, &c->worker->rng, &item);
        reply_bulk(c->reply, item.field);
    }
}

/* The fields that are seen; NULL: no memory. */
static struct hash *copy_seen(struct call *c, const struct seen *s, bool with_values)
{
    struct type_limits limits = call_type_limits(c);
    struct pace pace = call_pacer(c);
    struct hash *seen = hash_new();
    bool done = seen && hash_convert(seen);
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init_seen(&it, s->hash, s->now_ms, &pace);
    while (done && hash_iter_next(&it, &item)) {
        struct slice value = with_values ? item.value : slice_from(NULL, 0);
        done = hash_set(seen, item.field, value, &limits) != HASH_NO_MEMORY;
        call_pace(c, work_cost(item.field.len + value.len));
    }
    if (done || !seen)
        return seen;
    call_object_free(c, OBJ_HASH, seen);
    return NULL;
}

/* Most fields have passed their time: the others are looked for once, not with each draw. */
static void reply_random_few(struct call *c, const struct seen *s, int64_t count, bool with_values)
{
    struct hash *seen = copy_seen(c, s, with_values);
    if (!seen) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    reply_random(c, &(struct seen){seen, s->now_ms, s->count}, count, with_values);
    call_object_free(c, OBJ_HASH, seen);
}

void cmd_hrandfield(struct call *c)
{
    struct seen s;
    int64_t count = 0;
    bool with_values = false;
    if (c->argc > 2 && !arg_random_count(c, "withvalues", &count, &with_values))
        return;
    if (!seen_find(c, &s))
        return;
    uint64_t seen = s.count;
    bool few = seen > 0 && seen < hash_count(s.hash) / 2;
    if (c->argc == 2 && seen == 0)
        reply_null(c->reply);
    else if (c->argc > 2 && (seen == 0 || count == 0))
        reply_array(c->reply, 0);
    else if (count < -RANDOM_REPEATS_MAX)
        reply_error(c->reply, "ERR value is out of range");
    else if (call_is_long(c, random_steps(count, seen) + (few ? hash_count(s.hash) : 0)))
        return;
    else if (few)
        reply_random_few(c, &s, count, with_values);
    else
        reply_random(c, &s, count, with_values);
}

static uint64_t hash_scan_step(const void *object, uint64_t cursor,
                               void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    return hash_scan(object, cursor, each, arg);
}

void cmd_hscan(struct call *c)
{
    scan_elements(c, OBJ_HASH, hash_scan_step, true);
}
