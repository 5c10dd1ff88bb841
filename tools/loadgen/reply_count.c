#include "reply_count.h"
#include "check.h"
#include "hot.h"

#define LENGTH_DIGITS_MAX 12

/* Returns the first LF, or NULL. Most lines are shorter than a word. */
static inline const uint8_t *line_end(const uint8_t *at, const uint8_t *end)
{
    if (likely_true(end - at >= 8)) {
        uint64_t word = bytes_load64(at) ^ 0x0a0a0a0a0a0a0a0a;
        uint64_t zeros = (word - 0x0101010101010101) & ~word & 0x8080808080808080;
        if (likely_true(zeros != 0))
            return at + __builtin_ctzll(zeros) / 8;
    }
    return memchr(at, '\n', (size_t)(end - at));
}

static void line_keep(struct reply_count *c, const uint8_t *at, const uint8_t *end)
{
    for (; at < end && c->line_len < sizeof(c->line) - 1; at++)
        c->line[c->line_len++] = (char)(*at < ' ' ? 0 : *at);
    c->line[c->line_len] = '\0';
}

/* The text ends with a character that is not a digit. */
static inline uint64_t length_parse(const uint8_t *text)
{
    uint64_t length = 0;
    for (unsigned i = 0; i < LENGTH_DIGITS_MAX && (unsigned)(text[i] - '0') < 10; i++)
        length = length * 10 + (unsigned)(text[i] - '0');
    return length;
}

/* Counts an element that has ended. Every reply that ends inside an array is a hit. */
static inline void element_end(struct reply_count *c, struct reply_tally *t, bool hit, bool miss)
{
    if (likely_true(c->open == 0)) {
        t->replies++;
        t->hits += hit;
        t->misses += miss;
    } else if (--c->open == 0) {
        t->replies++;
        t->hits++;
    }
}

/* Handles any line but the head of a bulk string. */
static inline enum reply_stop line_count(struct reply_count *c, const uint8_t *line,
                                         struct reply_tally *t)
{
    bool nested = c->open > 0;
    if (line[0] == '+' || line[0] == ':' || line[0] == '-') {
        element_end(c, t, false, false);
        return line[0] != '-' ? REPLY_INPUT_USED : nested ? REPLY_NESTED_ERROR : REPLY_ERROR;
    }
    if (line[0] != '$' && line[0] != '*')
        return REPLY_NOT_RESP;
    uint64_t count = length_parse(line + 1);
    if (count == 0)
        element_end(c, t, false, true);
    else
        c->open += count - nested; /* it replaces one element of the array around it */
    return REPLY_INPUT_USED;
}

enum reply_stop reply_count_feed(struct reply_count *c, struct slice *input,
                                 struct reply_tally *tally)
{
    const uint8_t *at = input->data, *end = at + input->len;
    enum reply_stop stop = REPLY_INPUT_USED;
    struct reply_tally t = {0};
    uint64_t skip = c->skip;
    while (skip <= (size_t)(end - at)) {
        if (skip > 0)
            element_end(c, &t, true, false);
        at += skip;
        skip = 0;
        if (at == end)
            break;
        const uint8_t *line = at, *lf = line_end(at, end);
        if (likely_false(lf == NULL)) {
            line_keep(c, at, end);
            stop = memchr("+-:$*", c->line[0], 5) != NULL ? REPLY_INPUT_USED : REPLY_NOT_RESP;
            at = end;
            break;
        }
        if (likely_false(c->line_len > 0 || *at == '-')) {
            line_keep(c, at, lf);
            line = (const uint8_t *)c->line;
            c->line_len = 0;
        }
        at = lf + 1;
        if (line[0] == '$' && line[1] != '-')
            skip = length_parse(line + 1) + 2;
        else if ((stop = line_count(c, line, &t)) != REPLY_INPUT_USED)
            break;
    }
    if (skip > 0) {
        skip -= (size_t)(end - at);
        at = end;
    }
    c->skip = skip;
    *tally = t;
    *input = slice_from(at, (size_t)(end - at));
    return stop;
}
