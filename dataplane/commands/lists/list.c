/* Commands on the ends of lists; those on positions and values stand in list_index.c, those that
 * wait in list_block.c. */
#include <stdlib.h>
#include "block_any.h"
#include "families.h"
#include "list_args.h"
#include "propagate.h"
#include "quicklist_cost.h"

static const char *push_event(bool at_head)
{
    return at_head ? "lpush" : "rpush";
}

static const char *pop_event(bool at_head)
{
    return at_head ? "lpop" : "rpop";
}

/* ---- push ---- */

static uint32_t push_cost(const struct call *c, struct slice value)
{
    return list_depth(c) ? 1 + (uint32_t)(value.len / QUICKLIST_BYTES_PER_COST)
                         : work_cost(value.len);
}

/* call_is_long() for the compression of the nodes that a push fills. One value fills at most one.
 */
static inline bool push_is_long(struct call *c)
{
    uint64_t cost = 0;
    if (likely_true(!list_depth(c)))
        return false;
    for (uint32_t i = 3; i < c->argc && cost <= WORK_ELEMENTS_MAX; i++)
        cost += push_cost(c, c->argv[i]);
    return call_is_long(c, cost);
}

#define PUSH_VALUES_MAX WORK_LIMIT(128, 2) /* between two yield points */

/* Pushes argv[2 …] to a's list and replies with its length. */
static void push_all(struct call *c, struct aggregate *a, bool at_head)
{
    int fill = list_fill(c);
    bool pushed = list_grow(c, a, c->argv + 2, c->argc - 2, 0);
    struct quicklist *q = elements_of(a);
    for (size_t i = 2; i < c->argc && pushed;) {
        size_t count = c->argc - i < PUSH_VALUES_MAX ? c->argc - i : PUSH_VALUES_MAX;
        count = quicklist_push_some(q, c->argv + i, count, at_head, fill);
        pushed = count > 0;
        uint32_t cost = 0;
        for (; count > 0; count--)
            cost += push_cost(c, c->argv[i++]);
        call_pace(c, cost);
    }
    int64_t length = (int64_t)q->count;
    if (!aggregate_close_event(c, a, true, NOTIFY_LIST, push_event(at_head)))
        return;
    if (pushed)
        reply_i64(c->reply, length);
    else
        reply_error(c->reply, REPLY_OOM);
}

static void push(struct call *c, bool at_head)
{
    struct aggregate a;
    if (!push_is_long(c) && aggregate_open(c, &c->keys[0], OBJ_LIST, &a))
        push_all(c, &a, at_head);
}

static void push_existing(struct call *c, bool at_head)
{
    struct aggregate a;
    if (push_is_long(c) || !list_find(c, &c->keys[0], &a))
        return;
    if (a.object)
        push_all(c, &a, at_head);
    else
        reply_i64(c->reply, 0);
}

void cmd_lpush(struct call *c)
{
    push(c, true);
}

void cmd_rpush(struct call *c)
{
    push(c, false);
}

void cmd_lpushx(struct call *c)
{
    push_existing(c, true);
}

void cmd_rpushx(struct call *c)
{
    push_existing(c, false);
}

/* ---- pop ---- */

static struct quicklist_pos end_read(const struct quicklist *q, bool at_head, uint8_t *buffer)
{
    return quicklist_node_read(at_head ? q->head : q->tail, at_head ? 0 : -1, buffer);
}

static uint64_t pop_count(const struct aggregate *a, uint64_t count)
{
    return count < list_count(a->object) ? count : list_count(a->object);
}

static bool pop_is_long(struct call *c, const struct quicklist *q, bool at_head, uint64_t count)
{
    size_t first = at_head ? 0 : q->count - count;
    return call_is_long(c, count + quicklist_range_cost(q, first, count, WORK_ELEMENTS_MAX));
}

void list_pop_many(struct call *c, struct aggregate *a, bool at_head, uint64_t count)
{
    list_reply_range(c, elements_of(a), at_head ? 0 : -1, count, at_head);
    list_cut(c, elements_of(a), at_head, count);
    if (count > 0)
        list_close_shrunk(c, a, pop_event(at_head));
}

void list_pop_one(struct call *c, struct aggregate *a, bool at_head)
{
    char text[NUMBER_TEXT_SIZE];
    struct quicklist *q = elements_of(a);
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = end_read(q, at_head, buffer);
    reply_bulk(c->reply, quicklist_get(at, text));
    quicklist_delete(q, at);
    list_close_shrunk(c, a, pop_event(at_head));
}

static void pop(struct call *c, bool at_head)
{
    struct aggregate a;
    uint64_t count = 1;
    bool counted = c->argc > 2;
    if (c->argc > 3) {
        command_reply_arity(c);
        return;
    }
    if (counted && !arg_count(c, c->argv[2], &count))
        return;
    if (!list_find(c, &c->keys[0], &a))
        return;
    if (!a.object) {
        if (counted)
            reply_null_array(c->reply);
        else
            reply_null(c->reply);
    } else if (counted) {
        count = pop_count(&a, count);
        if (!pop_is_long(c, elements_of(&a), at_head, count))
            list_pop_many(c, &a, at_head, count);
    } else {
        list_pop_one(c, &a, at_head);
    }
}

void cmd_lpop(struct call *c)
{
    pop(c, true);
}

void cmd_rpop(struct call *c)
{
    pop(c, false);
}

bool list_parse_end(struct call *c, struct slice word, bool *at_head)
{
    *at_head = slice_equal_word(word, "left");
    if (*at_head || slice_equal_word(word, "right"))
        return true;
    reply_error(c->reply, REPLY_SYNTAX);
    return false;
}

/* argv[first]: numkeys key … LEFT|RIGHT [COUNT n]. */
bool list_parse_mpop(struct call *c, uint32_t first, struct list_mpop *m)
{
    return mpop_parse(c, first, (const char *[]){"left", "right"}, &m->at_head, &m->count);
}

void list_mpop_key(struct call *c, struct aggregate *a, const struct list_mpop *m)
{
    uint64_t count = pop_count(a, (uint64_t)m->count);
    if (pop_is_long(c, elements_of(a), m->at_head, count))
        return;
    reply_array(c->reply, 2);
    reply_bulk(c->reply, a->key->name);
    call_says(c, m->at_head ? SAY("LPOP") : SAY("RPOP"), a->key->name, SAY_I64((int64_t)count));
    list_pop_many(c, a, m->at_head, count);
}

void cmd_lmpop(struct call *c)
{
    struct aggregate a;
    bool wrong;
    struct list_mpop m;
    if (!list_parse_mpop(c, 1, &m))
        return;
    if (block_find_any(c, OBJ_LIST, &a, &wrong))
        list_mpop_key(c, &a, &m);
    else if (!wrong)
        reply_null_array(c->reply);
}

/* ---- move ---- */

/* A copy of the element that is to move: its list changes meanwhile. */
static uint8_t *element_copy(const struct quicklist *q, bool at_head, struct slice *value)
{
    char text[NUMBER_TEXT_SIZE];
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct slice old = quicklist_get(end_read(q, at_head, buffer), text);
    uint8_t *copy = malloc(old.len + 1);
    if (copy)
        memcpy(copy, old.data, old.len);
    *value = slice_from(copy, old.len);
    return copy;
}

static void remove_end(struct quicklist *q, bool at_head)
{
    quicklist_trim(q, at_head, 1, NULL);
}

/* Between the ends of one list. */
static bool rotate(struct call *c, struct aggregate *a, struct slice value, bool from_head,
                   bool to_head)
{
    if (is_embedded(a->object) && !list_reserve(c, a, &value, 1, 0))
        return false;
    struct quicklist *q = elements_of(a);
    /* Pushed first, so that nothing is lost without memory. */
    if (!quicklist_push(q, value, to_head, list_fill(c)))
        return false;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    if (from_head == to_head)
        quicklist_delete(q, quicklist_read(q, from_head ? 1 : -2, buffer));
    else
        remove_end(q, from_head);
    list_encoding_shrink(a->object, list_fill(c));
    aggregate_close(c, a, true);
    call_notify(c, NOTIFY_LIST, push_event(to_head), a->key);
    call_notify(c, NOTIFY_LIST, pop_event(from_head), a->key);
    reply_bulk(c->reply, value);
    return true;
}

static bool move_across(struct call *c, struct aggregate *from, struct slice value, bool from_head,
                        bool to_head)
{
    struct aggregate to;
    if (!aggregate_open(c, &c->keys[1], OBJ_LIST, &to))
        return true;
    bool pushed = list_grow(c, &to, &value, 1, 0) &&
                  quicklist_push(elements_of(&to), value, to_head, list_fill(c));
    if (!pushed)
        aggregate_converted(c, &to);
    if (!aggregate_close_event(c, &to, pushed, NOTIFY_LIST, push_event(to_head)))
        return true;
    if (!pushed)
        return false;
    remove_end(elements_of(from), from_head);
    list_close_shrunk(c, from, pop_event(from_head));
    reply_bulk(c->reply, value);
    return true;
}

bool list_move(struct call *c, bool from_head, bool to_head)
{
    struct aggregate from;
    struct slice value;
    if (!list_find(c, &c->keys[0], &from))
        return true;
    if (!from.object)
        return false;
    uint8_t *copy = element_copy(elements_of(&from), from_head, &value);
    bool same = slice_equal(c->keys[0].name, c->keys[1].name);
    bool replied = copy && (same ? rotate(c, &from, value, from_head, to_head)
                                 : move_across(c, &from, value, from_head, to_head));
    if (!replied)
        reply_error(c->reply, REPLY_OOM);
    free(copy);
    return true;
}

static void move(struct call *c, bool from_head, bool to_head)
{
    if (!list_move(c, from_head, to_head))
        reply_null(c->reply);
}

void cmd_lmove(struct call *c)
{
    bool from_head, to_head;
    if (list_parse_end(c, c->argv[3], &from_head) && list_parse_end(c, c->argv[4], &to_head))
        move(c, from_head, to_head);
}

void cmd_rpoplpush(struct call *c)
{
    move(c, false, true);
}
