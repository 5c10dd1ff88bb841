/* Work is measured in tests: one character against one entry of a class, or one case lookup. */
#include "regex_backtrack.h"
#include <stdlib.h>

#define PATTERN_BYTES_MAX 1024
#define SUBJECT_BYTES_MAX (1 << 20)
#define TESTS_PER_STEP 64
#define TESTS_PER_BYTE_MIN 4 /* for counting steps */
#define UNINTERRUPTED_TESTS_MAX 5000000
#define TESTS_PER_FOLDED_CHAR 2
#define TESTS_PER_INDICATOR 4
#define FOLDED_ENTRIES_MAX 128 /* that the other cases of one range add to a class */
#define CALLOUT_COST 30
#define TEST_COST 8
#define COMPILE_STEPS 100

/* An atom of the pattern with its quantifier. */
struct item {
    uint32_t weight;   /* tests for each character; 0: the item has not run yet */
    uint32_t min, max; /* repetitions */
    bool is_cluster;   /* \X */
    bool closes_group;
};

struct regex_backtrack {
    struct regex_work *work;
    char *pattern;
    size_t pattern_len;
    pcre2_code *code;
    bool may_fold, may_check_scripts;
    uint32_t lookbehind_max;

    /* \X counts the preceding regional indicators again for each one of a run. */
    size_t indicator_run_max, indicator_visits;
    size_t position;     /* at the last callout */
    struct item last;    /* the item that followed it */
    struct item items[]; /* by offset in the pattern */
};

static size_t lesser(size_t a, size_t b)
{
    return a < b ? a : b;
}

static bool uninterrupted_check(struct regex_work *r, size_t tests)
{
    return tests <= UNINTERRUPTED_TESTS_MAX || r->work->unlimited ||
           json_fail(r->work, JSON_TOO_COMPLEX);
}

/* ---- estimates ---- */

/* These do not parse the pattern, so they overestimate where text only resembles a construct. */

static bool may_fold(const char *at, const char *end)
{
    for (; at < end; at++)
        if (at[0] == '(' && at[1] == '?' && at[2 + strspn(at + 2, "^amnrsxDJPSTUW")] == 'i')
            return true;
    return false;
}

/* Returns the code point of the literal or numeric escape at `at`. */
static size_t code_point_at(const char *at)
{
    if (at[0] != '\\' || !at[1] || !strchr("xoN", at[1]) || at[2] != '{')
        return regex_char_next(&at);
    const char *digits = at + 3 + strspn(at + 3, " \tU+");
    return lesser(strtoul(digits, NULL, at[1] == 'o' ? 8 : 16), REGEX_CHAR_MAX);
}

/* Adds up the widths of the ranges that end above U+00FF, each up to width_max. Unless it is a
 * literal just before the hyphen, the start of a range counts as 0. */
static size_t range_widths(const char *at, const char *end, size_t width_max)
{
    size_t total = 0, low = 0;
    for (size_t c; at<end; low = c> 0xff ? c : 0) {
        c = regex_char_next(&at);
        if (c != '-')
            continue;
        const char *next = at; /* PCRE2 may skip blanks and quoting marks */
        while (*next && strchr(" \t\\QE", *next) && code_point_at(next) <= 0xff)
            next++;
        size_t high = code_point_at(next);
        if (high > 0xff && high > low)
            total += lesser(high - low, width_max);
    }
    return total;
}

/* ASCII literals share a bitmap, and the other entries of a class are tested in turn. */
static size_t class_weight(const struct regex_backtrack *b, const char *at, const char *end)
{
    size_t entries = 0, folded = b->may_fold ? range_widths(at, end, FOLDED_ENTRIES_MAX) : 0;
    for (; at < end; at++) {
        if (at[0] == '\\' && at[1] && strchr("hHvV", at[1]))
            entries += 8;
        else if (at[0] == '\\')
            entries += at[1] && strchr("dDsSwWpPxoN4567", at[1]);
        else
            entries += (uint8_t)at[0] >= 0xc0 || (at[0] == '[' && at[1] == ':');
        /* The other cases of k and s include one beyond ASCII, and so may those of a range. */
        folded += b->may_fold && at[0] && strchr("kKsS-", at[0]);
    }
    return 1 + folded + (b->may_fold ? 2 * entries : entries);
}

static struct item item_measure(const struct regex_backtrack *b, const char *at, const char *end)
{
    struct item item = {.weight = at[0] == '[' ? (uint32_t)class_weight(b, at, end) : 1,
                        .max = 1,
                        .is_cluster = at[0] == '\\' && at[1] == 'X',
                        .closes_group = at[0] == ')'};
    for (; at < end; at++) {
        if (*at == '*' || *at == '+')
            item.max = UINT32_MAX;
        if (*at != '{')
            continue;
        char *rest;
        uint32_t min = (uint32_t)lesser(strtoul(at + 1, &rest, 10), UINT16_MAX), max = min;
        rest += strspn(rest, " \t");
        if (*rest == ',' && (max = (uint32_t)strtoul(rest + 1, NULL, 10)) == 0)
            max = UINT32_MAX;
        item.min = min > item.min ? min : item.min;
        item.max = max > item.max ? max : item.max;
    }
    return item;
}

static void indicators_measure(struct regex_backtrack *b, const char *at, const char *end)
{
    b->indicator_run_max = b->indicator_visits = 0;
    for (size_t run = 0; at < end && json_spend(b->work->work, 2);) {
        uint32_t c = regex_char_next(&at);
        run = c >= 0x1f1e6 && c <= 0x1f1ff ? run + 1 : 0;
        b->indicator_visits += run;
        b->indicator_run_max = run > b->indicator_run_max ? run : b->indicator_run_max;
    }
}

/* ---- matching ---- */

/* Returns the most tests with which an item can pass over that many bytes. */
static size_t item_tests(const struct regex_backtrack *b, const struct item *item, size_t bytes)
{
    if (item->is_cluster)
        return bytes + TESTS_PER_INDICATOR *
                           lesser(b->indicator_visits,
                                  2 * lesser(bytes / 4, item->max) * b->indicator_run_max);
    return lesser(bytes, item->max) * item->weight;
}

/* Accounts for the work since the last callout. */
static bool progress_spend(const struct regex_backtrack *b, const pcre2_callout_block *block)
{
    size_t at = block->current_position, left = block->subject_length - b->position;
    size_t bytes = at > b->position ? at - b->position : 0, tests = 0;
    /* A counted repeat that fails scans without advancing, and so does a lookbehind. */
    if (block->callout_flags & (PCRE2_CALLOUT_BACKTRACK | PCRE2_CALLOUT_STARTMATCH))
        bytes += b->last.is_cluster && b->last.min > 1 ? left : lesser(b->last.min, left);
    if (at <= b->position || block->callout_flags)
        tests += lesser(b->lookbehind_max, b->position);
    if (b->may_check_scripts && b->last.closes_group)
        bytes += b->position - lesser(block->start_match, b->position);
    tests += item_tests(b, &b->last, bytes + 1);
    tests = tests > TESTS_PER_BYTE_MIN * bytes ? tests : TESTS_PER_BYTE_MIN * bytes;
    return regex_spend(b->work, 1 + tests / TESTS_PER_STEP, CALLOUT_COST + tests * TEST_COST);
}

static int callout(pcre2_callout_block *block, void *arg)
{
    struct regex_backtrack *b = arg;
    struct item *item = &b->items[block->pattern_position];
    const char *text = b->pattern + block->pattern_position;
    if (!progress_spend(b, block))
        return PCRE2_ERROR_CALLOUT;
    if (item->weight == 0) {
        size_t len = lesser(block->next_item_length, b->pattern_len - block->pattern_position);
        *item = item_measure(b, text, text + len);
    }
    b->position = block->current_position;
    b->last = *item;
    size_t worst = item_tests(b, item, block->subject_length - b->position);
    return uninterrupted_check(b->work, worst) ? 0 : PCRE2_ERROR_CALLOUT;
}

bool regex_backtrack_match(struct regex_backtrack *b, struct json subject)
{
    struct regex_work *r = b->work;
    size_t len = json_length(subject);
    char *text = regex_decode(r, subject, SUBJECT_BYTES_MAX);
    if (!text)
        return false;
    if (memmem(b->pattern, b->pattern_len, "\\X", 2))
        indicators_measure(b, text, text + len);
    b->position = 0;
    b->last = (struct item){0};
    pcre2_set_callout(r->match_context, callout, b);
    bool matches = regex_pcre_match(r, b->code, slice_from(text, len));
    if (!matches) { /* no callout has followed the last item */
        pcre2_callout_block end = {.subject_length = len, .callout_flags = PCRE2_CALLOUT_BACKTRACK};
        progress_spend(b, &end);
    }
    json_free(r->work, text);
    return matches;
}

static bool compile(struct regex_backtrack *b)
{
    const uint32_t options = PCRE2_DOLLAR_ENDONLY | PCRE2_AUTO_CALLOUT | PCRE2_NEVER_BACKSLASH_C;
    const char *text = b->pattern;
    size_t len = b->pattern_len;
    b->may_fold = may_fold(text, text + len);
    b->may_check_scripts = memmem(text, len, "sr:", 3) || memmem(text, len, "script_run:", 11);
    size_t tests =
        b->may_fold ? TESTS_PER_FOLDED_CHAR * range_widths(text, text + len, SIZE_MAX) : 0;
    if (!uninterrupted_check(b->work, tests) ||
        !regex_spend(b->work, COMPILE_STEPS + tests / TESTS_PER_STEP, tests * TEST_COST))
        return false;
    b->code = regex_pcre_compile(b->work, slice_from(text, len), options);
    if (!b->code)
        return false;
    uint32_t references;
    pcre2_pattern_info(b->code, PCRE2_INFO_MAXLOOKBEHIND, &b->lookbehind_max);
    pcre2_pattern_info(b->code, PCRE2_INFO_BACKREFMAX, &references);
    /* RedisJSON has no back references either, and the callout cannot measure their work. */
    return references == 0;
}

struct regex_backtrack *regex_backtrack_new(struct regex_work *r, struct json pattern)
{
    size_t len = json_length(pattern);
    struct regex_backtrack *b = regex_zalloc(r, sizeof(*b) + (len + 1) * sizeof(struct item));
    if (!b)
        return NULL;
    b->work = r;
    b->pattern = regex_decode(r, pattern, PATTERN_BYTES_MAX);
    b->pattern_len = len;
    if (b->pattern && compile(b))
        return b;
    regex_backtrack_free(r, b);
    return NULL;
}

void regex_backtrack_free(struct regex_work *r, struct regex_backtrack *b)
{
    if (!b)
        return;
    pcre2_code_free(b->code);
    json_free(r->work, b->pattern);
    json_free(r->work, b);
}
