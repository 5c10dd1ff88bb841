/* Unions, intersections and differences of sorted sets and sets, whose members count as having
 * score 1. */
#include <math.h>
#include <stdlib.h>
#include "call_sort.h"
#include "check.h"
#include "families.h"
#include "propagate_stored.h"
#include "set.h"
#include "zset_args.h"

/* One input. Absent keys are empty. */
struct source {
    const void *object; /* NULL: empty */
    bool is_set;
    uint64_t count;
    double weight;
};

enum aggregate_by { AGGREGATE_SUM, AGGREGATE_MIN, AGGREGATE_MAX, AGGREGATE_COUNT };

/* Which options a command takes. */
enum algebra_flags {
    ALGEBRA_STORE = 1 << 0,   /* keys[0] is the destination */
    ALGEBRA_WEIGHTS = 1 << 1, /* WEIGHTS, AGGREGATE */
    ALGEBRA_LIMIT = 1 << 2,   /* LIMIT */
};

#define SOURCES_INLINE 8

struct algebra {
    bool unportable; /* a weight: number_is_portable() */
    unsigned flags; /* enum algebra_flags */
    struct source *sources;
    uint32_t count;
    enum aggregate_by aggregate;
    bool with_scores;
    uint64_t limit; /* 0: none */
    struct type_limits type_limits;
    struct source inline_sources[SOURCES_INLINE];
};

/* ---- sources ---- */

struct source_iter {
    bool is_set;
    struct set_iter set;
    struct zset_iter zset;
};

static void source_iter_init(struct source_iter *it, const struct source *s)
{
    it->is_set = s->is_set;
    if (s->is_set)
        set_iter_init(&it->set, s->object);
    else
        zset_iter_init(&it->zset, s->object, 0, false);
}

static bool source_iter_next(struct source_iter *it, struct zset_item *item)
{
    if (!it->is_set)
        return zset_iter_next(&it->zset, item);
    item->score = 1;
    return set_iter_next(&it->set, &item->member);
}

static bool source_find(const struct source *s, struct slice member, double *score)
{
    if (!s->object)
        return false;
    if (!s->is_set)
        return zset_score(s->object, member, score);
    *score = 1;
    return set_contains(s->object, member);
}

static bool source_lookup(struct call *c, const struct key *key, struct source *s)
{
    *s = (struct source){.weight = 1};
    struct entry *e = ks_find(c->ks, key, 0);
    if (!e)
        return true;
    enum obj_type type = entry_type(e);
    if (type != OBJ_ZSET && type != OBJ_SET) {
        reply_error(c->reply, REPLY_WRONG_TYPE);
        return false;
    }
    s->object = entry_object(e);
    s->is_set = type == OBJ_SET;
    s->count = object_count(type, s->object);
    return true;
}

static void sources_free(struct algebra *a)
{
    if (a->sources != a->inline_sources)
        free(a->sources);
}

/* ---- arguments ---- */

/* argv[at]: how many keys follow. False: an error was replied. */
static bool key_count_parse(struct call *c, struct algebra *a, uint32_t at)
{
    int64_t count;
    if (!arg_i64(c, c->argv[at], &count))
        return false;
    if (count < 1) {
        reply_errorf(c->reply, "ERR at least 1 input key is needed for '%s' command",
                     c->command->full_name);
        return false;
    }
    bool stores = a->flags & ALGEBRA_STORE;
    if (count > (int64_t)c->argc - at - 1 || count + stores != c->key_count) {
        reply_error(c->reply, REPLY_SYNTAX);
        return false;
    }
    a->count = (uint32_t)count;
    return true;
}

/* Looks the sources up. False: an error was replied; else sources_free(). */
static bool sources_find(struct call *c, struct algebra *a)
{
    bool stores = a->flags & ALGEBRA_STORE;
    a->sources = a->inline_sources;
    if (a->count > SOURCES_INLINE)
        a->sources = malloc(a->count * sizeof(*a->sources));
    if (!a->sources) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (uint32_t i = 0; i < a->count; i++) {
        if (!source_lookup(c, &c->keys[i + stores], &a->sources[i])) {
            sources_free(a);
            return false;
        }
        call_pace(c, 1);
    }
    return true;
}

static bool weights_parse(struct call *c, struct algebra *a, uint32_t at)
{
    for (uint32_t i = 0; i < a->count; i++) {
        if (!parse_double(c->argv[at + i], &a->sources[i].weight)) {
            reply_error(c->reply, "ERR weight value is not a float");
            return false;
        }
        a->unportable |= !number_is_portable(c->argv[at + i]);
        call_pace(c, 1);
    }
    return true;
}

static bool aggregate_parse(struct call *c, struct algebra *a, struct slice word)
{
    static const char *const words[] = {"sum", "min", "max", "count"};
    for (unsigned i = 0; i < count_of(words); i++) {
        if (slice_equal_word(word, words[i])) {
            a->aggregate = (enum aggregate_by)i;
            return true;
        }
    }
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

static bool limit_parse(struct call *c, struct algebra *a, struct slice text)
{
    int64_t limit;
    if (!arg_range(c, text, 0, INT64_MAX, "ERR LIMIT can't be negative", &limit))
        return false;
    a->limit = (uint64_t)limit;
    return true;
}

/* The option at argv[i]; how many arguments it takes, 0: an error was replied. */
static uint32_t option_parse(struct call *c, struct algebra *a, uint32_t i)
{
    struct slice word = c->argv[i];
    uint32_t behind = c->argc - i - 1;
    bool weights = a->flags & ALGEBRA_WEIGHTS, limit = a->flags & ALGEBRA_LIMIT;
    if (weights && behind >= a->count && slice_equal_word(word, "weights"))
        return weights_parse(c, a, i + 1) ? 1 + a->count : 0;
    if (weights && behind >= 1 && slice_equal_word(word, "aggregate"))
        return aggregate_parse(c, a, c->argv[i + 1]) ? 2 : 0;
    if (limit && behind >= 1 && slice_equal_word(word, "limit"))
        return limit_parse(c, a, c->argv[i + 1]) ? 2 : 0;
    if (!limit && !(a->flags & ALGEBRA_STORE) && slice_equal_word(word, "withscores")) {
        a->with_scores = true;
        return 1;
    }
    reply_error(c->reply, REPLY_SYNTAX);
    return 0;
}

/* False: an error was replied; else sources_free(). */
static bool algebra_begin(struct call *c, struct algebra *a, unsigned flags)
{
    *a = (struct algebra){.flags = flags, .type_limits = call_type_limits(c)};
    uint32_t at = flags & ALGEBRA_STORE ? 2 : 1;
    if (!key_count_parse(c, a, at) || !sources_find(c, a))
        return false;
    for (uint32_t i = at + 1 + a->count, taken; i < c->argc; i += taken) {
        taken = option_parse(c, a, i);
        if (taken == 0) {
            sources_free(a);
            return false;
        }
    }
    return true;
}

static int compare_count(const void *arg, const void *a, const void *b)
{
    const struct source *x = a, *y = b;
    return (x->count > y->count) - (x->count < y->count);
}

/* Smaller sources come first, equal ones as given: sums of floating point depend on the order.
 * False: no memory. */
static bool sources_sort(struct call *c, struct algebra *a)
{
    struct source *unsorted = malloc(a->count * sizeof(*unsorted));
    const void **order = malloc(a->count * sizeof(*order));
    bool done = unsorted && order;
    for (uint32_t i = 0; done && i < a->count; i++) {
        unsorted[i] = a->sources[i];
        order[i] = &unsorted[i];
    }
    done = done && call_sort(c, order, a->count, &(struct call_order){compare_count, NULL});
    for (uint32_t i = 0; done && i < a->count; i++)
        a->sources[i] = *(const struct source *)order[i];
    free(unsorted);
    free(order);
    return done;
}

/* About how many members are looked at: those of all sources, or those of the smallest in each. */
static uint64_t algebra_steps(const struct algebra *a, bool intersection)
{
    uint64_t all = 0, smallest = UINT64_MAX;
    for (uint32_t i = 0; i < a->count; i++) {
        all += a->sources[i].count;
        smallest = a->sources[i].count < smallest ? a->sources[i].count : smallest;
    }
    return intersection ? smallest * a->count : 2 * all;
}

/* ---- scores ---- */

/* Infinity times 0, and infinities that cancel out, are 0. AGGREGATE COUNT sums the weights. */
static double weighted(const struct algebra *a, const struct source *s, double score)
{
    double product = a->aggregate == AGGREGATE_COUNT ? s->weight : score * s->weight;
    return isnan(product) ? 0 : product;
}

static double combined(enum aggregate_by by, double a, double b)
{
    switch (by) {
    case AGGREGATE_MIN:
        return b < a ? b : a;
    case AGGREGATE_MAX:
        return b > a ? b : a;
    default:
        return isnan(a + b) ? 0 : a + b;
    }
}

/* ---- results: NULL: no memory ---- */

/* A table, since a listpack has no -0. */
static struct zset *result_new(void)
{
    struct zset *result = zset_new();
    if (result && !zset_convert(result)) {
        zset_free(result);
        return NULL;
    }
    return result;
}

/* Adds a member, or gives it another score. False: no memory. */
static bool result_add(const struct algebra *a, struct zset *result, struct slice member,
                       double score)
{
    struct zset_change change = {0, score};
    return zset_add(result, member, &change, &a->type_limits) != ZSET_NO_MEMORY;
}

static struct zset *result_give_up(struct call *c, struct zset *result)
{
    call_object_free(c, OBJ_ZSET, result);
    return NULL;
}

/* Adds a member, or does what combined() does, with one lookup. False: no memory. */
static bool result_merge(const struct algebra *a, struct zset *result, struct slice member,
                         double score)
{
    static const unsigned flags[] = {[AGGREGATE_SUM] = ZSET_INCR,
                                     [AGGREGATE_MIN] = ZSET_LT,
                                     [AGGREGATE_MAX] = ZSET_GT,
                                     [AGGREGATE_COUNT] = ZSET_INCR};
    struct zset_change change = {flags[a->aggregate], score};
    enum zset_result outcome = zset_add(result, member, &change, &a->type_limits);
    if (outcome == ZSET_NAN)
        return result_add(a, result, member, 0);
    if (outcome != ZSET_SAME || change.score != 0)
        return outcome != ZSET_NO_MEMORY;
    zset_remove(result, member); /* zset_add() does not replace -0 with 0 */
    return result_add(a, result, member, change.score);
}

/* False: no memory. */
static bool union_add(struct call *c, const struct algebra *a, struct zset *result,
                      const struct source *s)
{
    struct source_iter it;
    struct zset_item item;
    source_iter_init(&it, s);
    while (source_iter_next(&it, &item)) {
        if (!result_merge(a, result, item.member, weighted(a, s, item.score)))
            return false;
        call_pace(c, 2 * work_cost(item.member.len));
    }
    return true;
}

static struct zset *union_of(struct call *c, struct algebra *a)
{
    struct zset *result = sources_sort(c, a) ? result_new() : NULL;
    for (uint32_t i = 0; result && i < a->count; i++) {
        if (a->sources[i].object && !union_add(c, a, result, &a->sources[i]))
            return result_give_up(c, result);
    }
    return result;
}

/* Whether all sources have the member; its score. */
static bool intersect(const struct algebra *a, const struct zset_item *item, double *score)
{
    *score = weighted(a, &a->sources[0], item->score);
    for (uint32_t i = 1; i < a->count; i++) {
        double other;
        if (!source_find(&a->sources[i], item->member, &other))
            return false;
        *score = combined(a->aggregate, *score, weighted(a, &a->sources[i], other));
    }
    return true;
}

static struct zset *intersection_of(struct call *c, struct algebra *a)
{
    struct zset *result = sources_sort(c, a) ? result_new() : NULL;
    struct source_iter it;
    struct zset_item item;
    if (!result || !a->sources[0].object)
        return result;
    source_iter_init(&it, &a->sources[0]);
    while (source_iter_next(&it, &item)) {
        double score;
        if (intersect(a, &item, &score) && !result_add(a, result, item.member, score))
            return result_give_up(c, result);
        call_pace(c, a->count + work_cost(item.member.len));
    }
    return result;
}

static bool in_any_other(const struct algebra *a, struct slice member)
{
    double score;
    for (uint32_t i = 1; i < a->count; i++) {
        if (source_find(&a->sources[i], member, &score))
            return true;
    }
    return false;
}

static struct zset *difference_of(struct call *c, struct algebra *a)
{
    struct zset *result = result_new();
    struct source_iter it;
    struct zset_item item;
    if (!result || !a->sources[0].object)
        return result;
    source_iter_init(&it, &a->sources[0]);
    while (source_iter_next(&it, &item)) {
        if (!in_any_other(a, item.member) && !result_add(a, result, item.member, item.score))
            return result_give_up(c, result);
        call_pace(c, a->count + work_cost(item.member.len));
    }
    return result;
}

/* ---- commands ---- */

typedef struct zset *(*algebra_fn)(struct call *c, struct algebra *a);

/* Takes result over. */
static void result_reply(struct call *c, const struct algebra *a, struct zset *result)
{
    reply_span(c, result, (struct zset_span){0, zset_count(result)}, false, a->with_scores);
    call_object_free(c, OBJ_ZSET, result);
}

/* Of a STORE command the event is its name. */
static void algebra_command(struct call *c, unsigned flags, algebra_fn result_of)
{
    struct algebra a;
    if (!algebra_begin(c, &a, flags))
        return;
    uint64_t steps = algebra_steps(&a, result_of == intersection_of);
    /* A difference looks up each member of the first source in the others, and may add it. */
    uint64_t difference_steps = (uint64_t)a.sources[0].count * (a.count + 1);
    if (result_of == difference_of && difference_steps < steps)
        steps = difference_steps;
    if (!call_is_long(c, steps)) {
        struct zset *result = result_of(c, &a);
        if (!result) {
            reply_error(c->reply, REPLY_OOM);
        } else if (flags & ALGEBRA_STORE) {
            struct pace pace = call_pacer(c);
            zset_pack(result, &a.type_limits, &pace);
            if (zset_store(c, &c->keys[0], result, c->command->name) &&
                (a.aggregate == AGGREGATE_COUNT || a.unportable))
                propagate_stored(c, &c->keys[0]);
        } else {
            result_reply(c, &a, result);
        }
    }
    sources_free(&a);
}

void cmd_zunion(struct call *c)
{
    algebra_command(c, ALGEBRA_WEIGHTS, union_of);
}

void cmd_zunionstore(struct call *c)
{
    algebra_command(c, ALGEBRA_WEIGHTS | ALGEBRA_STORE, union_of);
}

void cmd_zinter(struct call *c)
{
    algebra_command(c, ALGEBRA_WEIGHTS, intersection_of);
}

void cmd_zinterstore(struct call *c)
{
    algebra_command(c, ALGEBRA_WEIGHTS | ALGEBRA_STORE, intersection_of);
}

void cmd_zdiff(struct call *c)
{
    algebra_command(c, 0, difference_of);
}

void cmd_zdiffstore(struct call *c)
{
    algebra_command(c, ALGEBRA_STORE, difference_of);
}

/* Defers the call if it turns out long. */
static uint64_t intersection_count(struct call *c, struct algebra *a)
{
    struct source_iter it;
    struct zset_item item;
    uint64_t count = 0, steps = 0;
    if (!a->sources[0].object)
        return 0;
    source_iter_init(&it, &a->sources[0]);
    while ((a->limit == 0 || count < a->limit) && source_iter_next(&it, &item)) {
        double score;
        count += intersect(a, &item, &score);
        steps += a->count;
        if (call_is_long(c, steps) || !call_pace(c, a->count))
            break;
    }
    return count;
}

void cmd_zintercard(struct call *c)
{
    struct algebra a;
    if (!algebra_begin(c, &a, ALGEBRA_LIMIT))
        return;
    uint64_t steps_min = algebra_steps(&a, true);
    if (a.limit > 0 && a.limit < steps_min / a.count)
        steps_min = a.limit * a.count;
    if (!call_is_long(c, steps_min)) {
        bool sorted = sources_sort(c, &a);
        uint64_t count = sorted ? intersection_count(c, &a) : 0;
        if (!sorted)
            reply_error(c->reply, REPLY_OOM);
        else if (!call_is_deferred(c))
            reply_i64(c->reply, (int64_t)count);
    }
    sources_free(&a);
}
