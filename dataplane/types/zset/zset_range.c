#include <math.h>
#include "check.h"
#include "zset.h"
#include "zset_compact.h"
#include "zset_tree.h"

typedef bool (*member_test)(const void *arg, double score, struct slice member);

static struct zset_span span_between(uint64_t first, uint64_t end)
{
    return (struct zset_span){first, end > first ? end - first : 0};
}

/* ---- scores ---- */

static bool score_before(const void *arg, double score, struct slice member)
{
    const struct zset_score_range *r = arg;
    return r->min_exclusive ? score <= r->min : score < r->min;
}

static bool score_not_behind(const void *arg, double score, struct slice member)
{
    const struct zset_score_range *r = arg;
    return r->max_exclusive ? score < r->max : score <= r->max;
}

static bool pair_before(const void *range, const uint8_t *pair)
{
    return score_before(range, compact_score(pair), slice_from(NULL, 0));
}

static bool pair_not_behind(const void *range, const uint8_t *pair)
{
    return score_not_behind(range, compact_score(pair), slice_from(NULL, 0));
}

static struct zset_span compact_score_span(const uint8_t *lp, const struct zset_score_range *range)
{
    const uint8_t *p = listpack_first(lp);
    uint64_t first = compact_skip_while(&p, pair_before, range);
    if (p && pair_not_behind(range, listpack_prev(lp, listpack_last(lp))))
        return span_between(first, listpack_count(lp) / 2);
    return (struct zset_span){first, compact_skip_while(&p, pair_not_behind, range)};
}

/* Returns the lowest double above a score that is not +inf. */
static double score_successor(double score)
{
    uint64_t bits;
    memcpy(&bits, &score, sizeof(bits));
    bits = score == 0 ? 1 : score > 0 ? bits + 1 : bits - 1;
    memcpy(&score, &bits, sizeof(bits));
    return score;
}

/* Counts the members with a lower score, and with or_equal also those with the same. */
static uint64_t score_rank(const struct zset_tree *t, double score, bool or_equal)
{
    if (score == (or_equal ? HUGE_VAL : -HUGE_VAL))
        return or_equal ? zset_tree_count(t) : 0;
    struct zset_key key = {.score = or_equal ? score_successor(score) : score};
    return zset_place_rank(zset_tree_seek(t, &key));
}

struct zset_span zset_score_span(const struct zset *z, const struct zset_score_range *range)
{
    bool exclusive = range->min_exclusive || range->max_exclusive;
    if (range->min > range->max || (range->min == range->max && exclusive))
        return (struct zset_span){0, 0};
    if (zset_encoding(z) == ENC_LISTPACK)
        return compact_score_span(zset_body(z), range);
    return span_between(score_rank(zset_body(z), range->min, range->min_exclusive),
                        score_rank(zset_body(z), range->max, !range->max_exclusive));
}

/* ---- members ---- */

/* Where a member stands to a bound's text. */
static int bound_order(const struct zset_lex_bound *bound, struct slice member)
{
    if (bound->kind == ZSET_LEX_LOWEST)
        return 1;
    if (bound->kind == ZSET_LEX_HIGHEST)
        return -1;
    return slice_compare(member, bound->text);
}

static bool member_before(const void *arg, double score, struct slice member)
{
    const struct zset_lex_range *r = arg;
    int order = bound_order(&r->min, member);
    return order < 0 || (order == 0 && r->min.kind == ZSET_LEX_EXCLUSIVE);
}

static bool member_not_behind(const void *arg, double score, struct slice member)
{
    const struct zset_lex_range *r = arg;
    int order = bound_order(&r->max, member);
    return order < 0 || (order == 0 && r->max.kind == ZSET_LEX_INCLUSIVE);
}

static bool lex_is_empty(const struct zset_lex_range *r)
{
    const struct zset_lex_bound *min = &r->min, *max = &r->max;
    if (min->kind == ZSET_LEX_HIGHEST || max->kind == ZSET_LEX_LOWEST)
        return true;
    if (min->kind == ZSET_LEX_LOWEST || max->kind == ZSET_LEX_HIGHEST)
        return false;
    int order = slice_compare(min->text, max->text);
    bool exclusive = min->kind == ZSET_LEX_EXCLUSIVE || max->kind == ZSET_LEX_EXCLUSIVE;
    return order > 0 || (order == 0 && exclusive);
}

static bool pair_test(member_test test, const void *range, const uint8_t *pair)
{
    char text[NUMBER_TEXT_SIZE];
    return test(range, 0, compact_member(pair, text));
}

/* Tests every member, because they are out of order if their scores differ. */
static struct zset_span compact_span(const uint8_t *lp, const struct zset_lex_range *range)
{
    struct zset_span span = {0, 0};
    const uint8_t *p = listpack_first(lp);
    for (; p && pair_test(member_before, range, p); p = compact_next(p))
        span.first++;
    for (; p && pair_test(member_not_behind, range, p); p = compact_next(p))
        span.count++;
    return span;
}

/* As compact_span(), looked for from the end. */
static struct zset_span compact_span_reverse(const uint8_t *lp, const struct zset_lex_range *range)
{
    struct zset_span span = {listpack_count(lp) / 2, 0};
    const uint8_t *score = listpack_last(lp), *p = NULL;
    for (; score; score = listpack_prev(lp, p)) {
        p = listpack_prev(lp, score);
        if (pair_test(member_not_behind, range, p))
            break;
        span.first--;
    }
    for (; score; score = listpack_prev(lp, p)) {
        p = listpack_prev(lp, score);
        if (pair_test(member_before, range, p))
            break;
        span.first--;
        span.count++;
    }
    return span;
}

/* Redis looks at both ends first, which shows where scores are unequal. */
static bool compact_may_reach(const uint8_t *lp, const struct zset_lex_range *range)
{
    const uint8_t *first = listpack_first(lp), *last = listpack_last(lp);
    return first && !pair_test(member_before, range, listpack_prev(lp, last)) &&
           pair_test(member_not_behind, range, first);
}

/* Counts the members before a bound, and an equal member if the bound is of the kind `after`. */
static uint64_t lex_rank(const struct zset_tree *t, const struct zset_lex_bound *bound,
                         enum zset_lex_kind after)
{
    if (bound->kind == ZSET_LEX_LOWEST || bound->kind == ZSET_LEX_HIGHEST)
        return bound->kind == ZSET_LEX_LOWEST ? 0 : zset_tree_count(t);
    struct zset_key key = {
        .member = bound->text, .ignores_scores = true, .is_after = bound->kind == after};
    return zset_place_rank(zset_tree_seek(t, &key));
}

struct zset_span zset_lex_span(const struct zset *z, const struct zset_lex_range *range,
                               bool reverse)
{
    if (lex_is_empty(range))
        return (struct zset_span){0, 0};
    if (zset_encoding(z) != ENC_LISTPACK)
        return span_between(lex_rank(zset_body(z), &range->min, ZSET_LEX_EXCLUSIVE),
                            lex_rank(zset_body(z), &range->max, ZSET_LEX_INCLUSIVE));
    if (!compact_may_reach(zset_body(z), range))
        return (struct zset_span){0, 0};
    if (reverse)
        return compact_span_reverse(zset_body(z), range);
    return compact_span(zset_body(z), range);
}
