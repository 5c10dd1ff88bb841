/* A position counts characters, and continues from one subject to the next. Marks that hold a
 * position therefore never need clearing. */
#include "regex_nfa.h"

#define CACHE_ENTRIES 512
#define START_ENTRIES 4096
#define SMALL_STATES 64

/* The threads within a counted repeat of one class. They advance or fail together, so only their
 * entry positions matter. Of those that have reached the minimum, the latest lasts longest. */
struct counter {
    uint64_t listed_at;
    uint64_t first, latest, latest_complete; /* entry positions; those before `first` have failed */
    uint64_t entries[];                      /* a ring of the last min + 1 positions */
};

struct state {
    enum { MATCH, CHAR, COUNT, LOOK, SPLIT } kind;
    uint32_t next;
    uint32_t other; /* SPLIT: the second successor; COUNT: the offset in counter_words */
    struct regex_node *node;
    uint64_t reached_at;
};

struct list {
    uint32_t *states;
    size_t count;
};

struct regex_nfa {
    struct regex_work *work;
    struct state *states; /* NULL while they are being counted; the arrays follow them */
    uint64_t *counter_words;
    uint32_t state_count, counter_word_count, start;
    bool is_anchored;
    /* These two take every assertion as true. */
    bool may_be_empty;
    struct list first;   /* the states that can consume the first character of a match */
    uint8_t required[4]; /* every match has one of these bytes, if any; NUL-terminated */

    uint64_t position;
    uint32_t before, after; /* the characters around the position */
    struct list pending;    /* reached at this position, but not yet followed */
    struct list waiting;    /* for the next character */
    bool never_starts[256]; /* ASCII characters that are known not to start a match */
    bool may_start[128];    /* those that are known to be in a class of `first` */
    uint32_t *start_cache;  /* beyond ASCII: twice the character, plus 1 if it may start a match */
    struct cached {
        const struct regex_node *node;
        uint32_t c;
        bool has;
    } * cache; /* for characters beyond ASCII */
};

/* ---- construction ---- */

static uint32_t state_add(struct regex_nfa *a, struct state s)
{
    if (a->states)
        a->states[a->state_count] = s;
    return a->state_count++;
}

static uint32_t split_add(struct regex_nfa *a, uint32_t next, uint32_t other)
{
    return state_add(a, (struct state){SPLIT, next, .other = other});
}

static uint32_t emit(struct regex_nfa *a, struct regex_node *n, uint32_t next);

static uint32_t repeat_emit(struct regex_nfa *a, struct regex_node *n, uint32_t next)
{
    uint32_t copies = n->max == REGEX_UNBOUNDED ? n->min : n->max, entry = next;
    if (n->last_child->kind == REGEX_CHAR && copies > 1) {
        entry = state_add(a, (struct state){COUNT, next, a->counter_word_count, .node = n});
        a->counter_word_count += (uint32_t)(sizeof(struct counter) / sizeof(uint64_t)) + n->min + 1;
        return entry;
    }
    if (n->max == REGEX_UNBOUNDED) {
        uint32_t loop = split_add(a, next, next);
        entry = emit(a, n->last_child, loop);
        if (a->states)
            a->states[loop].other = entry;
        if (copies-- == 0)
            return loop;
    }
    for (; copies > 0 && !a->work->work->error; copies--) {
        entry = emit(a, n->last_child, entry);
        if (copies > n->min)
            entry = split_add(a, entry, next);
    }
    return entry;
}

/* Adds the states of a node that continues at `next`, and returns its entry. */
static uint32_t emit(struct regex_nfa *a, struct regex_node *n, uint32_t next)
{
    if (!regex_tick(a->work, 4))
        return next;
    if (n->kind == REGEX_CHAR || n->kind == REGEX_LOOK)
        return state_add(a, (struct state){n->kind == REGEX_CHAR ? CHAR : LOOK, next, .node = n});
    if (n->kind == REGEX_REPEAT)
        return repeat_emit(a, n, next);
    uint32_t entry = next;
    for (struct regex_node *child = n->last_child; child; child = child->previous) {
        if (n->kind == REGEX_SEQUENCE || child == n->last_child)
            entry = emit(a, child, entry);
        else
            entry = split_add(a, emit(a, child, next), entry);
    }
    return entry;
}

static void states_emit(struct regex_nfa *a, struct regex_node *root)
{
    a->state_count = a->counter_word_count = 0;
    a->start = emit(a, root, state_add(a, (struct state){.kind = MATCH}));
}

static inline void reach(struct regex_nfa *a, uint32_t state)
{
    if (a->states[state].reached_at == a->position)
        return;
    a->states[state].reached_at = a->position;
    a->pending.states[a->pending.count++] = state;
}

static void first_find(struct regex_nfa *a)
{
    a->position++;
    reach(a, a->start);
    while (a->pending.count > 0 && regex_tick(a->work, 1)) {
        uint32_t state = a->pending.states[--a->pending.count];
        const struct state *s = &a->states[state];
        a->may_be_empty |= s->kind == MATCH;
        if (s->kind == CHAR || s->kind == COUNT)
            a->first.states[a->first.count++] = state;
        if (s->kind == SPLIT)
            reach(a, s->other);
        if (s->kind == SPLIT || s->kind == LOOK || (s->kind == COUNT && s->node->min == 0))
            reach(a, s->next);
    }
}

/* Records the last UTF-8 byte of each case of a literal. Returns false if they are unknown. */
static bool required_set(struct regex_nfa *a, const struct regex_class *set)
{
    uint32_t c = set->low, lower = c | 0x20;
    if (set->kind != CLASS_RANGE || c == 0 || (set->caseless && c >= 0x80))
        return false;
    a->required[0] = (uint8_t)(c < 0x80 ? c : 0x80 | (c & 0x3f));
    if (set->caseless && lower >= 'a' && lower <= 'z') {
        a->required[1] = (uint8_t)(c ^ 0x20);
        a->required[2] = lower == 'k' ? 0xaa : lower == 's' ? 0xbf : 0; /* U+212A, U+017F */
    }
    return true;
}

/* Finds the last literal that is neither optional nor in an alternative. */
static bool required_find(struct regex_nfa *a, const struct regex_node *n)
{
    if (n->kind == REGEX_CHAR)
        return required_set(a, &n->set);
    if (n->kind == REGEX_CHOICE || (n->kind == REGEX_REPEAT && n->min == 0))
        return false;
    for (n = n->last_child; n && regex_tick(a->work, 1); n = n->previous)
        if (required_find(a, n))
            return true;
    return false;
}

struct regex_nfa *regex_nfa_new(struct regex_work *r, const struct regex_tree *tree)
{
    struct regex_nfa *a = regex_zalloc(r, sizeof(*a));
    if (!a)
        return NULL;
    a->work = r;
    states_emit(a, tree->root);
    a->states = regex_zalloc(r, a->state_count * (sizeof(struct state) + 3 * sizeof(uint32_t)) +
                                    a->counter_word_count * sizeof(uint64_t));
    if (!a->states)
        return a;
    a->counter_words = (uint64_t *)(a->states + a->state_count);
    a->pending.states = (uint32_t *)(a->counter_words + a->counter_word_count);
    a->waiting.states = a->pending.states + a->state_count;
    a->first.states = a->waiting.states + a->state_count;
    states_emit(a, tree->root);
    const struct state *start = &a->states[a->start];
    a->is_anchored = start->kind == LOOK && start->node->look == LOOK_TEXT_START;
    first_find(a);
    if (!a->is_anchored || a->state_count > SMALL_STATES) /* otherwise the search is cheaper */
        required_find(a, tree->root);
    return a;
}

void regex_nfa_free(struct regex_work *r, struct regex_nfa *a)
{
    if (!a)
        return;
    json_free(r->work, a->states);
    json_free(r->work, a->cache);
    json_free(r->work, a->start_cache);
    json_free(r->work, a);
}

/* ---- characters and assertions ---- */

static bool has_beyond_ascii(struct regex_nfa *a, struct regex_node *n, uint32_t c)
{
    if (n->set.kind == CLASS_RANGE && !n->set.caseless)
        return regex_class_has(a->work, &n->set, c);
    if (!a->cache && !(a->cache = regex_zalloc(a->work, CACHE_ENTRIES * sizeof(*a->cache))))
        return false;
    struct cached *entry = &a->cache[(c + 67 * n->number) % CACHE_ENTRIES];
    if (entry->node != n || entry->c != c)
        *entry = (struct cached){n, c, regex_class_has(a->work, &n->set, c)};
    return entry->has;
}

static inline bool has(struct regex_nfa *a, struct regex_node *n, uint32_t c)
{
    if (c >= 0x80)
        return c != REGEX_NO_CHAR && has_beyond_ascii(a, n, c);
    uint64_t bit = (uint64_t)1 << c % 64;
    if (!(n->ascii_known[c / 64] & bit)) {
        n->ascii_known[c / 64] |= bit;
        n->ascii_has[c / 64] |= regex_class_has(a->work, &n->set, c) ? bit : 0;
    }
    return n->ascii_has[c / 64] & bit;
}

static bool look_holds(struct regex_nfa *a, struct regex_node *n)
{
    uint32_t before = a->before, after = a->after;
    switch (n->look) {
    case LOOK_TEXT_START:
        return before == REGEX_NO_CHAR;
    case LOOK_TEXT_END:
        return after == REGEX_NO_CHAR;
    case LOOK_LINE_START:
        return before == REGEX_NO_CHAR || before == '\n';
    case LOOK_LINE_END:
        return after == REGEX_NO_CHAR || after == '\n';
    case LOOK_CRLF_START:
        return before == REGEX_NO_CHAR || before == '\n' || (before == '\r' && after != '\n');
    case LOOK_CRLF_END:
        return after == REGEX_NO_CHAR || after == '\r' || (after == '\n' && before != '\r');
    case LOOK_BOUNDARY:
        return has(a, n, before) ? !has(a, n, after) : has(a, n, after);
    case LOOK_NO_BOUNDARY:
        return has(a, n, before) ? has(a, n, after) : !has(a, n, after);
    case LOOK_WORD_START:
        return !has(a, n, before) && has(a, n, after);
    case LOOK_WORD_END:
        return has(a, n, before) && !has(a, n, after);
    case LOOK_NO_WORD_BEFORE:
        return !has(a, n, before);
    case LOOK_NO_WORD_AFTER:
        return !has(a, n, after);
    }
    return false;
}

/* ---- simulation ---- */

static void counter_enter(struct regex_nfa *a, uint32_t state)
{
    const struct state *s = &a->states[state];
    struct counter *k = (struct counter *)(a->counter_words + s->other);
    if (k->listed_at != a->position) {
        k->first = a->position;
        a->waiting.states[a->waiting.count++] = state;
    }
    k->latest = k->entries[a->position % (s->node->min + 1)] = a->position;
    if (s->node->min == 0) {
        k->latest_complete = a->position;
        reach(a, s->next);
    }
}

/* After a character of the counter's class. */
static void counter_advance(struct regex_nfa *a, uint32_t state)
{
    const struct state *s = &a->states[state];
    struct counter *k = (struct counter *)(a->counter_words + s->other);
    uint64_t min = s->node->min, max = s->node->max == REGEX_UNBOUNDED ? UINT64_MAX : s->node->max;
    if (k->entries[(a->position + 1) % (min + 1)] + min == a->position)
        k->latest_complete = a->position - min;
    if (k->latest_complete >= k->first && a->position - k->latest_complete <= max)
        reach(a, s->next);
    if (a->position - k->latest < max) {
        k->listed_at = a->position;
        a->waiting.states[a->waiting.count++] = state;
    }
}

/* Follows the transitions that need no character. Returns true if they lead to a match. */
static bool pending_follow(struct regex_nfa *a)
{
    while (a->pending.count > 0 && regex_tick(a->work, 1)) {
        uint32_t state = a->pending.states[--a->pending.count];
        const struct state *s = &a->states[state];
        if (s->kind == CHAR) {
            a->waiting.states[a->waiting.count++] = state;
        } else if (s->kind == SPLIT) {
            reach(a, s->next);
            reach(a, s->other);
        } else if (s->kind == COUNT) {
            counter_enter(a, state);
        } else if (s->kind == MATCH) {
            return true;
        } else if (look_holds(a, s->node)) {
            reach(a, s->next);
        }
    }
    return false;
}

/* Consumes a->after. Returns false if no thread survives. */
static bool advance(struct regex_nfa *a)
{
    size_t count = a->waiting.count;
    a->position++;
    a->before = a->after;
    a->waiting.count = 0; /* counters return to the part of the list that has been read */
    for (size_t i = 0; i < count && regex_tick(a->work, 1); i++) {
        const struct state *s = &a->states[a->waiting.states[i]];
        if (s->kind == CHAR && has(a, s->node, a->before))
            reach(a, s->next);
        else if (s->kind == COUNT && has(a, s->node->last_child, a->before))
            counter_advance(a, a->waiting.states[i]);
    }
    return a->pending.count + a->waiting.count > 0;
}

/* A part of the string may end within a character. */
static uint32_t char_read(struct json_iter *it, struct slice *part)
{
    char bytes[4] = {0};
    for (size_t i = 0; i < regex_char_len((uint8_t)bytes[0]); i++, part->len--) {
        if (part->len == 0 && (*part = json_next_decoded(it)).len == 0)
            return REGEX_NO_CHAR;
        bytes[i] = (char)*part->data++;
    }
    return regex_char_next(&(const char *){bytes});
}

static bool first_has(struct regex_nfa *a, uint32_t c)
{
    for (size_t i = 0; i < a->first.count && regex_tick(a->work, 1); i++) {
        const struct state *s = &a->states[a->first.states[i]];
        if (has(a, s->kind == CHAR ? s->node : s->node->last_child, c))
            return true;
    }
    return false;
}

static bool may_start_at(struct regex_nfa *a, uint32_t c)
{
    if (a->may_be_empty || c == REGEX_NO_CHAR)
        return a->may_be_empty;
    if (c < 0x80) {
        if (!a->may_start[c] && !a->never_starts[c]) {
            a->may_start[c] = first_has(a, c);
            a->never_starts[c] = !a->may_start[c];
        }
        return a->may_start[c];
    }
    if (a->state_count <= SMALL_STATES) /* not worth a cache */
        return true;
    if (!a->start_cache &&
        !(a->start_cache = regex_zalloc(a->work, START_ENTRIES * sizeof(*a->start_cache))))
        return false;
    uint32_t *entry = &a->start_cache[c % START_ENTRIES];
    if (*entry / 2 != c)
        *entry = 2 * c + first_has(a, c);
    return *entry % 2;
}

static bool has_required(struct regex_nfa *a, struct json subject)
{
    struct json_iter it = json_content(subject);
    struct slice part;
    while ((part = json_next_decoded(&it)).len > 0 && regex_tick(a->work, 2 + part.len / 16))
        for (const uint8_t *byte = a->required; *byte; byte++)
            if (memchr(part.data, *byte, part.len))
                return true;
    return false;
}

/* The fast path while there is no thread. */
static void idle_skip(struct regex_nfa *a, struct slice *part)
{
    size_t len = 0;
    while (len < part->len && a->never_starts[part->data[len]])
        len++;
    if (len > 0)
        a->before = part->data[len - 1];
    *part = json_text_from(*part, len);
    regex_tick(a->work, len / 4);
}

bool regex_nfa_match(struct regex_nfa *a, struct json subject)
{
    struct json_iter it = json_content(subject);
    struct slice part = {0};
    if (a->required[0] && !has_required(a, subject))
        return false;
    a->position++;
    a->pending.count = a->waiting.count = 0;
    a->before = REGEX_NO_CHAR;
    while (regex_tick(a->work, 2)) {
        a->after = char_read(&it, &part);
        if (may_start_at(a, a->after))
            reach(a, a->start);
        if (pending_follow(a))
            return true;
        if (a->after == REGEX_NO_CHAR)
            break;
        if (advance(a))
            continue;
        if (a->is_anchored)
            break;
        idle_skip(a, &part);
    }
    return false;
}
