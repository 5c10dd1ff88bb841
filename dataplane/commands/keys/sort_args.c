#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include "charconv.h"
#include "families.h"
#include "keyhash.h"
#include "numbers.h"
#include "permit.h"
#include "scan.h"
#include "sort.h"
#include "string_value.h"

/* Redis searches patterns as C strings. */
static size_t text_len(struct slice s)
{
    return strnlen((const char *)s.data, s.len);
}

static struct sort_pattern pattern_parse(struct slice text)
{
    struct sort_pattern p = {.kind = PATTERN_NOTHING};
    size_t len = text_len(text);
    const uint8_t *star = memchr(text.data, '*', len);
    if (len == 1 && text.len == 1 && text.data[0] == '#')
        p.kind = PATTERN_SELF;
    if (!star)
        return p;
    const uint8_t *behind = star + 1, *end = text.data + len;
    const uint8_t *arrow = memmem(behind, (size_t)(end - behind), "->", 2);
    const uint8_t *suffix_end = text.data + text.len;
    p.kind = PATTERN_STRING;
    if (arrow && arrow + 2 < end) {
        p.kind = PATTERN_HASH;
        p.field = slice_from(arrow + 2, (size_t)(suffix_end - arrow - 2));
        suffix_end = arrow;
    }
    p.prefix = slice_from(text.data, (size_t)(star - text.data));
    p.suffix = slice_from(behind, (size_t)(suffix_end - behind));
    return p;
}

size_t sort_pattern_name(const struct sort_pattern *p, struct slice element, uint8_t *to,
                         size_t room)
{
    size_t len = p->prefix.len + element.len + p->suffix.len;
    const struct slice parts[] = {p->prefix, element, p->suffix};
    for (unsigned i = 0; i < sizeof(parts) / sizeof(parts[0]) && len <= room; i++) {
        if (parts[i].len > 0)
            memcpy(to, parts[i].data, parts[i].len);
        to += parts[i].len;
    }
    return len;
}

static bool has_star(struct slice text)
{
    return memchr(text.data, '*', text_len(text)) != NULL;
}

/* Words that the option at argv[at] takes behind it; -1: it is none, or they are missing. */
static int option_words(const struct slice *argv, uint32_t argc, uint32_t at)
{
    static const struct {
        const char *name;
        int words;
    } options[] = {{"asc", 0}, {"desc", 0}, {"alpha", 0}, {"limit", 2},
                   {"by", 1},  {"get", 1},  {"store", 1}};
    for (unsigned i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (slice_equal_word(argv[at], options[i].name))
            return (uint32_t)options[i].words < argc - at ? options[i].words : -1;
    }
    return -1;
}

/* A pattern names keys that are not among the arguments. Returns true after an error reply. */
static bool refuse_pattern(struct call *c, const char *option, struct slice pattern)
{
    /* It reads no key, and a standalone source has accepted it. */
    if (call_is_applied(c) && !has_star(pattern))
        return false;
    /* As in Redis, it is read as a glob, although only '*' is special to SORT. */
    if (c->worker->node->cluster && scan_pattern_slot(pattern) != key_slot(c->argv[1]))
        reply_errorf(c->reply,
                     "ERR %s option of SORT denied in Cluster mode when keys formed by the pattern "
                     "may be in different slots.",
                     option);
    else if (!call_may_read_all(c))
        reply_errorf(c->reply, "ERR %s option of SORT denied due to insufficient ACL permissions.",
                     option);
    else
        return false;
    return true;
}

/* False: an error was replied. */
static bool option_take(struct call *c, struct sort *s, uint32_t at)
{
    struct slice word = c->argv[at], value = at + 1 < c->argc ? c->argv[at + 1] : word;
    if (slice_equal_word(word, "limit"))
        return string_parse_i64(c, value, &s->first) &&
               string_parse_i64(c, c->argv[at + 2], &s->count);
    if (slice_equal_word(word, "asc")) {
        s->descending = false;
    } else if (slice_equal_word(word, "desc")) {
        s->descending = true;
    } else if (slice_equal_word(word, "alpha")) {
        s->alpha = true;
    } else if (slice_equal_word(word, "store")) {
        s->store = true;
    } else if (slice_equal_word(word, "get")) {
        if (!slice_equal_word(value, "#") && refuse_pattern(c, "GET", value))
            return false;
        s->get[s->get_count++] = pattern_parse(value);
    } else if (!has_star(value)) {
        s->keep_order = true;
        s->by_pattern = true;
        s->by = pattern_parse(value);
    } else {
        if (refuse_pattern(c, "BY", value))
            return false;
        s->by_pattern = true;
        s->by = pattern_parse(value);
    }
    return true;
}

bool sort_parse(struct call *c, bool read_only, struct sort *s)
{
    *s = (struct sort){.count = -1};
    s->get = calloc(c->argc / 2 + 1, sizeof(*s->get));
    if (!s->get) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    for (uint32_t at = 2; at < c->argc; at++) {
        int words = option_words(c->argv, c->argc, at);
        if (words < 0 || (read_only && slice_equal_word(c->argv[at], "store"))) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (!option_take(c, s, at))
            return false;
        at += (uint32_t)words;
    }
    return true;
}

bool sort_reads_any_key(const struct slice *argv, uint32_t argc)
{
    for (uint32_t at = 2; at < argc; at++) {
        int words = option_words(argv, argc, at);
        if (words == 1 && !slice_equal_word(argv[at], "store") && has_star(argv[at + 1]))
            return true;
        at += words > 0 ? (uint32_t)words : 0;
    }
    return false;
}

/* The key to sort, and that of STORE. */
int command_keys_sort(const struct slice *argv, uint32_t argc, uint32_t *out, uint32_t max)
{
    uint32_t store = 0;
    for (uint32_t at = 2; at < argc; at++) {
        int words = option_words(argv, argc, at);
        if (words == 1 && slice_equal_word(argv[at], "store"))
            store = at + 1;
        at += words > 0 ? (uint32_t)words : 0;
    }
    if (max > 0)
        out[0] = 1;
    if (max > 1 && store > 0)
        out[1] = store;
    return store > 0 ? 2 : 1;
}

/* Longer ones cannot be numbers that anybody means. */
#define SCORE_TEXT_MAX 4096

bool sort_score(struct slice text, double *score)
{
    char copy[SCORE_TEXT_MAX + 1], *end;
    int64_t whole;
    if (parse_i64(text, &whole)) {
        *score = (double)whole;
        return true;
    }
    if (charconv_parse(text, score))
        return true;
    if (text.len > SCORE_TEXT_MAX)
        return false;
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    errno = 0;
    *score = strtod(copy, &end);
    return *end == '\0' && errno != ERANGE && !isnan(*score);
}
