/* Unions, intersections and differences of sorted sets and sets, whose members count as having
 * score 1. */
#include <math.h>
#include <stdlib.h>
#include "call_sort.h"
#include "check.h"
#include "families.h"
#include "propagate_stored.h"
#include "set.h"
#include "zset_rows.h"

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
    bool unportable;      /* a weight: number_is_portable() */
    bool has_nan_product; /* infinity was multiplied by 0 */
    bool order_varies;    /* a replica may add up the sources in another order */
    bool sum_varies;      /* and that may round differently */
    unsigned flags;       /* enum algebra_flags */
    struct source *sources;
    uint32_t count;
    enum aggregate_by aggregate;
    bool with_scores;
    uint64_t limit; /* 0: none */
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
    if (!set_iter_next(&it->set, &item->member))
        return false;
    if (item->member.data == (const uint8_t *)it->set.text)
        item->member.data = memcpy(item->text, it->set.text, item->member.len);
    return true;
}

/* As zset_scores(). */
static void source_scores(const struct source *s, const struct slice *members, unsigned count,
                          double *scores)
{
    if (s->object && !s->is_set) {
        zset_scores(s->object, members, count, scores);
        return;
    }
    for (unsigned i = 0; i < count; i++)
        scores[i] = s->object && set_contains(s->object, members[i]) ? 1 : NAN;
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
    *a = (struct algebra){.flags = flags};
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

static int compare_count_descending(const void *arg, const void *a, const void *b)
{
    return compare_count(arg, b, a);
}

/* A stable sort. Returns false when out of memory. */
static bool sources_sort_by(struct call *c, struct source *sources, uint32_t count,
                            const struct call_order *by)
{
    struct source *unsorted = malloc(count * sizeof(*unsorted));
    const void **order = malloc(count * sizeof(*order));
    bool done = unsorted && order;
    for (uint32_t i = 0; done && i < count; i++) {
        unsorted[i] = sources[i];
        order[i] = &unsorted[i];
    }
    done = done && call_sort(c, order, count, by);
    for (uint32_t i = 0; done && i < count; i++)
        sources[i] = *(const struct source *)order[i];
    free(unsorted);
    free(order);
    return done;
}

/* Redis and Valkey order the sources with qsort(), which is not stable in every C library. The
 * order of the first two terms of a sum does not matter. */
static bool sorted_sources_have_tie(const struct algebra *a)
{
    for (uint32_t i = 2; i < a->count; i++)
        if (a->sources[i - 2].count > 0 && a->sources[i - 1].count == a->sources[i].count)
            return true;
    return false;
}

/* Smaller sources come first, equal ones as given: sums of floating point depend on the order.
 * False: no memory. */
static bool sources_sort(struct call *c, struct algebra *a)
{
    if (!sources_sort_by(c, a->sources, a->count, &(struct call_order){compare_count, NULL}))
        return false;
    a->order_varies =
        a->flags & ALGEBRA_STORE && a->aggregate == AGGREGATE_SUM && sorted_sources_have_tie(a);
    return true;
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

/* Returns true if a sum of count such terms is exact in any order. */
static bool adds_exactly(double term, uint32_t count)
{
    constexpr double exact_integer_max = 0x1p53;
    return fabs(term) * count < exact_integer_max && term == (double)(int64_t)term;
}

/* Infinity times 0, and infinities that cancel out, are 0. AGGREGATE COUNT sums the weights. */
static double weighted(struct algebra *a, const struct source *s, double score)
{
    double product = a->aggregate == AGGREGATE_COUNT ? s->weight : score * s->weight;
    if (likely_false(isnan(product))) {
        a->has_nan_product = true;
        return 0;
    }
    if (likely_false(a->order_varies))
        a->sum_varies |= !adds_exactly(product, a->count);
    return product;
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

/* ---- results: these return false when out of memory ---- */

static bool union_of(struct call *c, struct algebra *a, struct zset_rows *rows)
{
    struct source_iter it;
    struct zset_item item;
    if (!sources_sort(c, a))
        return false;
    const struct source *last = &a->sources[a->count - 1];
    rows->expected = last->count + (a->count > 1 ? last[-1].count : 0);
    for (const struct source *s = a->sources; s <= last; s++) {
        if (!s->object)
            continue;
        for (source_iter_init(&it, s); source_iter_next(&it, &item);) {
            double score = weighted(a, s, item.score), *total = zset_rows_merge(rows, &item);
            if (!total)
                return false;
            *total = isnan(*total) ? score : combined(a->aggregate, *total, score);
            call_pace(c, work_cost(item.member.len));
        }
    }
    return true;
}

/* Members of the first source, which are looked up together in each of the others. */
struct candidates {
    struct source_iter iter;
    struct zset_item items[ZSET_BATCH], *kept[ZSET_BATCH];
    unsigned read, count; /* of items and of kept */
    bool intersects; /* keeps the members that all others have; otherwise those that none has */
};

/* Reads and filters up to max members. Returns false if there were none. */
static bool candidates_next(struct call *c, struct algebra *a, struct candidates *b, uint64_t max)
{
    struct slice members[ZSET_BATCH] = {0};
    double scores[ZSET_BATCH];
    uint32_t cost = 0;
    for (b->read = 0; b->read < max && cost < ZSET_BATCH; b->read++) {
        struct zset_item *item = b->kept[b->read] = &b->items[b->read];
        if (!source_iter_next(&b->iter, item))
            break;
        item->score = weighted(a, &a->sources[0], item->score);
        members[b->read] = item->member;
        cost += work_cost(item->member.len);
    }
    b->count = b->read;
    call_pace(c, cost);
    for (const struct source *s = a->sources + 1; s < a->sources + a->count && b->count > 0; s++) {
        unsigned count = 0;
        source_scores(s, members, b->count, scores);
        for (unsigned i = 0; i < b->count; i++) {
            struct zset_item *item = b->kept[i];
            if ((bool)isnan(scores[i]) == b->intersects)
                continue;
            if (b->intersects)
                item->score = combined(a->aggregate, item->score, weighted(a, s, scores[i]));
            members[count] = item->member;
            b->kept[count++] = item;
        }
        b->count = count;
        call_pace(c, cost);
    }
    return b->read > 0;
}

static bool filter(struct call *c, struct algebra *a, struct zset_rows *rows, bool intersects)
{
    struct candidates b = {.intersects = intersects};
    if (!a->sources[0].object)
        return true;
    for (source_iter_init(&b.iter, &a->sources[0]); candidates_next(c, a, &b, UINT64_MAX);)
        for (unsigned i = 0; i < b.count; i++)
            if (!zset_rows_add(rows, b.kept[i]))
                return false;
    return true;
}

static bool intersection_of(struct call *c, struct algebra *a, struct zset_rows *rows)
{
    return sources_sort(c, a) && filter(c, a, rows, true);
}

/* Drops the absent sources after the first. The first counts as empty if it is subtracted too. */
static void difference_prune(struct algebra *a)
{
    uint32_t kept = 1;
    for (uint32_t i = 1; i < a->count; i++) {
        if (a->sources[i].object == a->sources[0].object)
            a->sources[0] = (struct source){0};
        else if (a->sources[i].object)
            a->sources[kept++] = a->sources[i];
    }
    a->count = kept;
}

/* Adds to matched the members of the first source that another one has. */
static bool matches_collect(struct call *c, const struct algebra *a, struct set *matched)
{
    const struct type_limits limits = call_type_limits(c);
    struct source_iter it;
    struct zset_item item;
    for (const struct source *s = a->sources + 1; s < a->sources + a->count; s++) {
        for (source_iter_init(&it, s); source_iter_next(&it, &item);) {
            double score;
            source_scores(&a->sources[0], &item.member, 1, &score);
            if (!isnan(score) && set_add(matched, item.member, &limits) == SET_NO_MEMORY)
                return false;
            call_pace(c, 2 * work_cost(item.member.len));
        }
    }
    return true;
}

/* Replaces the other sources by one set, so that each member of the first needs one lookup. */
static bool difference_of_merged(struct call *c, struct algebra *a, struct zset_rows *rows)
{
    struct set *matched = set_new();
    if (!matched)
        return false;
    bool done = set_convert(matched) && matches_collect(c, a, matched);
    a->sources[1] = (struct source){.object = matched, .is_set = true};
    a->count = 2;
    done = done && filter(c, a, rows, false);
    call_object_free(c, OBJ_SET, matched);
    return done;
}

static bool difference_of(struct call *c, struct algebra *a, struct zset_rows *rows)
{
    uint32_t others = a->count - 1;
    if (others < 2)
        return filter(c, a, rows, false);
    if (a->sources[0].count * others > algebra_steps(a, false))
        return difference_of_merged(c, a, rows);
    /* A large source is the most likely to have a member. */
    const struct call_order descending = {compare_count_descending, NULL};
    return sources_sort_by(c, a->sources + 1, others, &descending) && filter(c, a, rows, false);
}

/* ---- commands ---- */

typedef bool (*algebra_fn)(struct call *c, struct algebra *a, struct zset_rows *rows);

/* A sum is propagated as its result only up to this size in memory. Just a Redis or Valkey server
 * with an unstable qsort() could round it differently, but a large result burdens every replica and
 * the AOF, and can overrun the replicas' output buffers. */
constexpr size_t SUM_RESULT_BYTES_MAX = 1 << 20;

/* Returns true if a replica could reject the command, or store other scores. In an intersection,
 * Redis and earlier versions of Valkey take infinity times 0 for 0 only in the smallest source. */
static bool result_is_propagated(const struct algebra *a, const struct zset *result,
                                 bool intersection)
{
    return a->aggregate == AGGREGATE_COUNT || a->unportable ||
           (a->sum_varies && zset_mem_bytes(result) <= SUM_RESULT_BYTES_MAX) ||
           (intersection && a->has_nan_product);
}

/* Of a STORE command the event is its name. */
static void algebra_command(struct call *c, unsigned flags, algebra_fn result_of)
{
    struct algebra a;
    if (!algebra_begin(c, &a, flags))
        return;
    if (result_of == difference_of)
        difference_prune(&a);
    uint64_t steps = algebra_steps(&a, result_of == intersection_of);
    /* A difference looks up each member of the first source in the others, and may add it. */
    uint64_t difference_steps = (uint64_t)a.sources[0].count * (a.count + 1);
    if (result_of == difference_of && difference_steps < steps)
        steps = difference_steps;
    if (!call_is_long(c, steps)) {
        struct zset_rows rows = {.call = c};
        struct zset *result = NULL;
        bool done = result_of(c, &a, &rows);
        if (done && flags & ALGEBRA_STORE) {
            result = zset_rows_build(&rows);
            done = result;
        } else if (done) {
            done = zset_rows_reply(&rows, a.with_scores);
        }
        zset_rows_free(&rows);
        bool as_result = result && result_is_propagated(&a, result, result_of == intersection_of);
        if (!done)
            reply_error(c->reply, REPLY_OOM);
        else if (result && zset_store(c, &c->keys[0], result, c->command->name) && as_result)
            propagate_stored(c, &c->keys[0]);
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
    struct candidates b = {.intersects = true};
    uint64_t count = 0, steps = 0, limit = a->limit > 0 ? a->limit : UINT64_MAX;
    if (!a->sources[0].object)
        return 0;
    for (source_iter_init(&b.iter, &a->sources[0]); candidates_next(c, a, &b, limit - count);) {
        count += b.count;
        steps += (uint64_t)b.read * a->count;
        if (call_is_long(c, steps) || !call_pace(c, 1))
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
