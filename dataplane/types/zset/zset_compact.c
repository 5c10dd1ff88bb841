#include "zset_compact.h"
#include <math.h>
#include <stdlib.h>
#include "check.h"

/* Up to here Redis stores whole scores as integers, not as text: -0 is 0 then. */
#define SCORE_INTEGER_MAX 0x1p62

size_t compact_score_format(char *text, double score)
{
    if (fabs(score) <= SCORE_INTEGER_MAX && score == (double)(int64_t)score)
        return format_i64(text, (int64_t)score);
    return format_double(text, score);
}

bool compact_score_parse(struct slice text, double *score)
{
    return text.len < DOUBLE_TEXT_SIZE && parse_double(text, score);
}

double compact_score_take(const uint8_t **p)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t integer;
    double score = 0;
    if (listpack_get_i64(*p, &integer)) {
        *p = listpack_skip(*p);
        return (double)integer;
    }
    CHECK(compact_score_parse(listpack_take(p, text), &score));
    return score;
}

double compact_score(const uint8_t *pair)
{
    const uint8_t *p = listpack_skip(pair);
    return compact_score_take(&p);
}

struct slice compact_member(const uint8_t *pair, char text[NUMBER_TEXT_SIZE])
{
    return listpack_get(pair, text);
}

const uint8_t *compact_find(const uint8_t *lp, struct slice member, uint64_t *rank)
{
    struct listpack_needle needle = listpack_needle(member);
    const uint8_t *p = listpack_first(lp);
    if (!rank)
        return listpack_find(p, &needle, 1);
    for (*rank = 0; p && !listpack_equal(p, &needle); p = compact_next(p))
        ++*rank;
    return p;
}

static bool pair_before(const uint8_t *pair, double score, struct slice member)
{
    char text[NUMBER_TEXT_SIZE];
    double other = compact_score(pair);
    if (other != score)
        return other < score;
    return slice_compare(compact_member(pair, text), member) < 0;
}

/* Tests the last pair of each run, and bisects the run that fails. The runs start short, so that a
 * near result needs no long walk. */
uint64_t compact_skip_while(const uint8_t **pair, compact_test test, const void *arg)
{
    enum { RUN_MAX = 16 };
    const uint8_t *run[RUN_MAX], *p = *pair;
    uint64_t skipped = 0;
    for (unsigned size = 1; p; size = size < RUN_MAX ? 4 * size : RUN_MAX) {
        unsigned count = 0;
        do {
            run[count++] = p;
            p = compact_next(p);
        } while (p && count < size);
        if (test(arg, run[count - 1])) {
            skipped += count;
            continue;
        }
        unsigned low = 0, high = count - 1;
        while (low < high) {
            unsigned middle = (low + high) / 2;
            if (test(arg, run[middle]))
                low = middle + 1;
            else
                high = middle;
        }
        *pair = run[low];
        return skipped + low;
    }
    *pair = NULL;
    return skipped;
}

static bool before_target(const void *arg, const uint8_t *pair)
{
    const struct compact_pair *target = arg;
    return pair_before(pair, target->score, target->member);
}

/* Returns the first pair from an offset on that is not before (score, member). The end is tried
 * first, since scores often ascend. */
static const uint8_t *pair_seek(const uint8_t *lp, size_t offset, double score, struct slice member)
{
    const uint8_t *last = listpack_last(lp);
    if (!last || pair_before(listpack_prev(lp, last), score, member))
        return NULL;
    const uint8_t *p = lp + offset;
    compact_skip_while(&p, before_target, &(struct compact_pair){score, member});
    return p;
}

size_t compact_pair_bytes(struct slice member)
{
    return listpack_entry_bytes(member) + NUMBER_TEXT_SIZE; /* a score has up to 24 characters */
}

static bool pair_insert(uint8_t **lp, const uint8_t *at, struct slice member, double score)
{
    char text[DOUBLE_TEXT_SIZE];
    struct slice score_text = slice_from(text, compact_score_format(text, score));
    return listpack_insert_pair(lp, at, member, score_text);
}

bool compact_insert(uint8_t **lp, struct slice member, double score)
{
    return pair_insert(lp, pair_seek(*lp, LISTPACK_HEADER_BYTES, score, member), member, score);
}

bool compact_append(uint8_t **lp, struct slice member, double score)
{
    return pair_insert(lp, NULL, member, score);
}

static bool pairs_append(uint8_t **lp, const struct compact_pair *pairs, size_t count)
{
    /* A score is shorter than NUMBER_TEXT_SIZE, although its formatting asks for more room. */
    char texts[COMPACT_MERGE_MAX * NUMBER_TEXT_SIZE + DOUBLE_TEXT_SIZE];
    struct slice values[2 * COMPACT_MERGE_MAX];
    for (size_t i = 0; i < count; i++) {
        char *text = texts + i * NUMBER_TEXT_SIZE;
        values[2 * i] = pairs[i].member;
        values[2 * i + 1] = slice_from(text, compact_score_format(text, pairs[i].score));
    }
    return listpack_append_many(lp, values, 2 * count, 1);
}

bool compact_merge(uint8_t **lp, const struct compact_pair *pairs, size_t count)
{
    CHECK(count <= COMPACT_MERGE_MAX);
    size_t offset = LISTPACK_HEADER_BYTES;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = pair_seek(*lp, offset, pairs[i].score, pairs[i].member);
        if (!at)
            return pairs_append(lp, pairs + i, count - i);
        offset = (size_t)(at - *lp);
        if (!pair_insert(lp, at, pairs[i].member, pairs[i].score))
            return false;
    }
    return true;
}

/* Moves a pair in front of another pair or of the end marker. spare has room for the pair. */
static void pair_rotate(uint8_t *pair, uint8_t *to, uint8_t *spare)
{
    size_t size = (size_t)(listpack_skip(listpack_skip(pair)) - pair);
    memcpy(spare, pair, size);
    if (to < pair) {
        memmove(to + size, to, (size_t)(pair - to));
    } else {
        to -= size;
        memmove(pair, pair + size, (size_t)(to - pair));
    }
    memcpy(to, spare, size);
}

bool compact_move(uint8_t **lp, const uint8_t *pair, struct slice member, double score)
{
    char text[DOUBLE_TEXT_SIZE];
    struct slice score_text = slice_from(text, compact_score_format(text, score));
    const uint8_t *at = pair_seek(*lp, LISTPACK_HEADER_BYTES, score, member);
    if (at == pair || at == compact_next(pair))
        return listpack_replace(lp, listpack_next(pair), score_text);
    /* The block is not resized unless the score's length changes. */
    size_t bytes = listpack_bytes(*lp), from = (size_t)(pair - *lp);
    size_t to = at ? (size_t)(at - *lp) : bytes - 1;
    const uint8_t *old_score = listpack_next(pair);
    size_t room = (size_t)(old_score - pair) + listpack_entry_bytes(score_text);
    uint8_t stack[256], *spare = room <= sizeof(stack) ? stack : malloc(room);
    bool done = spare && listpack_replace(lp, old_score, score_text);
    if (done)
        pair_rotate(*lp + from, *lp + (to < from ? to : to + listpack_bytes(*lp) - bytes), spare);
    if (spare != stack)
        free(spare);
    return done;
}

void compact_delete(uint8_t **lp, const uint8_t *pair, size_t pairs)
{
    listpack_delete(lp, pair, 2 * pairs);
}

static bool score_check(const uint8_t *p, double *score)
{
    char text[NUMBER_TEXT_SIZE];
    int64_t integer;
    if (!listpack_get_i64(p, &integer))
        return compact_score_parse(listpack_get(p, text), score) && !isnan(*score);
    *score = (double)integer;
    return true;
}

bool compact_is_sorted(const uint8_t *lp)
{
    char texts[2][NUMBER_TEXT_SIZE];
    struct slice before = {0};
    double last = -INFINITY;
    unsigned rank = 0;
    for (const uint8_t *p = listpack_first(lp); p; p = compact_next(p), rank++) {
        double score;
        struct slice member = compact_member(p, texts[rank % 2]);
        if (!score_check(listpack_next(p), &score) || score < last)
            return false;
        if (rank > 0 && score == last && slice_compare(before, member) > 0)
            return false;
        last = score;
        before = member;
    }
    return true;
}

void compact_validate(const uint8_t *lp)
{
    char text[NUMBER_TEXT_SIZE], score_text[NUMBER_TEXT_SIZE];
    size_t count;
    double score;
    CHECK(listpack_validate(slice_from(lp, listpack_bytes(lp)), &count));
    CHECK(count % 2 == 0);
    for (const uint8_t *p = listpack_first(lp); p; p = compact_next(p)) {
        CHECK(compact_score_parse(listpack_get(listpack_next(p), score_text), &score));
        CHECK(compact_find(lp, compact_member(p, text), NULL) == p);
        const uint8_t *next = compact_next(p);
        CHECK(!next || pair_before(p, compact_score(next), compact_member(next, text)));
    }
}
