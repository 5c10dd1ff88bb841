#include "json_regex.h"
#include <stdlib.h>
#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define HEAP_KB_MAX 8192 /* for backtracking */
#define BYTES_PER_STEP 16
#define STEP_COST 30
#define COMPILE_STEPS 100

const char JSON_TOO_COMPLEX[] = "ERR path takes too many steps to evaluate";

struct json_regex {
    struct json pattern;
    pcre2_code *code; /* NULL if the pattern is invalid */
    size_t repeat_max;
};

struct progress {
    struct json_work *work;
    int64_t *steps_left;
    size_t position, repeat_max;
};

static bool steps_spend(struct progress *p, size_t steps)
{
    *p->steps_left -= (int64_t)steps;
    return *p->steps_left < 0 ? json_fail(p->work, JSON_TOO_COMPLEX)
                              : json_spend(p->work, steps * STEP_COST);
}

static int callout(pcre2_callout_block *block, void *arg)
{
    struct progress *p = arg;
    size_t at = block->current_position, scanned = at > p->position ? at - p->position : 0;
    size_t left = block->subject_length - at;
    p->position = at;
    /* A counted repeat that fails scans without advancing. */
    scanned += p->repeat_max < left ? p->repeat_max : left;
    return steps_spend(p, 1 + scanned / BYTES_PER_STEP) ? 0 : PCRE2_ERROR_CALLOUT;
}

/* Returns the decoded, NUL-terminated string, which the caller frees. */
static uint8_t *decode(struct progress *p, struct json string, size_t max, size_t *len)
{
    *len = json_length(string);
    if (*len > max && !p->work->unlimited) {
        json_failf(p->work, "ERR operand of =~ is longer than %zu bytes", max);
        return NULL;
    }
    uint8_t *bytes = malloc(*len + 1), *to = bytes;
    if (!bytes) {
        json_fail(p->work, JSON_NO_MEMORY);
        return NULL;
    }
    struct json_iter it = json_content(string);
    for (struct slice part; (part = json_next_decoded(&it)).len > 0;) {
        to = mempcpy(to, part.data, part.len);
        if (!steps_spend(p, 1 + part.len / BYTES_PER_STEP)) {
            free(bytes);
            return NULL;
        }
    }
    *to = '\0';
    return bytes;
}

static void regex_free(struct json_work *w, void *regex)
{
    pcre2_code_free(((struct json_regex *)regex)->code);
}

/* Returns the largest number that follows a brace. */
static size_t repeat_max_of(struct slice pattern)
{
    size_t max = 0;
    for (size_t i = 0; i < pattern.len; i++) {
        size_t count =
            pattern.data[i] == '{' ? strtoul((const char *)pattern.data + i + 1, NULL, 10) : 0;
        max = count > max ? count : max;
    }
    return max;
}

static void compile(struct progress *p, struct json_regex *r, struct json pattern)
{
    const uint32_t options =
        PCRE2_UTF | PCRE2_UCP | PCRE2_DOLLAR_ENDONLY | PCRE2_AUTO_CALLOUT | PCRE2_NEVER_BACKSLASH_C;
    pcre2_code_free(r->code);
    *r = (struct json_regex){.pattern = pattern};
    size_t len, offset;
    int error;
    uint8_t *text = decode(p, pattern, JSON_REGEX_PATTERN_MAX, &len);
    if (!text)
        return;
    r->code = pcre2_compile(text, len, options, &error, &offset, NULL);
    r->repeat_max = repeat_max_of(slice_from(text, len));
    free(text);
    if (!r->code && error == PCRE2_ERROR_HEAP_FAILED)
        json_fail(p->work, JSON_NO_MEMORY);
    if (!r->code && error == PCRE2_ERROR_PATTERN_TOO_LARGE)
        json_fail(p->work, JSON_TOO_COMPLEX);
    /* RedisJSON has no back references either, and the callout cannot measure their work. */
    uint32_t references = 0;
    if (r->code && pcre2_pattern_info(r->code, PCRE2_INFO_BACKREFMAX, &references) == 0 &&
        references > 0) {
        pcre2_code_free(r->code);
        r->code = NULL;
    }
    steps_spend(p, COMPILE_STEPS + 4 * len);
}

static bool search(struct progress *p, const pcre2_code *code, struct slice subject)
{
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    int result = PCRE2_ERROR_NOMEMORY;
    if (context && data) {
        pcre2_set_callout(context, callout, p);
        pcre2_set_heap_limit(context, HEAP_KB_MAX);
        result = pcre2_match(code, subject.data, subject.len, 0, PCRE2_NO_UTF_CHECK, data, context);
    }
    pcre2_match_data_free(data);
    pcre2_match_context_free(context);
    if (result < 0 && result != PCRE2_ERROR_NOMATCH)
        json_fail(p->work, result == PCRE2_ERROR_NOMEMORY ? JSON_NO_MEMORY : JSON_TOO_COMPLEX);
    return json_spend(p->work, 200) && result >= 0;
}

bool json_regex_match(struct json_work *w, struct json_regex **cache, struct json pattern,
                      struct json subject, int64_t *steps_left)
{
    struct progress p = {.work = w, .steps_left = steps_left};
    if (!*cache) {
        struct json_regex *r = json_scratch(w, sizeof(*r));
        if (!r || !json_at_end(w, regex_free, r))
            return false;
        *r = (struct json_regex){0};
        *cache = r;
    }
    if ((*cache)->pattern.text != pattern.text)
        compile(&p, *cache, pattern);
    p.repeat_max = (*cache)->repeat_max;
    size_t len = 0;
    uint8_t *text = (*cache)->code ? decode(&p, subject, JSON_REGEX_SUBJECT_MAX, &len) : NULL;
    bool matches = text && search(&p, (*cache)->code, slice_from(text, len));
    free(text);
    return matches;
}
