#include "pattern.h"
#include "script_pace.h"
#include <ctype.h>
#include <lauxlib.h>

enum { ESCAPE = '%', STEPS_PER_SLICE = 500 };
enum { CAPTURE_OPEN = -1, CAPTURE_POSITION = -2 }; /* instead of a length */

/* How to backtrack when the rest of the pattern does not match. */
enum choice_kind {
    TRY_FEWER, /* one repetition fewer ('*', '+') */
    TRY_MORE,  /* one repetition more ('-') */
    TRY_WITHOUT /* skip the optional item ('?') */,
    DROP_CAPTURE,
    REOPEN_CAPTURE,
};

struct choice {
    enum choice_kind kind;
    int capture;
    const char *at;   /* in the subject */
    const char *rest; /* of the pattern */
    union {
        ptrdiff_t repetitions;
        const char *item;
    };
};

static void spend(struct pattern_match *m, uint32_t steps)
{
    m->steps += steps;
    if (m->steps < STEPS_PER_SLICE)
        return;
    steps = m->steps;
    m->steps = 0;
    script_pace(m->L, steps);
}

/* ')' and ']' are not listed: without other special characters, find() searches for them as plain
 * text. */
static const bool special[256] = {
    ['^'] = true, ['$'] = true, ['*'] = true, ['+'] = true, ['?'] = true,
    ['.'] = true, ['('] = true, ['['] = true, ['%'] = true, ['-'] = true,
};

void pattern_open(struct pattern_match *m, lua_State *L, const char *subject, size_t length,
                  const char *pattern)
{
    bool plain = *pattern && *pattern != ')' && !special[(unsigned char)*pattern];
    if (pattern[0] && (pattern[1] == '*' || pattern[1] == '?' || pattern[1] == '-'))
        plain = false;
    m->first = plain ? (unsigned char)*pattern : -1;
    m->L = L;
    m->subject = subject;
    m->subject_end = subject + length;
    m->steps = 0;
    m->captures = 0;
    script_buffer_open(&m->choices, L);
}

bool pattern_is_plain(lua_State *L, const char *pattern)
{
    for (uint32_t i = 1; *pattern; pattern++, i++) {
        if (special[(unsigned char)*pattern])
            return false;
        if (i % STEPS_PER_SLICE == 0)
            script_pace(L, STEPS_PER_SLICE);
    }
    return true;
}

const char *pattern_next_start(struct pattern_match *m, const char *at)
{
    while (m->first >= 0 && at < m->subject_end) {
        size_t chunk = (size_t)(m->subject_end - at) < 4096 ? (size_t)(m->subject_end - at) : 4096;
        const char *found = memchr(at, m->first, chunk);
        if (found)
            return found;
        at += chunk;
        spend(m, (uint32_t)chunk / 64);
    }
    return at;
}

/* ---- a single character ---- */

static bool in_class(int c, int class)
{
    bool in;
    switch (tolower(class)) {
    case 'a':
        in = isalpha(c);
        break;
    case 'c':
        in = iscntrl(c);
        break;
    case 'd':
        in = isdigit(c);
        break;
    case 'l':
        in = islower(c);
        break;
    case 'p':
        in = ispunct(c);
        break;
    case 's':
        in = isspace(c);
        break;
    case 'u':
        in = isupper(c);
        break;
    case 'w':
        in = isalnum(c);
        break;
    case 'x':
        in = isxdigit(c);
        break;
    case 'z':
        in = c == 0;
        break;
    default:
        return class == c;
    }
    return isupper(class) ? !in : in;
}

/* Returns true if c is in the set. set points to its '[', and end to its ']'. */
static bool in_set(struct pattern_match *m, int c, const char *set, const char *end)
{
    bool found = true;
    if (*++set == '^') {
        found = false;
        set++;
    }
    for (; set < end; set++) {
        spend(m, 1);
        int low = (unsigned char)*set;
        if (low == ESCAPE) {
            set++;
            if (in_class(c, (unsigned char)*set))
                return found;
        } else if (set[1] == '-' && set + 2 < end) {
            set += 2;
            if (low <= c && c <= (unsigned char)*set)
                return found;
        } else if (low == c) {
            return found;
        }
    }
    return !found;
}

/* Returns the end of the %-class or [set] that starts at item. */
static const char *class_end(struct pattern_match *m, const char *item)
{
    if (*item++ == ESCAPE) {
        if (!*item)
            luaL_error(m->L, "malformed pattern (ends with '%%')");
        return item + 1;
    }
    if (*item == '^')
        item++;
    do { /* the first character is part of the set, even if it is ']' */
        if (!*item)
            luaL_error(m->L, "malformed pattern (missing ']')");
        if (*item++ == ESCAPE && *item)
            item++;
        spend(m, 1);
    } while (*item != ']');
    return item + 1;
}

static inline const char *item_end(struct pattern_match *m, const char *item)
{
    return *item == ESCAPE || *item == '[' ? class_end(m, item) : item + 1;
}

static inline bool item_matches(struct pattern_match *m, const char *at, const char *item,
                                const char *end)
{
    if (at >= m->subject_end)
        return false;
    int c = (unsigned char)*at;
    switch (*item) {
    case '.':
        return true;
    case ESCAPE:
        return in_class(c, (unsigned char)item[1]);
    case '[':
        return in_set(m, c, item, end - 1);
    default:
        return (unsigned char)*item == c;
    }
}

/* ---- backtracking ---- */

static void add_choice(struct pattern_match *m, struct choice choice)
{
    memcpy(script_buffer_end(&m->choices, sizeof choice), &choice, sizeof choice);
    m->choices.length += sizeof choice;
}

/* Backtracks to the latest untried alternative. Returns false if there is none. */
static bool next_choice(struct pattern_match *m, const char **at, const char **pattern)
{
    while (m->choices.length > 0) {
        struct choice *c =
            (struct choice *)(m->choices.bytes + m->choices.length - sizeof(struct choice));
        *at = c->at;
        *pattern = c->rest;
        switch (c->kind) {
        case TRY_FEWER:
            if (c->repetitions == 0)
                break;
            *at += --c->repetitions;
            return true;
        case TRY_MORE:
            if (!item_matches(m, c->at, c->item, c->rest - 1))
                break;
            *at = ++c->at;
            return true;
        case TRY_WITHOUT:
            m->choices.length -= sizeof *c;
            return true;
        case DROP_CAPTURE:
            m->captures--;
            break;
        case REOPEN_CAPTURE:
            m->capture[c->capture].length = CAPTURE_OPEN;
            break;
        }
        m->choices.length -= sizeof *c;
    }
    return false;
}

/* ---- pattern elements: each returns the new position in the subject, or NULL on a mismatch
 * ---- */

static const char *open_capture(struct pattern_match *m, const char *at, ptrdiff_t mark)
{
    if (m->captures >= LUA_MAXCAPTURES)
        luaL_error(m->L, "too many captures");
    m->capture[m->captures++] = (struct pattern_capture){at, mark};
    add_choice(m, (struct choice){.kind = DROP_CAPTURE});
    return at;
}

static const char *close_capture(struct pattern_match *m, const char *at)
{
    int i = m->captures - 1;
    while (i >= 0 && m->capture[i].length != CAPTURE_OPEN)
        i--;
    if (i < 0)
        luaL_error(m->L, "invalid pattern capture");
    m->capture[i].length = at - m->capture[i].start;
    add_choice(m, (struct choice){.kind = REOPEN_CAPTURE, .capture = i});
    return at;
}

static const char *match_captured(struct pattern_match *m, const char *at, char digit)
{
    int i = digit - '1';
    if (i < 0 || i >= m->captures || m->capture[i].length == CAPTURE_OPEN)
        luaL_error(m->L, "invalid capture index");
    /* A position capture's negative length converts to more than any subject, so it never
     * matches. */
    size_t length = (size_t)m->capture[i].length;
    if ((size_t)(m->subject_end - at) < length)
        return NULL;
    const char *expected = m->capture[i].start;
    for (size_t chunk; length > 0; length -= chunk, at += chunk, expected += chunk) {
        chunk = length < 4096 ? length : 4096;
        if (memcmp(expected, at, chunk) != 0)
            return NULL;
        spend(m, (uint32_t)chunk / 64);
    }
    return at;
}

static const char *match_balanced(struct pattern_match *m, const char *at, const char *pair)
{
    if (!pair[0] || !pair[1])
        luaL_error(m->L, "unbalanced pattern");
    if (*at != pair[0])
        return NULL;
    size_t open = 1;
    while (++at < m->subject_end) {
        spend(m, 1);
        if (*at == pair[1]) {
            if (--open == 0)
                return at + 1;
        } else if (*at == pair[0]) {
            open++;
        }
    }
    return NULL;
}

/* %f: matches between a character outside the set and one inside it. Both ends of the subject count
 * as NUL. */
static const char *match_frontier(struct pattern_match *m, const char *at, const char **pattern)
{
    const char *set = *pattern;
    if (*set != '[')
        luaL_error(m->L, "missing '[' after '%%f' in pattern");
    *pattern = item_end(m, set);
    int before = at == m->subject ? 0 : (unsigned char)at[-1];
    if (in_set(m, before, set, *pattern - 1) || !in_set(m, (unsigned char)*at, set, *pattern - 1))
        return NULL;
    return at;
}

/* Matches greedily, and records a choice for backtracking to fewer repetitions. */
static const char *match_repeated(struct pattern_match *m, const char *at, const char *item,
                                  const char *end)
{
    const char *first = at;
    while (item_matches(m, at, item, end)) {
        at++;
        spend(m, 1);
    }
    if (at > first)
        add_choice(m,
                   (struct choice){
                       .kind = TRY_FEWER, .at = first, .rest = end + 1, .repetitions = at - first});
    return at;
}

static const char *match_item(struct pattern_match *m, const char *at, const char **pattern)
{
    const char *item = *pattern;
    const char *end = item_end(m, item);
    *pattern = end + 1;
    switch (*end) {
    case '?':
        if (!item_matches(m, at, item, end))
            return at;
        add_choice(m, (struct choice){.kind = TRY_WITHOUT, .at = at, .rest = end + 1});
        return at + 1;
    case '+':
        return item_matches(m, at, item, end) ? match_repeated(m, at + 1, item, end) : NULL;
    case '*':
        return match_repeated(m, at, item, end);
    case '-':
        add_choice(m, (struct choice){.kind = TRY_MORE, .at = at, .rest = end + 1, .item = item});
        return at;
    default:
        *pattern = end;
        return item_matches(m, at, item, end) ? at + 1 : NULL;
    }
}

static const char *match_escaped(struct pattern_match *m, const char *at, const char **pattern)
{
    char what = (*pattern)[1];
    if (what != 'b' && what != 'f' && !isdigit((unsigned char)what))
        return match_item(m, at, pattern);
    *pattern += 2;
    if (what == 'f')
        return match_frontier(m, at, pattern);
    if (what != 'b')
        return match_captured(m, at, what);
    at = match_balanced(m, at, *pattern);
    *pattern += 2;
    return at;
}

static const char *match_part(struct pattern_match *m, const char *at, const char **pattern)
{
    switch (**pattern) {
    case '(':
        ++*pattern;
        if (**pattern != ')')
            return open_capture(m, at, CAPTURE_OPEN);
        ++*pattern;
        return open_capture(m, at, CAPTURE_POSITION);
    case ')':
        ++*pattern;
        return close_capture(m, at);
    case ESCAPE:
        return match_escaped(m, at, pattern);
    case '$':
        if ((*pattern)[1])
            return match_item(m, at, pattern);
        ++*pattern;
        return at == m->subject_end ? at : NULL;
    default:
        return match_item(m, at, pattern);
    }
}

const char *pattern_match(struct pattern_match *m, const char *at, const char *pattern)
{
    m->captures = 0;
    m->choices.length = 0;
    while (*pattern) {
        spend(m, 1);
        at = match_part(m, at, &pattern);
        if (!at && !next_choice(m, &at, &pattern))
            return NULL;
    }
    return at;
}

/* ---- captures ---- */

void pattern_push_capture(struct pattern_match *m, int index, const char *start, const char *end)
{
    if (index >= m->captures) {
        if (index > 0)
            luaL_error(m->L, "invalid capture index");
        lua_pushlstring(m->L, start, (size_t)(end - start));
        return;
    }
    const struct pattern_capture *c = &m->capture[index];
    if (c->length == CAPTURE_OPEN)
        luaL_error(m->L, "unfinished capture");
    if (c->length == CAPTURE_POSITION)
        lua_pushinteger(m->L, c->start - m->subject + 1);
    else
        lua_pushlstring(m->L, c->start, (size_t)c->length);
}

int pattern_push_captures(struct pattern_match *m, const char *start, const char *end)
{
    int count = m->captures == 0 && start ? 1 : m->captures;
    luaL_checkstack(m->L, count, "too many captures");
    for (int i = 0; i < count; i++)
        pattern_push_capture(m, i, start, end);
    return count;
}
