/* The walk functions return false to stop: after an error, or because the visitor has its answer.
 */
#include "json_select.h"
#include "json_number.h"
#include "json_regex.h"

/* A place on the stack, which is copied to scratch memory once a match needs it. */
struct trail {
    struct trail *parent;
    struct json_key key;
    struct json_place *kept;
};

struct walk {
    struct json_work *work;
    int64_t *steps_left;
    struct json root;
    bool (*visit)(const struct walk *k, struct json v, struct trail *trail);
    void *arg;
};

static bool walk(const struct walk *k, const struct json_step *step, struct json v,
                 struct trail *trail);

/* Accounts for one step that scans v. */
static bool step_count(const struct walk *k, struct json v)
{
    if (--*k->steps_left < 0)
        return json_fail(k->work, JSON_TOO_COMPLEX);
    return json_spend(k->work, json_is_tree(v) ? 200 : 25 + v.len / 4);
}

/* ---- filters ---- */

/* A test is true if any pair of a left and a right value passes it. */
struct comparison {
    const struct walk *outer;
    struct json_condition *condition;
    struct json current, left;
    unsigned count;
};

static bool pair_passes(const struct walk *k, struct json_condition *c, struct json a,
                        struct json b)
{
    enum json_kind kind = json_kind(a);
    if (kind != json_kind(b))
        return false;
    size_t a_bytes = json_text_bytes(a), b_bytes = json_text_bytes(b);
    *k->steps_left -= (int64_t)((a_bytes < b_bytes ? a_bytes : b_bytes) / 16);
    if (c->test == TEST_EQ || c->test == TEST_NE)
        return json_same(k->work, a, b, false);
    if (c->test == TEST_REGEX)
        return kind == JSON_IS_STRING && json_regex_match(k->work, &c->regex, b, a, k->steps_left);
    if (kind & JSON_IS_CONTAINER)
        return false;
    int order;
    if (kind == JSON_IS_STRING)
        order = json_strings_compare(k->work, a, b);
    else if (kind == JSON_IS_NUMBER)
        order = json_number_compare(json_number_of(json_text(a)), json_number_of(json_text(b)));
    else
        order = a.text[0] - b.text[0];
    if (order == 0)
        return c->test == TEST_GE || c->test == TEST_LE;
    return (order > 0) == (c->test == TEST_GE || c->test == TEST_GT);
}

static bool term_walk(struct comparison *c, const struct json_term *term,
                      bool (*visit)(const struct walk *k, struct json v, struct trail *trail))
{
    /* As in RedisJSON, "$" in a filter within an "@" path is the start of that path. */
    struct json start = term->literal.text ? term->literal
                        : term->from_root  ? c->outer->root
                                           : c->current;
    struct walk k = {c->outer->work, c->outer->steps_left, start, visit, c};
    return walk(&k, term->steps, start, NULL);
}

static bool right_visit(const struct walk *k, struct json v, struct trail *trail)
{
    const struct comparison *c = k->arg;
    return !pair_passes(k, c->condition, c->left, v);
}

static bool left_visit(const struct walk *k, struct json v, struct trail *trail)
{
    struct comparison *c = k->arg;
    c->left = v;
    return c->condition->test != TEST_EXISTS && term_walk(c, &c->condition->right, right_visit);
}

static bool count_visit(const struct walk *k, struct json v, struct trail *trail)
{
    return ++((struct comparison *)k->arg)->count < 2;
}

static bool term_is_multiple(struct comparison c, const struct json_term *term)
{
    return term->steps && !term_walk(&c, term, count_visit);
}

static bool chain_passes(const struct walk *k, struct json_condition *c, struct json v)
{
    bool passes = true;
    for (; c && !(passes && c->after_or) && step_count(k, JSON_LITERAL("0")); c = c->next) {
        if (!passes && !c->after_or)
            continue;
        struct comparison comparison = {.outer = k, .condition = c, .current = v};
        if (c->group)
            passes = chain_passes(k, c->group, v);
        else if (k->work->quirks & JSON_SINGLE_TERMS && (term_is_multiple(comparison, &c->left) ||
                                                         term_is_multiple(comparison, &c->right)))
            passes = c->test == TEST_NE;
        else
            passes = term_walk(&comparison, &c->left, left_visit) == (c->test == TEST_NE);
    }
    return passes;
}

/* ---- steps ---- */

/* As in RedisJSON, an index before the start selects the first element. */
static size_t index_resolve(struct json array, int64_t index)
{
    if (index < 0)
        index += (int64_t)json_length(array);
    return index < 0 ? 0 : (size_t)index;
}

static bool keys_walk(const struct walk *k, const struct json_step *step, struct json v,
                      struct trail *trail)
{
    for (const struct json_key_list *key = &step->keys; key; key = key->next) {
        if (k->work->as_valkey && key->index < 0 && key->index + (int64_t)json_length(v) < 0)
            continue;
        struct trail below = {trail, {key->name, index_resolve(v, key->index)}, NULL};
        size_t position;
        struct json child = json_child(k->work, v, below.key, &position);
        if ((child.text && !walk(k, step->next, child, &below)) || (key->next && !step_count(k, v)))
            return false;
    }
    return true;
}

static bool slice_walk(const struct walk *k, const struct json_step *step, struct json v,
                       struct trail *trail)
{
    size_t i = index_resolve(v, step->start), end = index_resolve(v, step->end);
    struct json_iter it = json_items(v, i);
    for (struct json child; i < end && (child = json_next(&it)).text;) {
        if (!walk(k, step->next, child, &(struct trail){.parent = trail, .key.index = i}))
            return false;
        i += (size_t)step->stride;
        if (step->stride > 1 && step_count(k, v))
            it = json_items(v, i);
    }
    return true;
}

/* For JSON_FILTER_BY_POSITION. */
static bool key_rename(struct json_work *w, struct json_key *key)
{
    char text[NUMBER_TEXT_SIZE + 2] = "\"";
    size_t len = 1 + format_u64(text + 1, key->index);
    text[len++] = '"';
    key->name = json_flat(slice_from(text, len));
    return json_keep(w, &key->name);
}

/* For JSON_FILTERS_SCALARS. */
static bool scalar_walk(const struct walk *k, const struct json_step *step, struct json v,
                        struct trail *trail)
{
    bool continues = step->kind == STEP_DESCEND ||
                     (step->kind == STEP_FILTER && chain_passes(k, step->filter, v));
    return !continues || walk(k, step->next, v, trail);
}

static bool children_walk(const struct walk *k, const struct json_step *step, struct json v,
                          struct trail *trail)
{
    bool is_object = json_kind(v) == JSON_IS_OBJECT;
    struct json_iter it = json_items(v, 0);
    for (size_t i = 0; !k->work->error; i++) {
        struct trail below = {trail, {is_object ? json_next(&it) : JSON_NONE, i}, NULL};
        struct json child = json_next(&it);
        if (!child.text)
            return true;
        if (step->kind == STEP_FILTER && !chain_passes(k, step->filter, child))
            continue;
        if (step->kind == STEP_FILTER && is_object && k->work->quirks & JSON_FILTER_BY_POSITION &&
            !key_rename(k->work, &below.key))
            break;
        if (!walk(k, step->kind == STEP_DESCEND ? step : step->next, child, &below))
            break;
    }
    return false;
}

static bool walk(const struct walk *k, const struct json_step *step, struct json v,
                 struct trail *trail)
{
    if (!step_count(k, v))
        return false;
    if (!step)
        return k->visit(k, v, trail);
    enum json_kind kind = json_kind(v);
    if (!(kind & JSON_IS_CONTAINER))
        return !(k->work->quirks & JSON_FILTERS_SCALARS) || scalar_walk(k, step, v, trail);
    if (step->kind == STEP_KEYS)
        return keys_walk(k, step, v, trail);
    if (step->kind == STEP_SLICE)
        return kind != JSON_IS_ARRAY || slice_walk(k, step, v, trail);
    if (step->kind == STEP_DESCEND && !walk(k, step->next, v, trail))
        return false;
    return children_walk(k, step, v, trail);
}

/* ---- matches ---- */

struct collector {
    enum json_select_mode mode;
    struct json_matches *matches;
    struct json_match *last;
};

static const struct json_place *place_keep(struct json_work *w, struct trail *trail)
{
    if (!trail || trail->kept)
        return trail ? trail->kept : NULL;
    const struct json_place *parent = place_keep(w, trail->parent);
    trail->kept = json_scratch(w, sizeof(*trail->kept));
    if (trail->kept)
        *trail->kept =
            (struct json_place){parent, trail->key, .depth = json_place_depth(parent) + 1};
    return trail->kept;
}

static bool collect(const struct walk *k, struct json v, struct trail *trail)
{
    struct collector *c = k->arg;
    bool places = c->mode == SELECT_PLACES;
    if (c->matches->count++ == JSON_MATCHES_MAX && !k->work->unlimited)
        return json_failf(k->work, "ERR path has more than %d matches", JSON_MATCHES_MAX);
    struct json_match *m =
        json_scratch(k->work, places ? sizeof(*m) : offsetof(struct json_match, place));
    if (!m)
        return false;
    m->next = NULL;
    m->value = v;
    if (places)
        m->place = place_keep(k->work, trail);
    *(c->last ? &c->last->next : &c->matches->first) = m;
    c->last = m;
    return c->mode != SELECT_FIRST;
}

bool json_select(struct json_work *w, struct json root, const struct json_step *steps,
                 enum json_select_mode mode, struct json_matches *matches)
{
    int64_t steps_left = INT64_MAX;
    if (!w->unlimited)
        steps_left = JSON_STEPS_BASE - w->base_steps_used +
                     JSON_STEPS_PER_BYTE * (int64_t)json_text_bytes(root);
    struct collector collector = {mode, matches, NULL};
    *matches = (struct json_matches){0};
    walk(&(struct walk){w, &steps_left, root, collect, &collector}, steps, root, NULL);
    if (JSON_STEPS_BASE - steps_left > w->base_steps_used)
        w->base_steps_used = JSON_STEPS_BASE - steps_left;
    return !w->error;
}
