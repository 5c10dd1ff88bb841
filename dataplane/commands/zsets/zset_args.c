#include "zset_args.h"
#include <math.h>
#include <stdlib.h>
#include "member_writer.h"

/* A bound is a short number; a longer text is none. */
#define BOUND_TEXT_MAX 4096

/* As strtod() reads a C string, which is what Redis takes: blanks in front, nothing at all (0) and
 * numbers out of range are fine. */
static bool score_parse(struct slice text, double *score)
{
    char copy[BOUND_TEXT_MAX], *end;
    if (text.len >= sizeof(copy))
        return false;
    if (parse_double(text, score))
        return true;
    if (text.len > 0)
        memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    *score = strtod(copy, &end);
    return *end == '\0' && !isnan(*score);
}

static bool score_bound_parse(struct slice text, double *score, bool *exclusive)
{
    *exclusive = text.len > 0 && text.data[0] == '(';
    return score_parse(slice_from(text.data + *exclusive, text.len - *exclusive), score);
}

bool arg_score_range(struct call *c, struct slice min, struct slice max,
                     struct zset_score_range *range)
{
    if (score_bound_parse(min, &range->min, &range->min_exclusive) &&
        score_bound_parse(max, &range->max, &range->max_exclusive))
        return true;
    reply_error(c->reply, "ERR min or max is not a float");
    return false;
}

static bool lex_bound_parse(struct slice text, struct zset_lex_bound *bound)
{
    char kind = text.len > 0 ? (char)text.data[0] : '\0';
    bool alone = text.len == 1 || (text.len > 1 && text.data[1] == '\0');
    if ((kind == '-' || kind == '+') && alone) {
        *bound = (struct zset_lex_bound){kind == '-' ? ZSET_LEX_LOWEST : ZSET_LEX_HIGHEST,
                                         slice_from(NULL, 0)};
        return true;
    }
    if (kind != '(' && kind != '[')
        return false;
    *bound = (struct zset_lex_bound){kind == '(' ? ZSET_LEX_EXCLUSIVE : ZSET_LEX_INCLUSIVE,
                                     slice_from(text.data + 1, text.len - 1)};
    return true;
}

bool arg_lex_range(struct call *c, struct slice min, struct slice max, struct zset_lex_range *range)
{
    if (lex_bound_parse(min, &range->min) && lex_bound_parse(max, &range->max))
        return true;
    reply_error(c->reply, "ERR min or max not valid string range item");
    return false;
}

struct zset_span rank_span(int64_t start, int64_t stop, uint64_t count)
{
    int64_t size = (int64_t)count;
    if (start < 0)
        start = start + size < 0 ? 0 : start + size;
    if (stop < 0)
        stop += size;
    if (stop >= size)
        stop = size - 1;
    if (start > stop)
        return (struct zset_span){0, 0};
    return (struct zset_span){(uint64_t)start, (uint64_t)(stop - start) + 1};
}

void reply_members_header(struct call *c, uint64_t count, bool with_scores)
{
    reply_array(c->reply, with_scores && c->reply->protocol < 3 ? count * 2 : count);
}

void reply_member(struct call *c, const struct zset_item *item, bool with_scores)
{
    if (with_scores && c->reply->protocol >= 3)
        reply_array(c->reply, 2);
    reply_bulk(c->reply, item->member);
    if (with_scores)
        reply_double(c->reply, item->score);
}

void reply_span(struct call *c, const struct zset *z, struct zset_span span, bool reverse,
                bool with_scores)
{
    struct zset_iter it;
    struct zset_item item;
    reply_members_header(c, span.count, with_scores);
    zset_iter_init(&it, z, reverse ? span.first + span.count - 1 : span.first, reverse);
    it.skips_scores = !with_scores;
    struct member_writer writer;
    member_writer_begin(&writer, c, with_scores);
    for (; span.count > 0 && zset_iter_next(&it, &item); span.count--)
        if (!member_writer_add(&writer, item.member, item.score))
            break;
    member_writer_end(&writer);
}

void span_remove(struct call *c, struct aggregate *a, struct zset_span span, const char *event)
{
    struct pace pace = call_pacer(c);
    if (span.count == 0)
        return;
    if (span.count == zset_count(a->object)) {
        ks_delete(c->ks, a->key);
        call_notify(c, NOTIFY_ZSET, event, a->key);
        call_notify_del(c, a->key);
        return;
    }
    zset_remove_span(a->object, span, &pace);
    aggregate_close_event(c, a, true, NOTIFY_ZSET, event);
}

bool zset_store(struct call *c, const struct key *key, struct zset *result, const char *event)
{
    uint64_t count = zset_count(result);
    if (count == 0) {
        zset_free(result);
        if (ks_delete(c->ks, key))
            call_notify_del(c, key);
    } else if (!aggregate_store(c, key, OBJ_ZSET, result)) {
        return false;
    } else {
        call_notify(c, NOTIFY_ZSET, event, key);
    }
    reply_i64(c->reply, (int64_t)count);
    return true;
}
