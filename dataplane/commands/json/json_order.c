#include "json_order.h"
#include "numbers.h"

static bool key_number(struct json_key key, uint64_t *number)
{
    *number = key.index;
    return !key.name.text ||
           (!json_is_tree(key.name) && parse_u64(json_content(key.name).rest, number));
}

/* Names ascend. Indexes and numeric names follow them, and descend. */
static int key_compare(struct json_work *w, struct json_key a, struct json_key b)
{
    uint64_t x, y;
    bool a_numeric = key_number(a, &x), b_numeric = key_number(b, &y);
    if (a_numeric != b_numeric)
        return a_numeric - b_numeric;
    return a_numeric ? (x < y) - (x > y) : json_strings_compare(w, a.name, b.name);
}

/* Returns 0 if one place is within the other, or if they are equal. */
static int branch_compare(struct json_work *w, const struct json_place *a,
                          const struct json_place *b)
{
    if (!json_spend(w, 20) || a == b || !a || !b)
        return 0;
    int order = branch_compare(w, a->depth >= b->depth ? a->parent : a,
                               b->depth >= a->depth ? b->parent : b);
    return order != 0 || a->depth != b->depth ? order : key_compare(w, a->key, b->key);
}

static int depth_compare(const struct json_match *a, const struct json_match *b)
{
    return (int)json_place_depth(a->place) - (int)json_place_depth(b->place);
}

static struct json_match *merge(struct json_work *w, struct json_match *a, struct json_match *b,
                                enum json_order order)
{
    struct json_match *head, **link = &head;
    while (a && b) {
        int sign = branch_compare(w, a->place, b->place);
        if (sign == 0)
            sign = order == ORDER_INNER_FIRST ? depth_compare(b, a) : depth_compare(a, b);
        struct json_match **from = sign <= 0 ? &a : &b;
        *link = *from;
        link = &(*from)->next_edit;
        *from = *link;
    }
    *link = a ? a : b;
    return head;
}

/* Omits from a sorted list the matches that are equal to, or else within, their predecessor. */
static struct json_match *covered_omit(struct json_work *w, struct json_match *edits, bool equal)
{
    for (struct json_match *m = edits; m && !w->error;) {
        struct json_match *next = m->next_edit;
        if (next && branch_compare(w, m->place, next->place) == 0 &&
            (equal ? depth_compare(m, next) == 0 : depth_compare(m, next) < 0))
            m->next_edit = next->next_edit;
        else
            m = next;
    }
    return edits;
}

struct json_match *json_order_apply(struct json_work *w, struct json_match *edits,
                                    enum json_order order)
{
    if (order == ORDER_AS_MATCHED || !edits || !edits->next_edit)
        return edits;
    struct json_match *runs[48] = {0}; /* runs[i] is a sorted list of 2^i matches */
    while (edits && !w->error) {
        struct json_match *run = edits;
        edits = run->next_edit;
        run->next_edit = NULL;
        size_t i = 0;
        for (; runs[i]; runs[i++] = NULL)
            run = merge(w, runs[i], run, order);
        runs[i] = run;
    }
    for (size_t i = 0; i < count_of(runs) && !w->error; i++)
        edits = merge(w, runs[i], edits, order);
    return order == ORDER_OUTER_ONLY ? covered_omit(w, edits, false) : edits;
}

struct json_match *json_order_unique(struct json_work *w, struct json_match *edits)
{
    return covered_omit(w, json_order_apply(w, edits, ORDER_INNER_FIRST), true);
}
