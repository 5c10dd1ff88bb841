/* The places of the matches form a tree, which is sorted level by level. A comparison therefore
 * reads two keys, whatever their depth. */
#include "json_order.h"
#include "json/json_regex.h"
#include "numbers.h"

#define LEVELS_PER_STEP 4 /* of the descent to an edit */

struct sort {
    struct json_work *work;
    bool outer_only, unique;
    int64_t steps_left;
    struct json_match **link; /* the end of the result */
};

typedef int compare_fn(struct sort *s, struct json_key a, struct json_key b);

static bool steps_take(struct sort *s, size_t steps)
{
    s->steps_left -= (int64_t)steps;
    return s->steps_left >= 0 || s->work->unlimited || json_fail(s->work, JSON_TOO_COMPLEX);
}

static bool key_number(struct json_key key, uint64_t *number)
{
    *number = key.index;
    return !key.name.text ||
           (!json_is_tree(key.name) && parse_u64(json_content(key.name).rest, number));
}

/* Names ascend. Indexes and numeric names follow them, and descend. */
static int key_compare(struct sort *s, struct json_key a, struct json_key b)
{
    uint64_t x, y;
    bool a_numeric = key_number(a, &x), b_numeric = key_number(b, &y);
    if (!json_spend(s->work, 20) || a_numeric != b_numeric)
        return a_numeric - b_numeric;
    if (a_numeric)
        return (x < y) - (x > y);
    if (a.name.text == b.name.text)
        return 0;
    size_t a_bytes = json_text_bytes(a.name), b_bytes = json_text_bytes(b.name);
    steps_take(s, (a_bytes < b_bytes ? a_bytes : b_bytes) / 64);
    return json_strings_compare(s->work, a.name, b.name);
}

static struct json_place *merge(struct sort *s, struct json_place *a, struct json_place *b,
                                compare_fn *compare)
{
    struct json_place *head, **link = &head;
    while (a && b && !s->work->error) {
        struct json_place **from = compare(s, a->key, b->key) <= 0 ? &a : &b;
        *link = *from;
        link = &(*from)->sibling;
        *from = *link;
    }
    *link = a ? a : b;
    return head;
}

/* Reverses the order of equal keys, because the lists are built by prepending. Not inlined, to keep
 * the array out of the recursion's frames. */
static __attribute__((noinline)) struct json_place *
siblings_sort(struct sort *s, struct json_place *list, compare_fn *compare)
{
    if (!list || !list->sibling)
        return list;
    struct json_place *runs[48] = {0}; /* runs[i] is a sorted list of 2^i places */
    while (list && !s->work->error) {
        struct json_place *run = list;
        list = run->sibling;
        run->sibling = NULL;
        size_t i = 0;
        for (; runs[i]; runs[i++] = NULL)
            run = merge(s, run, runs[i], compare);
        runs[i] = run;
    }
    for (size_t i = 0; i < count_of(runs); i++)
        list = merge(s, list, runs[i], compare);
    return list;
}

/* ---- JSON_PREFIX_COVERS ---- */

static struct slice key_text(struct sort *s, struct json_key key, char digits[NUMBER_TEXT_SIZE])
{
    if (!key.name.text)
        return slice_from(digits, format_u64(digits, key.index));
    if (json_is_tree(key.name))
        json_fail(s->work, "ERR a matched name is too long for the rules of this RedisJSON");
    return s->work->error ? slice_str("") : json_content(key.name).rest;
}

#define IS_PREFIX (-1)

/* Compares the keys as text. Returns IS_PREFIX only if b continues a. */
static int text_compare(struct sort *s, struct json_key a, struct json_key b)
{
    char digits[2][NUMBER_TEXT_SIZE];
    struct slice x = key_text(s, a, digits[0]), y = key_text(s, b, digits[1]);
    json_spend(s->work, 40 + x.len / 16);
    int order = memcmp(x.data, y.data, x.len < y.len ? x.len : y.len);
    if (order != 0)
        return order < 0 ? IS_PREFIX - 1 : 1;
    return x.len < y.len ? IS_PREFIX : x.len > y.len;
}

static struct json_place *continuations_omit(struct sort *s, struct json_place *list)
{
    const struct json_place *match = NULL;
    list = siblings_sort(s, list, text_compare);
    for (struct json_place **link = &list, *p; (p = *link) && json_spend(s->work, 5);) {
        if (match && text_compare(s, match->key, p->key) == IS_PREFIX) {
            *link = p->sibling;
        } else {
            match = p->is_match ? p : match;
            link = &p->sibling;
        }
    }
    return list;
}

/* ---- the tree ---- */

/* Links each place to its parent, and returns the children of the root. */
static struct json_place *tree_build(struct sort *s, struct json_match *edits)
{
    struct json_place root = {0};
    for (struct json_match *m = edits; m && !s->work->error; m = m->next_edit) {
        struct json_place *p = (struct json_place *)m->place;
        p->is_match = true;
        p->match = m;
        for (bool is_linked = false; !is_linked && json_spend(s->work, 10);) {
            struct json_place *parent = (struct json_place *)p->parent ?: &root;
            is_linked = parent == &root || parent->children;
            p->sibling = parent->children;
            parent->children = p;
            p = parent;
        }
    }
    return root.children;
}

static struct json_place *list_join(struct sort *s, struct json_place *a, struct json_place *b)
{
    struct json_place *last = a;
    while (b && last->sibling && json_spend(s->work, 5))
        last = last->sibling;
    if (b)
        last->sibling = b;
    return a;
}

/* Appends the matches at and below the children of one location to the result. */
static void level_append(struct sort *s, struct json_place *list)
{
    if (s->outer_only && s->work->quirks & JSON_PREFIX_COVERS)
        list = continuations_omit(s, list);
    list = siblings_sort(s, list, key_compare);
    while (list && json_spend(s->work, 20)) {
        struct json_place *first = list, *below = NULL;
        struct json_match *matches = NULL, **end = &matches;
        do {
            if (!list->is_match) {
                below = list_join(s, list->children, below);
            } else if (!matches || !s->unique) {
                *end = list->match;
                end = &list->match->next_edit;
            } else { /* the reply must not read the old document */
                list->match->value = JSON_NONE;
            }
            list = list->sibling;
        } while (list && key_compare(s, first->key, list->key) == 0 && !s->work->error);
        if (!matches || !s->outer_only)
            level_append(s, below);
        if (matches) {
            *s->link = matches;
            s->link = end;
        }
    }
}

struct json_match *json_order_apply(struct json_call *j, struct json_match *edits,
                                    enum json_order order, bool may_repeat)
{
    struct json_work *w = &j->work;
    if (!edits || !edits->next_edit)
        return edits;
    struct sort s = {w, .outer_only = order == ORDER_OUTER_ONLY, .link = &edits};
    s.steps_left = JSON_STEPS_BASE + JSON_STEPS_PER_BYTE * (int64_t)j->document_bytes;
    /* RedisJSON deletes an index as often as it matches, so its copies must do the same. */
    s.unique = may_repeat && (w->unlimited ? w->as_valkey : s.outer_only);
    if (order == ORDER_INNER_FIRST && w->quirks & JSON_ARRAYS_AS_MATCHED)
        order = ORDER_AS_MATCHED;
    if (order != ORDER_AS_MATCHED || s.unique) {
        level_append(&s, tree_build(&s, edits));
        *s.link = NULL;
    }
    for (struct json_match *m = edits; may_repeat && m && json_spend(w, 5); m = m->next_edit)
        steps_take(&s, m->place->depth / LEVELS_PER_STEP);
    return edits;
}
