/* Sorted sets by ranges of ranks, scores and members: ZRANGE and its family, ZRANGESTORE,
 * ZREMRANGEBY…, ZCOUNT, ZLEXCOUNT. */
#include "families.h"
#include "module_keys.h"
#include "propagate.h"
#include "propagate_stored.h"
#include "zset_args.h"

enum range_by { BY_ANY /* the options say */, BY_RANK, BY_SCORE, BY_LEX };
enum range_order { ORDER_ANY, ORDER_FORWARD, ORDER_REVERSE };

struct range_args {
    enum range_by by;
    enum range_order order;
    bool store, with_scores;
    int64_t offset, limit; /* limit negative: all */
    int64_t start, stop;
    struct zset_score_range scores;
    struct zset_lex_range members;
};

/* ---- arguments ---- */

/* The option at argv[i]; how many arguments it takes, 0: an error was replied. */
static uint32_t range_option_parse(struct call *c, struct range_args *r, uint32_t i)
{
    struct slice word = c->argv[i];
    if (!r->store && slice_equal_word(word, "withscores")) {
        r->with_scores = true;
    } else if (i + 2 < c->argc && slice_equal_word(word, "limit")) {
        bool numbers =
            arg_i64(c, c->argv[i + 1], &r->offset) && arg_i64(c, c->argv[i + 2], &r->limit);
        return numbers ? 3 : 0;
    } else if (r->order == ORDER_ANY && slice_equal_word(word, "rev")) {
        r->order = ORDER_REVERSE;
    } else if (r->by == BY_ANY && slice_equal_word(word, "bylex")) {
        r->by = BY_LEX;
    } else if (r->by == BY_ANY && slice_equal_word(word, "byscore")) {
        r->by = BY_SCORE;
    } else {
        reply_error(c->reply, REPLY_SYNTAX);
        return 0;
    }
    return 1;
}

static bool bounds_parse(struct call *c, struct range_args *r, struct slice min, struct slice max)
{
    switch (r->by) {
    case BY_SCORE:
        return arg_score_range(c, min, max, &r->scores);
    case BY_LEX:
        return arg_lex_range(c, min, max, &r->members);
    default:
        return arg_i64(c, min, &r->start) && arg_i64(c, max, &r->stop);
    }
}

/* argv[first]: the key, two bounds, options. False: an error was replied. */
static bool range_parse(struct call *c, struct range_args *r, uint32_t first)
{
    r->limit = -1;
    for (uint32_t i = first + 3, taken; i < c->argc; i += taken) {
        taken = range_option_parse(c, r, i);
        if (taken == 0)
            return false;
    }
    if (r->by == BY_ANY)
        r->by = BY_RANK;
    if (r->by == BY_RANK && r->limit != -1) {
        reply_error(c->reply, "ERR syntax error, LIMIT is only supported in combination with "
                              "either BYSCORE or BYLEX");
        return false;
    }
    if (r->by == BY_LEX && r->with_scores) {
        reply_error(c->reply,
                    "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        return false;
    }
    /* The higher bound comes first where the last member does. */
    bool swapped = r->order == ORDER_REVERSE && r->by != BY_RANK;
    return bounds_parse(c, r, c->argv[first + 1 + swapped], c->argv[first + 2 - swapped]);
}

/* ---- spans ---- */

/* What offset and limit leave of a span, counted from its end if reverse. */
static struct zset_span span_limit(struct zset_span span, const struct range_args *r)
{
    if (r->offset < 0 || (uint64_t)r->offset >= span.count)
        return (struct zset_span){0, 0};
    uint64_t left = span.count - (uint64_t)r->offset;
    uint64_t count = r->limit >= 0 && (uint64_t)r->limit < left ? (uint64_t)r->limit : left;
    if (r->order == ORDER_REVERSE)
        return (struct zset_span){span.first + left - count, count};
    return (struct zset_span){span.first + (uint64_t)r->offset, count};
}

static struct zset_span range_span(const struct zset *z, const struct range_args *r)
{
    bool reverse = r->order == ORDER_REVERSE;
    struct zset_span span;
    switch (r->by) {
    case BY_SCORE:
        return span_limit(zset_score_span(z, &r->scores), r);
    case BY_LEX:
        return span_limit(zset_lex_span(z, &r->members, reverse), r);
    default:
        span = rank_span(r->start, r->stop, zset_count(z));
        if (reverse && span.count > 0)
            span.first = zset_count(z) - span.first - span.count;
        return span;
    }
}

/* With unequal scores, a range of members depends on the encoding and on the shape of the
 * tree. Returns true in that case, in which a write must be propagated with ranks. */
static bool span_is_arbitrary(const struct zset *z, const struct range_args *r)
{
    struct zset_iter it;
    struct zset_item first, last;
    if (!z || r->by != BY_LEX)
        return false;
    zset_iter_init(&it, z, 0, false);
    bool has_first = zset_iter_next(&it, &first);
    zset_iter_init(&it, z, zset_count(z) - 1, false);
    return has_first && zset_iter_next(&it, &last) && first.score != last.score;
}

/* The bounds are the argument at and the next one. */
static bool bounds_are_portable(const struct call *c, const struct range_args *r, uint32_t at)
{
    return r->by != BY_SCORE ||
           (number_is_portable(c->argv[at]) && number_is_portable(c->argv[at + 1]));
}

/* ---- replying ---- */

static void range_command(struct call *c, enum range_by by, enum range_order order)
{
    struct range_args r = {.by = by, .order = order};
    struct aggregate a;
    if (!range_parse(c, &r, 1) || !zset_find(c, &c->keys[0], &a))
        return;
    if (!a.object) {
        reply_array(c->reply, 0);
        return;
    }
    struct zset_span span = range_span(a.object, &r);
    if (!call_is_long(c, span.count))
        reply_span(c, a.object, span, r.order == ORDER_REVERSE, r.with_scores);
}

void cmd_zrange(struct call *c)
{
    range_command(c, BY_ANY, ORDER_ANY);
}

void cmd_zrevrange(struct call *c)
{
    range_command(c, BY_RANK, ORDER_REVERSE);
}

void cmd_zrangebyscore(struct call *c)
{
    range_command(c, BY_SCORE, ORDER_FORWARD);
}

void cmd_zrevrangebyscore(struct call *c)
{
    range_command(c, BY_SCORE, ORDER_REVERSE);
}

void cmd_zrangebylex(struct call *c)
{
    range_command(c, BY_LEX, ORDER_FORWARD);
}

void cmd_zrevrangebylex(struct call *c)
{
    range_command(c, BY_LEX, ORDER_REVERSE);
}

/* ---- storing ---- */

/* The members of a span as a set of their own; NULL: no memory. Of a range of ranks Redis knows
 * how long it is, and begins with the right encoding: a listpack has no -0. */
static struct zset *span_copy(struct call *c, const struct zset *z, struct zset_span span,
                              bool by_rank)
{
    struct type_limits limits = call_type_limits(c);
    bool large = by_rank && span.count > (uint64_t)limits.zset_listpack_entries;
    struct zset *copy = zset_new();
    struct zset_iter it;
    struct zset_item item;
    if (!copy || (large && !zset_expect(copy, span.count))) {
        if (copy)
            zset_free(copy);
        return NULL;
    }
    zset_iter_init(&it, z, span.first, false);
    for (; span.count > 0 && zset_iter_next(&it, &item); span.count--) {
        if (!zset_append(copy, item.member, item.score, &limits)) {
            call_object_free(c, OBJ_ZSET, copy);
            return NULL;
        }
        call_pace(c, 2 * work_cost(item.member.len));
    }
    return copy;
}

/* In a skiplist, Valkey 9.1 counts a negative offset from the end of the range. Its replicas must
 * store the same members. The JSON rules tell whether the data comes from Valkey. */
static void offset_adapt_to_valkey(const struct call *c, const struct zset *z, struct range_args *r)
{
    bool is_from_valkey = call_is_applied(c) && ks_json_rules(c->ks->shared) != JSON_RULES_REDIS;
    if (!is_from_valkey || zset_encoding(z) != ENC_SKIPLIST)
        return;
    struct range_args whole = *r;
    whole.offset = 0;
    whole.limit = -1;
    r->offset += (int64_t)range_span(z, &whole).count;
}

void cmd_zrangestore(struct call *c)
{
    struct range_args r = {.store = true};
    struct zset_span span = {0, 0};
    struct aggregate a;
    if (!range_parse(c, &r, 2) || !zset_find(c, &c->keys[1], &a))
        return;
    bool has_negative_offset = r.by != BY_RANK && r.offset < 0;
    if (a.object && has_negative_offset)
        offset_adapt_to_valkey(c, a.object, &r);
    if (a.object)
        span = range_span(a.object, &r);
    if (call_is_long(c, span.count))
        return;
    struct zset *copy = a.object ? span_copy(c, a.object, span, r.by == BY_RANK) : zset_new();
    bool arbitrary =
        span_is_arbitrary(a.object, &r) || !bounds_are_portable(c, &r, 3) || has_negative_offset;
    if (!copy)
        reply_error(c->reply, REPLY_OOM);
    else
        zset_store(c, &c->keys[0], copy, "zrangestore");
    int64_t first = span.count > 0 ? (int64_t)span.first : 1; /* ranks 1 to 0 are empty */
    if (arbitrary && call_has_changed(c))
        call_says(c, SAY("ZRANGESTORE"), c->argv[1], c->argv[2], SAY_I64(first),
                  SAY_I64(first + (int64_t)span.count - 1));
}

/* ---- counting, removing ---- */

static void count_command(struct call *c, enum range_by by)
{
    struct range_args r = {.by = by, .order = ORDER_FORWARD, .limit = -1};
    struct aggregate a;
    if (bounds_parse(c, &r, c->argv[2], c->argv[3]) && zset_find(c, &c->keys[0], &a))
        reply_i64(c->reply, a.object ? (int64_t)range_span(a.object, &r).count : 0);
}

void cmd_zcount(struct call *c)
{
    count_command(c, BY_SCORE);
}

void cmd_zlexcount(struct call *c)
{
    count_command(c, BY_LEX);
}

static void remove_command(struct call *c, enum range_by by, const char *event)
{
    struct range_args r = {.by = by, .order = ORDER_FORWARD, .limit = -1};
    struct zset_span span = {0, 0};
    struct aggregate a;
    if (!bounds_parse(c, &r, c->argv[2], c->argv[3]) || !zset_find(c, &c->keys[0], &a))
        return;
    if (a.object)
        span = range_span(a.object, &r);
    if (call_is_long(c, span.count))
        return;
    bool arbitrary = span_is_arbitrary(a.object, &r) || !bounds_are_portable(c, &r, 2);
    span_remove(c, &a, span, event);
    if (arbitrary && span.count > 0)
        call_says(c, SAY("ZREMRANGEBYRANK"), c->argv[1], SAY_I64((int64_t)span.first),
                  SAY_I64((int64_t)(span.first + span.count - 1)));
    reply_i64(c->reply, (int64_t)span.count);
}

void cmd_zremrangebyrank(struct call *c)
{
    remove_command(c, BY_RANK, "zremrangebyrank");
}

void cmd_zremrangebyscore(struct call *c)
{
    remove_command(c, BY_SCORE, "zremrangebyscore");
}

void cmd_zremrangebylex(struct call *c)
{
    remove_command(c, BY_LEX, "zremrangebylex");
}
