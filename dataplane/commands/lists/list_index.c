/* Commands on positions in lists, and on elements by value. */
#include "families.h"
#include "list_args.h"
#include "propagate.h"
#include "quicklist_cost.h"
#include "undo_log.h"

/* ---- by position ---- */

/* Each step through a listpack depends on the previous one, so the walk to an element would take
 * its cache misses one at a time. This assumes that the elements have similar sizes. */
static void node_prefetch(const struct quicklist_node *n, size_t index)
{
    enum { LINE = 64, PREFETCHES_MAX = 40 };
    size_t each = n->bytes / n->count, step = each > LINE ? each : LINE;
    bool backwards = index > n->count / 2;
    size_t bytes = (backwards ? n->count - index : index) * each;
    for (size_t at = 0; at <= bytes && at < PREFETCHES_MAX * step; at += step)
        __builtin_prefetch(n->data + (backwards ? n->bytes - at : at));
}

#define SEEK_STEPS WORK_LIMIT(32, 1) /* between two yield points */

/* Like quicklist_read(), with yield points. */
static struct quicklist_pos list_seek(struct call *c, const struct quicklist *q, int64_t index,
                                      uint8_t *buffer)
{
    int64_t count = (int64_t)q->count;
    if (index < -count || index >= count)
        return (struct quicklist_pos){0};
    if (index < 0)
        index += count;
    bool forward = index < count / 2;
    struct quicklist_node *n = forward ? q->head : q->tail;
    size_t skip = (size_t)(forward ? index : count - 1 - index);
    while (skip >= n->count) {
        uint32_t nodes = 0;
        for (; nodes < SEEK_STEPS && skip >= n->count; nodes++)
            n = quicklist_node_pass(n, &skip, forward);
        call_pace(c, nodes);
    }
    size_t in_node = forward ? skip : n->count - 1u - skip;
    if (q->node_count > 1 && !n->compressed_bytes)
        node_prefetch(n, in_node);
    return quicklist_node_read(n, (int64_t)in_node, buffer);
}

void list_reply_range(struct call *c, const struct quicklist *q, int64_t first, uint64_t count,
                      bool forward)
{
    char text[NUMBER_TEXT_SIZE];
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = list_seek(c, q, first, buffer);
    reply_array(c->reply, count);
    while (count > 0) {
        if (forward && !at.node->plain) {
            if ((count -= reply_listpack(c, at.p, count)) == 0)
                return;
            at.p = listpack_last(quicklist_data(at));
        } else {
            struct slice value = quicklist_get(at, text);
            reply_bulk(c->reply, value);
            if (!call_pace(c, work_cost(value.len)) || --count == 0)
                return;
        }
        const struct quicklist_node *before = at.node;
        at = forward ? quicklist_next(at) : quicklist_prev(at);
        if (at.node != before && at.node->compressed_bytes)
            call_pace(c, (uint32_t)(at.node->bytes / QUICKLIST_BYTES_PER_COST));
    }
}

void list_cut(struct call *c, struct quicklist *q, bool at_head, uint64_t count)
{
    struct pace pace = call_pacer(c);
    if (count > 0)
        quicklist_trim(q, at_head, count, &pace);
}

/* Replies to a change that has failed, but may have compressed or expanded nodes. */
static void change_failed(struct call *c, const struct aggregate *a)
{
    int64_t delta = (int64_t)list_mem_bytes(a->object) - (int64_t)a->mem_bytes_before;
    if (delta != 0)
        ks_converted(c->ks, a->key, list_encoding(a->object), delta);
    reply_error(c->reply, REPLY_OOM);
}

void cmd_llen(struct call *c)
{
    struct aggregate a;
    if (list_find(c, &c->keys[0], &a))
        reply_i64(c->reply, length_of(&a));
}

void cmd_lindex(struct call *c)
{
    struct aggregate a;
    int64_t index;
    char text[NUMBER_TEXT_SIZE];
    if (!list_find(c, &c->keys[0], &a))
        return;
    if (!a.object) {
        reply_null(c->reply);
        return;
    }
    const struct quicklist *q = elements_of(&a);
    if (!arg_i64(c, c->argv[2], &index) || call_is_long(c, list_distance(q, index)))
        return;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = list_seek(c, q, index, buffer);
    if (at.node)
        reply_bulk(c->reply, quicklist_get(at, text));
    else
        reply_null(c->reply);
}

void cmd_lset(struct call *c)
{
    struct aggregate a;
    int64_t index;
    if (!list_find(c, &c->keys[0], &a))
        return;
    if (!a.object) {
        reply_error(c->reply, REPLY_NO_KEY);
        return;
    }
    const struct quicklist *q = elements_of(&a);
    if (!arg_i64(c, c->argv[2], &index) || call_is_long(c, list_distance(q, index)))
        return;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct quicklist_pos at = list_seek(c, q, index, buffer);
    bool embedded = is_embedded(a.object);
    const void *before = a.object;
    size_t replaced_bytes = embedded && at.node ? (size_t)(listpack_skip(at.p) - at.p) : 0;
    if (!list_grow(c, &a, &c->argv[3], 1, replaced_bytes)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    if (a.object != before)
        at = quicklist_seek(elements_of(&a), index);
    aggregate_converted(c, &a);
    if (!at.node) {
        reply_error(c->reply, REPLY_OUT_OF_RANGE);
        return;
    }
    bool replaced = quicklist_replace(elements_of(&a), at, c->argv[3], list_fill(c));
    if (!replaced) {
        change_failed(c, &a);
        return;
    }
    list_close_shrunk(c, &a, "lset");
    reply_ok(c->reply);
}

/* Positions as LRANGE and LTRIM take them, within [0, length): how many elements they span. */
static uint64_t range_clamp(int64_t *start, int64_t stop, int64_t length)
{
    if (*start < 0)
        *start = *start + length < 0 ? 0 : *start + length;
    if (stop < 0)
        stop += length;
    if (stop >= length)
        stop = length - 1;
    return *start > stop ? 0 : (uint64_t)(stop - *start + 1);
}

/* False: an error was replied. */
static bool parse_range(struct call *c, int64_t *start, int64_t *stop)
{
    return arg_i64(c, c->argv[2], start) && arg_i64(c, c->argv[3], stop);
}

void cmd_lrange(struct call *c)
{
    struct aggregate a;
    int64_t start, stop;
    if (!parse_range(c, &start, &stop) || !list_find(c, &c->keys[0], &a))
        return;
    uint64_t count = range_clamp(&start, stop, length_of(&a));
    if (count == 0) {
        reply_array(c->reply, 0);
        return;
    }
    const struct quicklist *q = elements_of(&a);
    uint64_t cost = count + quicklist_range_cost(q, (size_t)start, count, WORK_ELEMENTS_MAX);
    if (!call_is_long(c, cost + list_distance(q, start)))
        list_reply_range(c, q, start, count, true);
}

/* Nodes that so many elements stand in, about. */
static uint64_t list_nodes(const struct quicklist *q, uint64_t elements)
{
    return (uint64_t)((unsigned __int128)elements * q->node_count / q->count);
}

void cmd_ltrim(struct call *c)
{
    struct aggregate a;
    int64_t start, stop;
    if (!parse_range(c, &start, &stop) || !list_find(c, &c->keys[0], &a))
        return;
    if (a.object) {
        struct quicklist *q = elements_of(&a);
        uint64_t kept = range_clamp(&start, stop, length_of(&a));
        uint64_t before = kept ? (uint64_t)start : q->count;
        uint64_t after = q->count - before - kept;
        uint64_t cost = list_nodes(q, before) + list_nodes(q, after);
        if (undo_logs_any() && undo_log_of(q)) /* the log copies the removed elements */
            cost += quicklist_range_cost(q, 0, before, WORK_ELEMENTS_MAX) +
                    quicklist_range_cost(q, before + kept, after, WORK_ELEMENTS_MAX);
        if (call_is_long(c, cost))
            return;
        list_cut(c, q, true, before);
        list_cut(c, q, false, after);
        if (before + after > 0) {
            list_close_shrunk(c, &a, "ltrim");
        } else {
            list_encoding_shrink(a.object, list_fill(c));
            aggregate_converted(c, &a);
            call_notify(c, NOTIFY_LIST, "ltrim", &c->keys[0]);
        }
    }
    reply_ok(c->reply);
}

/* ---- by value ---- */

/* A search for a value. It costs what it visits, so the call becomes long only on the way. */
struct search {
    struct call *call;
    struct quicklist_search in;
    uint32_t skipped_per_cost, read_cost;
    uint64_t matches;
    uint64_t visits_max;
    uint64_t excess_cost; /* the sum of search_excess() */
    bool has_removed;     /* the call can no longer be deferred */
    bool is_compressed;
};

/* Skipping elements of up to this mean size takes less than one cache miss each. */
#define SMALL_ELEMENT_BYTES 48

static struct search search_begin(struct call *c, const struct quicklist *q, struct slice value,
                                  bool forward, uint8_t *buffer)
{
    bool small = !q->expanded_kb && q->mem_bytes <= q->count * SMALL_ELEMENT_BYTES;
    return (struct search){.call = c,
                           .in.needle = listpack_needle(value),
                           .in.at = quicklist_read(q, forward ? 0 : -1, buffer),
                           .in.forward = forward,
                           .read_cost = quicklist_read_cost(q),
                           .is_compressed = q->expanded_kb > 0,
                           .skipped_per_cost = small ? WORK_LIMIT(4, 1) : 1,
                           .visits_max = q->count};
}

/* call_is_long() for a search that cannot end early. */
static bool search_of_all_is_long(const struct search *s)
{
    return call_is_long(s->call, s->visits_max / s->skipped_per_cost * s->read_cost);
}

/* Returns how much more than the list's mean an element of the current node costs to expand. */
static uint32_t search_excess(const struct search *s)
{
    const struct quicklist_node *n = s->in.at.node;
    if (likely_true(!n || !n->compressed_bytes))
        return 0;
    uint32_t cost = quicklist_node_cost(n) / n->count;
    return cost > s->read_cost ? cost - s->read_cost : 0;
}

/* Returns true if skipping count elements could expand a node that search_excess() never sees. */
static bool search_may_pass_node(const struct search *s, uint32_t count)
{
    const struct quicklist_node *n = s->in.at.node;
    if (likely_true(!s->is_compressed) || !n)
        return false;
    n = s->in.forward ? n->next : n->prev;
    return n && n->count < count;
}

/* Moves to the first match from s->in.at on. Returns false if there is none, if the call is
 * deferred, or if it may stop (call_pace()). */
static bool search_find(struct search *s)
{
    const uint32_t run = s->read_cost > 16 ? 1 : WORK_LIMIT(16, 1) * s->skipped_per_cost;
    bool found = false;
    while (!found && s->in.skipped + s->matches < s->visits_max) {
        uint64_t left = s->visits_max - s->in.skipped - s->matches;
        uint32_t excess = search_excess(s);
        bool singly = excess > 16 || search_may_pass_node(s, run);
        uint32_t most = singly ? 1 : left < run ? (uint32_t)left : run;
        uint32_t skipped = quicklist_skip_unequal(&s->in.at, &s->in.needle, s->in.forward, most);
        found = skipped < most;
        s->in.skipped += skipped;
        s->matches += found;
        s->excess_cost += (uint64_t)(skipped + found) * excess;
        uint64_t cost = (s->in.skipped / s->skipped_per_cost + s->matches) * s->read_cost;
        if ((!s->has_removed && call_is_long(s->call, cost + s->excess_cost)) ||
            !call_pace(s->call, (skipped + found) * (s->read_cost + excess)))
            return false;
    }
    return found;
}

/* The same, after the match at s->in.at. */
static bool search_find_next(struct search *s)
{
    s->in.at = s->in.forward ? quicklist_next(s->in.at) : quicklist_prev(s->in.at);
    return search_find(s);
}

/* Removes up to `most` matches and returns their number, which is 0 if the call is deferred. */
static uint64_t search_remove(struct search *s, struct quicklist *q, uint64_t most)
{
    if ((most >= q->count && search_of_all_is_long(s)) || !search_find(s))
        return 0;
    /* The call cannot be deferred after a removal, so a dry run takes the same steps first. */
    if (!call_is_held_to_end(s->call)) {
        struct search dry = *s;
        while (dry.matches < most && search_find_next(&dry))
            continue;
        if (call_is_deferred(s->call))
            return 0;
        most = dry.matches;
    }
    do {
        uint64_t left = most - s->matches + 1, skipped = s->in.skipped;
        uint32_t removed = quicklist_delete_equal(q, &s->in, left);
        s->has_removed = true;
        s->matches += removed - 1;
        call_pace(s->call, (2 * removed + (uint32_t)(s->in.skipped - skipped)) * s->read_cost);
    } while (s->matches < most && search_find(s));
    CHECK(!call_is_deferred(s->call));
    return s->matches;
}

void cmd_lrem(struct call *c)
{
    struct aggregate a;
    int64_t count;
    /* A primary may have taken the one number without a counterpart: for all, from the end. */
    int64_t least = call_is_applied(c) ? INT64_MIN : -INT64_MAX;
    if (!arg_range(c, c->argv[2], least, INT64_MAX, NULL, &count) || !list_find(c, &c->keys[0], &a))
        return;
    uint64_t removed = 0;
    if (a.object) {
        uint64_t most = count == 0 ? UINT64_MAX : count > 0 ? (uint64_t)count : 0 - (uint64_t)count;
        struct quicklist *q = elements_of(&a);
        uint8_t *buffer = QUICKLIST_BUFFER(q);
        struct search s = search_begin(c, q, c->argv[3], count >= 0, buffer);
        removed = search_remove(&s, q, most);
        if (call_is_deferred(c))
            return;
        if (removed > 0)
            list_close_shrunk(c, &a, "lrem");
    }
    reply_i64(c->reply, (int64_t)removed);
}

void cmd_linsert(struct call *c)
{
    struct aggregate a;
    bool after = slice_equal_word(c->argv[2], "after");
    if (!after && !slice_equal_word(c->argv[2], "before")) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (!list_find(c, &c->keys[0], &a))
        return;
    if (!a.object) {
        reply_i64(c->reply, 0);
        return;
    }
    const struct quicklist *q = elements_of(&a);
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct search s = search_begin(c, q, c->argv[3], true, buffer);
    bool found = search_find(&s), embedded = is_embedded(a.object);
    if (call_is_deferred(c))
        return;
    if (!list_grow(c, &a, &c->argv[4], 1, 0)) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    aggregate_converted(c, &a);
    if (!found) {
        reply_i64(c->reply, -1);
        return;
    }
    if (embedded)
        s.in.at = quicklist_seek(elements_of(&a), (int64_t)s.in.skipped);
    bool inserted = quicklist_insert(elements_of(&a), s.in.at, c->argv[4], after, list_fill(c));
    aggregate_close_event(c, &a, inserted, NOTIFY_LIST, "linsert");
    if (inserted)
        reply_i64(c->reply, length_of(&a));
    else
        change_failed(c, &a);
}

struct pos_args {
    int64_t rank;       /* which match is the first: 1 …; negative from the tail */
    int64_t count;      /* matches wanted, 0: all; -1: one, not as an array */
    int64_t length_max; /* elements to look at, 0: all */
};

/* False: an error was replied. */
static bool parse_pos(struct call *c, struct pos_args *p)
{
    *p = (struct pos_args){.rank = 1, .count = -1};
    for (uint32_t i = 3; i < c->argc; i += 2) {
        bool has_value = i + 1 < c->argc;
        if (has_value && slice_equal_word(c->argv[i], "rank")) {
            if (!arg_range(c, c->argv[i + 1], -INT64_MAX, INT64_MAX, NULL, &p->rank))
                return false;
            if (p->rank == 0) {
                reply_error(c->reply,
                            "ERR RANK can't be zero: use 1 to start from the first match, "
                            "2 from the second ... or use negative to start from the end "
                            "of the list");
                return false;
            }
        } else if (has_value && slice_equal_word(c->argv[i], "count")) {
            if (!arg_range(c, c->argv[i + 1], 0, INT64_MAX, "ERR COUNT can't be negative",
                           &p->count))
                return false;
        } else if (has_value && slice_equal_word(c->argv[i], "maxlen")) {
            if (!arg_range(c, c->argv[i + 1], 0, INT64_MAX, "ERR MAXLEN can't be negative",
                           &p->length_max))
                return false;
        } else {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    }
    return true;
}

/* Replies with the positions of matches and returns their number. It may defer the call. */
static uint64_t reply_positions(struct call *c, const struct quicklist *q, const struct pos_args *p)
{
    bool forward = p->rank > 0;
    uint64_t skip = (uint64_t)(forward ? p->rank : -p->rank) - 1;
    uint64_t wanted = p->count < 0 ? 1 : p->count > 0 ? (uint64_t)p->count : UINT64_MAX;
    uint64_t replied = 0;
    uint8_t *buffer = QUICKLIST_BUFFER(q);
    struct search s = search_begin(c, q, c->argv[2], forward, buffer);
    if (p->length_max > 0 && (uint64_t)p->length_max < s.visits_max)
        s.visits_max = (uint64_t)p->length_max;
    if (p->count == 0 && search_of_all_is_long(&s))
        return 0;
    for (bool found = search_find(&s); found; found = replied < wanted && search_find_next(&s)) {
        uint64_t before = s.in.skipped + s.matches - 1;
        if (s.matches <= skip)
            continue;
        reply_i64(c->reply, (int64_t)(forward ? before : q->count - 1 - before));
        replied++;
    }
    return replied;
}

void cmd_lpos(struct call *c)
{
    struct aggregate a;
    struct pos_args p;
    if (!parse_pos(c, &p) || !list_find(c, &c->keys[0], &a))
        return;
    if (p.count < 0) {
        if (!a.object || (reply_positions(c, elements_of(&a), &p) == 0 && !call_is_deferred(c)))
            reply_null(c->reply);
        return;
    }
    struct reply_deferred positions;
    reply_defer_begin(c->reply, &positions);
    uint64_t count = a.object ? reply_positions(c, elements_of(&a), &p) : 0;
    if (call_is_deferred(c))
        reply_defer_cancel(c->reply, &positions);
    else
        reply_defer_end(c->reply, &positions, '*', count);
}
