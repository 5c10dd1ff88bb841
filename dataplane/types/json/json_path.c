#include "json_path.h"
#include "json_number.h"

/* These bound the recursion of the compiler and the evaluator. */
#define GROUPS_MAX 64
#define FILTERS_MAX 8

struct compiler {
    struct json_work *work;
    struct json_path *path;
    struct slice text;
    size_t at;
    size_t implied; /* bytes of "$." that a legacy path omits; error positions count them */
    unsigned groups, filters;
};

static bool steps_read(struct compiler *c, struct json_step **link, bool after_dot);

static bool expected(struct compiler *c, const char *what)
{
    c->path->is_invalid |= !c->work->error;
    return json_failf(c->work, "Error occurred at position %zu, expected one of the following: %s",
                      c->at + c->implied, what);
}

static inline void *part_new(struct compiler *c, size_t size)
{
    void *part = json_spend(c->work, 40) ? json_scratch(c->work, size) : NULL;
    return part ? memset(part, 0, size) : NULL;
}

static inline uint8_t byte_at(const struct compiler *c, size_t at)
{
    return at < c->text.len ? c->text.data[at] : 0;
}

/* Skips spaces and returns the next byte, or 0 at the end. */
static inline uint8_t peek(struct compiler *c)
{
    while (byte_at(c, c->at) == ' ')
        c->at++;
    return byte_at(c, c->at);
}

static inline bool take(struct compiler *c, const char *word)
{
    size_t len = strlen(word);
    if (peek(c) != (uint8_t)word[0] || c->text.len - c->at < len ||
        memcmp(c->text.data + c->at, word, len) != 0)
        return false;
    c->at += len;
    return true;
}

static bool is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static inline bool is_name_byte(uint8_t byte)
{
    static const bool allowed[256] = {
        ['a' ... 'z'] = 1, ['A' ... 'Z'] = 1, ['0' ... '9'] = 1, ['-'] = 1, ['_'] = 1,
        ['`'] = 1,         ['~'] = 1,         ['+'] = 1,         ['#'] = 1, ['%'] = 1,
        ['$'] = 1,         ['^'] = 1,         ['/'] = 1,         [':'] = 1};
    return allowed[byte];
}

static bool at_quote(struct compiler *c)
{
    return peek(c) == '"' || peek(c) == '\'';
}

/* Reads an integer if there is one. One beyond 64 bits saturates. */
static bool integer_take(struct compiler *c, int64_t *value)
{
    bool negative = peek(c) == '-';
    size_t start = c->at, end = start + negative;
    if (!is_digit(byte_at(c, end)))
        return false;
    bool is_zero = byte_at(c, end++) == '0';
    while (!is_zero && is_digit(byte_at(c, end)))
        end++;
    if (!parse_i64(slice_from(c->text.data + start, end - start), value))
        *value = is_zero ? 0 : negative ? INT64_MIN : INT64_MAX;
    c->at = end;
    return true;
}

/* Reads a quoted string as canonical JSON. A backslash escapes only itself and the quote. */
static bool string_read(struct compiler *c, struct json *string)
{
    if (!at_quote(c))
        return expected(c, "<string>");
    uint8_t quote = c->text.data[c->at++];
    size_t end = c->at;
    while (end < c->text.len && c->text.data[end] != quote)
        end += c->text.data[end] == '\\' ? 2 : 1;
    if (end >= c->text.len)
        return expected(c, "a closing quote");
    uint8_t *start = json_scratch(c->work, JSON_ESCAPE_MAX * (end - c->at) + 2), *to = start;
    if (!start)
        return false;
    *to++ = '"';
    for (size_t len; c->at < end && json_spend(c->work, 5); c->at += len) {
        bool escaped = byte_at(c, c->at) == '\\';
        c->at += escaped;
        struct slice rest = json_text_from(c->text, c->at);
        if (escaped && rest.data[0] != quote && rest.data[0] != '\\')
            return expected(c, "an escaped quote or backslash");
        len = rest.data[0] < 0x80 ? 1 : json_utf8_len(rest);
        if (len == 0)
            return expected(c, "valid UTF-8");
        to += json_escape(to, slice_from(rest.data, len));
    }
    *to++ = '"';
    c->at++;
    *string = json_flat(slice_from(start, (size_t)(to - start)));
    return !c->work->error;
}

/* ---- filters ---- */

static bool term_read(struct compiler *c, struct json_term *term)
{
    term->from_root = take(c, "$");
    if (term->from_root || take(c, "@"))
        return steps_read(c, &term->steps, false);
    if (at_quote(c))
        return string_read(c, &term->literal);
    size_t start = c->at;
    int64_t unused;
    if (integer_take(c, &unused)) {
        if (byte_at(c, c->at) == '.' && is_digit(byte_at(c, c->at + 1)))
            for (c->at++; is_digit(byte_at(c, c->at));)
                c->at++;
    } else if (!take(c, "true") && !take(c, "false") && !take(c, "null")) {
        return expected(c, "'@', '$', <number>, <string>, true, false, null");
    }
    term->literal = json_flat(slice_from(c->text.data + start, c->at - start));
    return term->literal.len <= JSON_NUMBER_MAX || expected(c, "a shorter number");
}

static bool test_read(struct compiler *c, struct json_condition *condition)
{
    static const char *const operators[TEST_EXISTS] = {">=", ">", "<=", "<", "==", "!=", "=~"};
    if (!term_read(c, &condition->left))
        return false;
    while (condition->test < TEST_EXISTS && !take(c, operators[condition->test]))
        condition->test++;
    return condition->test == TEST_EXISTS || term_read(c, &condition->right);
}

static bool chain_read(struct compiler *c, struct json_condition **link)
{
    if (c->groups > GROUPS_MAX || c->filters > FILTERS_MAX)
        return json_failf(c->work, "ERR path nests more than %d filters or %d parentheses",
                          FILTERS_MAX, GROUPS_MAX);
    bool after_or = false;
    do {
        struct json_condition *condition = *link = part_new(c, sizeof(*condition));
        if (!condition)
            return false;
        condition->after_or = after_or;
        link = &condition->next;
        if (take(c, "(")) {
            c->groups++;
            if (!chain_read(c, &condition->group) || !take(c, ")"))
                return expected(c, "')', '&&', '||'");
            c->groups--;
        } else if (!test_read(c, condition)) {
            return false;
        }
        after_or = take(c, "||");
    } while (after_or || take(c, "&&"));
    return true;
}

/* ---- steps ---- */

static bool keys_read(struct compiler *c, struct json_key_list *key)
{
    for (bool names = at_quote(c); key; key = key->next) {
        if (names ? !string_read(c, &key->name) : !integer_take(c, &key->index))
            return expected(c, "<number>, <string>, '*', start:end:step, ?filter");
        c->path->is_portable &= key->index >= 0;
        if (!take(c, ","))
            return true;
        key->next = part_new(c, sizeof(*key));
    }
    return false;
}

static bool bracket_read(struct compiler *c, struct json_step *step)
{
    if (take(c, "*")) {
        step->kind = STEP_ALL;
        return true;
    }
    if (take(c, "?")) {
        step->kind = STEP_FILTER;
        c->path->is_portable = false;
        c->filters++;
        bool done = chain_read(c, &step->filter);
        c->filters--;
        return done;
    }
    size_t before = c->at;
    int64_t start = 0;
    integer_take(c, &start);
    if (!take(c, ":")) {
        c->at = before;
        return keys_read(c, &step->keys);
    }
    *step = (struct json_step){.kind = STEP_SLICE, .start = start, .end = INT64_MAX, .stride = 1};
    integer_take(c, &step->end);
    if (take(c, ":"))
        integer_take(c, &step->stride);
    return step->stride > 0 || expected(c, "a positive step");
}

static bool selector_read(struct compiler *c, struct json_step *step)
{
    if (take(c, "["))
        return bracket_read(c, step) && (take(c, "]") || expected(c, "']'"));
    if (take(c, "*")) {
        step->kind = STEP_ALL;
        return true;
    }
    size_t len = 0;
    while (is_name_byte(byte_at(c, c->at + len)))
        len++;
    uint8_t *name = len > 0 ? json_scratch(c->work, len + 2) : NULL;
    if (!name)
        return expected(c, "<string>, '*'");
    name[0] = name[len + 1] = '"';
    memcpy(name + 1, c->text.data + c->at, len);
    step->keys.name = json_flat(slice_from(name, len + 2));
    c->at += len;
    return true;
}

static bool steps_read(struct compiler *c, struct json_step **link, bool after_dot)
{
    /* The first name or wildcard needs no dot. */
    bool selects = after_dot || is_name_byte(peek(c)) || peek(c) == '*';
    while (selects || peek(c) == '.' || peek(c) == '[') {
        struct json_step *step = *link = part_new(c, sizeof(*step));
        if (!step)
            return false;
        link = &step->next;
        if (!selects && take(c, ".."))
            step->kind = STEP_DESCEND;
        else if (!selects)
            take(c, ".");
        selects = step->kind == STEP_DESCEND;
        if (!selects && !selector_read(c, step))
            return false;
        c->path->is_definite &= step->kind == STEP_KEYS && !step->keys.next;
        c->path->may_repeat |=
            selects ? c->path->descends : step->kind == STEP_KEYS && step->keys.next;
        c->path->descends |= selects;
    }
    return true;
}

bool json_path_compile(struct json_work *w, struct slice text, struct json_path *path)
{
    *path = (struct json_path){
        .is_legacy = json_path_is_legacy(text), .is_definite = true, .is_portable = true};
    if (json_path_is_root(text))
        return true;
    if (text.len > JSON_PATH_MAX && !w->unlimited)
        return json_failf(w, "ERR path is longer than %d bytes", JSON_PATH_MAX);
    struct compiler c = {.work = w, .path = path, .text = text, .at = !path->is_legacy};
    if (path->is_legacy)
        c.implied = byte_at(&c, 0) == '.' ? 1 : 2;
    return steps_read(&c, &path->steps, c.implied == 2) &&
           (c.at == text.len || expected(&c, "'.', '..', '[', the end of the path"));
}
