#include "regex_work.h"

#define HEAP_KB_MAX 8192 /* for backtracking */
#define CLEAR_BYTES 16384

void *regex_zalloc(struct regex_work *r, size_t bytes)
{
    uint8_t *p = json_alloc(r->work, bytes);
    for (size_t at = 0; p && at < bytes; at += CLEAR_BYTES) {
        size_t len = bytes - at < CLEAR_BYTES ? bytes - at : CLEAR_BYTES;
        if (!regex_tick(r, len / 16)) {
            json_free(r->work, p);
            return NULL;
        }
        memset(p + at, 0, len);
    }
    return p;
}

char *regex_decode(struct regex_work *r, struct json string, size_t max)
{
    size_t len = json_length(string);
    if (len > max && !r->work->unlimited) {
        json_failf(r->work, "ERR operand of =~ is longer than %zu bytes", max);
        return NULL;
    }
    char *bytes = json_alloc(r->work, len + 1), *to = bytes;
    if (!bytes)
        return NULL;
    struct json_iter it = json_content(string);
    for (struct slice part; (part = json_next_decoded(&it)).len > 0;) {
        if (!regex_spend(r, 1 + part.len / 16, 30 + 2 * part.len)) {
            json_free(r->work, bytes);
            return NULL;
        }
        to = mempcpy(to, part.data, part.len);
    }
    *to = '\0';
    return bytes;
}

static void *library_alloc(size_t bytes, void *work)
{
    return json_alloc(work, bytes);
}

static void library_free(void *p, void *work)
{
    json_free(work, p);
}

static void contexts_create(struct regex_work *r)
{
    pcre2_general_context *memory =
        pcre2_general_context_create(library_alloc, library_free, r->work);
    if (!memory)
        return;
    r->compile_context = pcre2_compile_context_create(memory);
    r->match_context = pcre2_match_context_create(memory);
    r->match_data = pcre2_match_data_create(1, memory);
    pcre2_general_context_free(memory);
    if (r->match_context)
        pcre2_set_heap_limit(r->match_context, HEAP_KB_MAX);
}

pcre2_code *regex_pcre_compile(struct regex_work *r, struct slice pattern, uint32_t options)
{
    if (regex_spend(r, 4 * pattern.len, 1000 + 120 * pattern.len) && !r->compile_context)
        contexts_create(r);
    if (r->work->error)
        return NULL;
    int error;
    size_t offset;
    pcre2_code *code = pcre2_compile(pattern.data, pattern.len, options | PCRE2_UTF | PCRE2_UCP,
                                     &error, &offset, r->compile_context);
    if (!code && error == PCRE2_ERROR_PATTERN_TOO_LARGE)
        json_fail(r->work, JSON_TOO_COMPLEX);
    return code;
}

bool regex_pcre_match(struct regex_work *r, const pcre2_code *code, struct slice subject)
{
    if (!json_spend(r->work, 200))
        return false;
    int result = pcre2_match(code, subject.data, subject.len, 0, PCRE2_NO_UTF_CHECK, r->match_data,
                             r->match_context);
    if (result < 0 && result != PCRE2_ERROR_NOMATCH)
        json_fail(r->work, JSON_TOO_COMPLEX); /* a failed allocation has set its own error */
    return result >= 0;
}

void regex_work_end(struct regex_work *r)
{
    pcre2_match_data_free(r->match_data);
    pcre2_match_context_free(r->match_context);
    pcre2_compile_context_free(r->compile_context);
}
