/* Commands on the members of single sorted sets. Ranges stand in zset_range_cmd.c, what takes
 * members out or draws them in zset_pop.c, commands on several sets in zset_algebra.c. */
#include "zset.h"
#include <math.h>
#include <stdlib.h>
#include "double_shortest.h"
#include "families.h"
#include "propagate.h"
#include "propagate_stored.h"
#include "scan_elements.h"
#include "zset_adder.h"
#include "zset_args.h"

/* ---- ZADD, ZINCRBY ---- */

#define SCORES_INLINE 16

struct add_args {
    struct zset_pairs pairs;
    uint32_t first; /* argument of the first score */
    double *scores; /* of pairs */
    double inline_scores[SCORES_INLINE];
};

static const struct {
    const char *word;
    unsigned flag;
} add_words[] = {{"nx", ZSET_NX}, {"xx", ZSET_XX},     {"gt", ZSET_GT},
                 {"lt", ZSET_LT}, {"incr", ZSET_INCR}, {"ch", 0}};

/* False: not an option. */
static bool add_option_parse(struct slice text, struct add_args *args)
{
    if (text.len == 0 || text.data[0] <= '9') /* a score */
        return false;
    for (size_t i = 0; i < count_of(add_words); i++) {
        if (slice_equal_word(text, add_words[i].word)) {
            args->pairs.flags |= add_words[i].flag;
            args->pairs.count_all |= add_words[i].flag == 0;
            return true;
        }
    }
    return false;
}

/* The error of options that do not go together, or NULL. */
static const char *add_options_check(const struct add_args *args)
{
    unsigned flags = args->pairs.flags;
    bool nx = flags & ZSET_NX, gt = flags & ZSET_GT, lt = flags & ZSET_LT;
    if (nx && (flags & ZSET_XX))
        return "ERR XX and NX options at the same time are not compatible";
    if (nx + gt + lt > 1)
        return "ERR GT, LT, and/or NX options at the same time are not compatible";
    if ((flags & ZSET_INCR) && args->pairs.count > 1)
        return "ERR INCR option supports a single increment-element pair";
    return NULL;
}

static void scores_free(struct add_args *args)
{
    if (args->scores != args->inline_scores)
        free(args->scores);
}

/* All scores are looked at before anything changes. False: an error was replied. */
static bool scores_parse(struct call *c, struct add_args *args)
{
    args->scores = args->inline_scores;
    if (args->pairs.count > SCORES_INLINE)
        args->scores = malloc(args->pairs.count * sizeof(*args->scores));
    args->pairs.scores = args->scores;
    if (!args->scores) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (uint32_t i = 0; i < args->pairs.count; i++) {
        if (!parse_double(c->argv[args->first + 2 * i], &args->scores[i])) {
            reply_error(c->reply, REPLY_NOT_FLOAT);
            scores_free(args);
            return false;
        }
        call_pace(c, 1);
    }
    return true;
}

/* False: an error was replied; else scores_free(). */
static bool add_args_parse(struct call *c, struct add_args *args)
{
    args->first = 2;
    while (args->first < c->argc && add_option_parse(c->argv[args->first], args))
        args->first++;
    uint32_t left = c->argc - args->first;
    args->pairs.count = left / 2;
    args->pairs.member_first = args->first + 1;
    args->pairs.member_step = 2;
    const char *error = left == 0 || left % 2 ? REPLY_SYNTAX : add_options_check(args);
    if (!error)
        return scores_parse(c, args);
    reply_error(c->reply, error);
    return false;
}

struct add_outcome {
    int64_t added, updated;
    enum zset_result last;
    double score; /* after the last change */
};

static void members_add(struct call *c, struct zset *z, const struct zset_pairs *pairs,
                        struct add_outcome *out)
{
    struct type_limits limits = call_type_limits(c);
    size_t count_before = zset_count(z);
    struct zset_adder adder;
    zset_adder_init(&adder, z, &limits, pairs->count);
    for (uint32_t i = 0; i < pairs->count && out->last != ZSET_NO_MEMORY; i++) {
        struct slice member = c->argv[pairs->member_first + i * pairs->member_step];
        struct zset_change change = {pairs->flags, pairs->scores[i]};
        out->last = zset_adder_add(&adder, member, &change);
        out->score = change.score;
        out->updated += out->last == ZSET_UPDATED;
        call_pace(c, 1 + work_cost(member.len));
    }
    if (!zset_adder_flush(&adder))
        out->last = ZSET_NO_MEMORY;
    out->added = (int64_t)(zset_count(z) - count_before);
}

static void add_reply(struct call *c, const struct zset_pairs *pairs, const struct add_outcome *out)
{
    if (out->last == ZSET_NO_MEMORY)
        reply_error(c->reply, REPLY_OOM);
    else if (out->last == ZSET_NAN)
        reply_error(c->reply, "ERR resulting score is not a number (NaN)");
    else if (!(pairs->flags & ZSET_INCR))
        reply_i64(c->reply, pairs->count_all ? out->added + out->updated : out->added);
    else if (out->last == ZSET_REFUSED)
        reply_null(c->reply);
    else
        reply_double(c->reply, out->score);
}

void zset_add_pairs(struct call *c, const struct zset_pairs *pairs)
{
    struct add_outcome out = {.last = ZSET_REFUSED};
    struct aggregate a;
    bool only_existing = pairs->flags & ZSET_XX;
    bool found = only_existing ? zset_find(c, &c->keys[0], &a)
                               : aggregate_open(c, &c->keys[0], OBJ_ZSET, &a);
    if (!found)
        return;
    if (a.object) {
        members_add(c, a.object, pairs, &out);
        bool converted =
            pairs->count > c->worker->config->zset_max_listpack_entries && zset_convert(a.object);
        if (converted || out.last == ZSET_NO_MEMORY) /* a failed addition may have split a node */
            aggregate_converted(c, &a);
        if (!aggregate_close_event(c, &a, out.added + out.updated > 0, NOTIFY_ZSET,
                                   pairs->flags & ZSET_INCR ? "zincr" : "zadd"))
            return;
    }
    add_reply(c, pairs, &out);
}

/* Propagates the command with decimal scores, if it has others. */
static void scores_propagate(struct call *c, const struct add_args *args)
{
    uint32_t count = args->pairs.count, portable = 0;
    while (portable < count && number_is_portable(c->argv[args->first + 2 * portable]))
        portable++;
    if (likely_true(portable == count))
        return;
    struct slice *argv = malloc(c->argc * sizeof(*argv));
    char(*texts)[NUMBER_TEXT_SIZE] = malloc(count * sizeof(*texts));
    if (argv && texts) {
        memcpy(argv, c->argv, c->argc * sizeof(*argv));
        for (uint32_t i = 0; i < count; i++) {
            size_t len = format_double_shortest(texts[i], args->scores[i]);
            argv[args->first + 2 * i] = slice_from(texts[i], len);
            call_pace(c, 1);
        }
        repl_command(c->worker, argv, c->argc);
    } else {
        c->worker->repl->unit.lost = true; /* as for a record that does not fit: a full resync */
    }
    free(texts);
    free(argv);
}

static void zset_add_command(struct call *c, unsigned flags)
{
    struct add_args args = {.pairs.flags = flags};
    if (!add_args_parse(c, &args))
        return;
    zset_add_pairs(c, &args.pairs);
    if (call_has_changed(c))
        scores_propagate(c, &args);
    scores_free(&args);
}

void cmd_zadd(struct call *c)
{
    zset_add_command(c, 0);
}

void cmd_zincrby(struct call *c)
{
    zset_add_command(c, ZSET_INCR);
}

/* ---- members ---- */

void cmd_zrem(struct call *c)
{
    struct aggregate a;
    int64_t removed = 0;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    if (a.object) {
        struct listpack_finder at;
        listpack_finder_init(&at, c->argc - 2);
        for (uint32_t i = 2; i < c->argc && zset_count(a.object) > 0; i++) {
            removed += zset_remove_at(a.object, &at, c->argv[i]);
            call_pace(c, 1);
        }
        aggregate_close_event(c, &a, removed > 0, NOTIFY_ZSET, "zrem");
    }
    reply_i64(c->reply, removed);
}

void cmd_zcard(struct call *c)
{
    struct aggregate a;
    if (zset_find(c, &c->keys[0], &a))
        reply_i64(c->reply, (int64_t)zset_length(&a));
}

static void reply_score(struct call *c, const struct zset *z, struct slice member)
{
    double score;
    if (z && zset_score(z, member, &score))
        reply_double(c->reply, score);
    else
        reply_null(c->reply);
}

void cmd_zscore(struct call *c)
{
    struct aggregate a;
    if (zset_find(c, &c->keys[0], &a))
        reply_score(c, a.object, c->argv[2]);
}

void cmd_zmscore(struct call *c)
{
    struct aggregate a;
    if (!zset_find(c, &c->keys[0], &a))
        return;
    reply_array(c->reply, c->argc - 2);
    for (uint32_t at = 2; at < c->argc; at += ZSET_BATCH) {
        double scores[ZSET_BATCH] = {0};
        uint32_t count = c->argc - at < ZSET_BATCH ? c->argc - at : ZSET_BATCH;
        if (a.object)
            zset_scores(a.object, c->argv + at, count, scores);
        for (uint32_t i = 0; i < count; i++) {
            if (a.object && !isnan(scores[i]))
                reply_double(c->reply, scores[i]);
            else
                reply_null(c->reply);
            if (!call_pace(c, work_cost(c->argv[at + i].len)))
                return;
        }
    }
}

static void rank_command(struct call *c, bool reverse)
{
    struct aggregate a;
    uint64_t rank;
    bool with_score = c->argc == 4;
    if (c->argc > 4) {
        command_reply_arity(c);
        return;
    }
    if (with_score && !slice_equal_word(c->argv[3], "withscore")) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (!zset_find(c, &c->keys[0], &a))
        return;
    if (!a.object || !zset_rank(a.object, c->argv[2], &rank)) {
        if (with_score)
            reply_null_array(c->reply);
        else
            reply_null(c->reply);
        return;
    }
    if (with_score)
        reply_array(c->reply, 2);
    reply_i64(c->reply, (int64_t)(reverse ? zset_count(a.object) - 1 - rank : rank));
    if (with_score)
        reply_score(c, a.object, c->argv[2]);
}

void cmd_zrank(struct call *c)
{
    rank_command(c, false);
}

void cmd_zrevrank(struct call *c)
{
    rank_command(c, true);
}

struct scan_target {
    void (*each)(void *arg, const struct dict_item *item);
    void *arg;
};

static void scan_shortest(void *arg, const struct dict_item *item)
{
    const struct scan_target *target = arg;
    struct dict_item shortened = *item;
    char text[NUMBER_TEXT_SIZE];
    double score;
    if (parse_double(item->value, &score))
        shortened.value = slice_from(text, format_double_shortest(text, score));
    target->each(target->arg, &shortened);
}

/* Redis 7.4's ZSCAN has the shortest form only for a listpack, and 17 digits for a skiplist. */
static uint64_t zset_scan_step(const void *object, uint64_t cursor,
                               void (*each)(void *arg, const struct dict_item *item), void *arg)
{
    if (zset_encoding(object) == ENC_LISTPACK)
        return zset_scan(object, cursor, scan_shortest, &(struct scan_target){each, arg});
    return zset_scan(object, cursor, each, arg);
}

void cmd_zscan(struct call *c)
{
    scan_elements(c, OBJ_ZSET, zset_scan_step, true);
}
