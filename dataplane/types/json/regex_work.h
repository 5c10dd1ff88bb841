/* The context in which one regular expression is compiled and matched. Errors are recorded as in
 * json_work.h. Owner: the thread of the operation. */
#pragma once
#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include "json_regex.h"

/* A tick is the work of one automaton state on one character. */
#define REGEX_TICKS_PER_STEP 64
#define REGEX_TICK_COST 4
#define REGEX_CHAR_MAX 0x10ffffu
#define REGEX_NO_CHAR UINT32_MAX /* before and after the text */

struct regex_work {
    struct json_work *work;
    int64_t *steps_left;
    size_t ticks; /* that do not yet make a step */
    /* These exist after regex_pcre_compile(). They allocate with json_alloc(). */
    pcre2_compile_context *compile_context;
    pcre2_match_context *match_context;
    pcre2_match_data *match_data;
};

/* These account for work, and may yield. They return false if the operation has failed. */
static inline bool regex_spend(struct regex_work *r, size_t steps, size_t cost)
{
    *r->steps_left -= (int64_t)steps;
    return *r->steps_left < 0 ? json_fail(r->work, JSON_TOO_COMPLEX) : json_spend(r->work, cost);
}

static inline bool regex_tick(struct regex_work *r, size_t ticks)
{
    r->ticks += ticks;
    if (r->ticks < REGEX_TICKS_PER_STEP)
        return !r->work->error;
    size_t steps = r->ticks / REGEX_TICKS_PER_STEP;
    r->ticks %= REGEX_TICKS_PER_STEP;
    return regex_spend(r, steps, steps * REGEX_TICKS_PER_STEP * REGEX_TICK_COST);
}

/* Returns zeroed memory, for json_free(). */
void *regex_zalloc(struct regex_work *r, size_t bytes);
/* Returns a decoded, NUL-terminated copy of a string of at most max bytes, for json_free(). */
char *regex_decode(struct regex_work *r, struct json string, size_t max);
/* Returns NULL without an error if the pattern is invalid. */
pcre2_code *regex_pcre_compile(struct regex_work *r, struct slice pattern, uint32_t options);
bool regex_pcre_match(struct regex_work *r, const pcre2_code *code, struct slice subject);
void regex_work_end(struct regex_work *r);

/* These two need valid UTF-8. */
static inline size_t regex_char_len(uint8_t first)
{
    return first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

static inline uint32_t regex_char_next(const char **at)
{
    uint32_t c = (uint8_t) * (*at)++;
    size_t len = regex_char_len((uint8_t)c);
    for (c &= 0xffu >> len; len > 1; len--)
        c = c << 6 | ((uint8_t) * (*at)++ & 0x3fu);
    return c;
}
