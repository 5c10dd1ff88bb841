/* CLUSTER SLOT-STATS: statistics of the slots that this node, or its primary, serves. */
#include <stdlib.h>
#include "aggregate.h"
#include "clock.h"
#include "cluster_cmd.h"
#include "cluster_view.h"
#include "families.h"
#include "hash_slots.h"
#include "numbers.h"
#include "slot_stats.h"

enum metric { METRIC_KEYS, METRIC_CPU, METRIC_IN, METRIC_OUT, METRICS };
static const char *const metric_names[METRICS] = {"key-count", "cpu-usec", "network-bytes-in",
                                                  "network-bytes-out"};

struct slot_row {
    uint64_t values[METRICS];
    uint16_t slot;
};

struct slot_query {
    unsigned first, last;
    unsigned metrics; /* number of metrics that are collected */
    enum metric order;
    bool ordered, ascending;
    size_t limit;
};

/* ---- arguments ---- */

static bool parse_slot(struct call *c, struct slice word, unsigned *slot)
{
    int64_t number;
    if (!parse_i64(word, &number) || number < 0 || number >= SLOTS) {
        reply_error(c->reply, "ERR Invalid or out of range slot");
        return false;
    }
    *slot = (unsigned)number;
    return true;
}

static bool parse_range(struct call *c, struct slot_query *q)
{
    if (!parse_slot(c, c->argv[3], &q->first) || !parse_slot(c, c->argv[4], &q->last))
        return false;
    if (q->first <= q->last)
        return true;
    reply_errorf(c->reply, "ERR Start slot number %u is greater than end slot number %u", q->first,
                 q->last);
    return false;
}

static bool parse_limit(struct call *c, struct slice word, struct slot_query *q)
{
    int64_t limit;
    if (!parse_i64(word, &limit) || limit < 1 || limit > SLOTS) {
        reply_error(c->reply,
                    "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).");
        return false;
    }
    q->limit = (size_t)limit;
    return true;
}

static bool parse_order(struct call *c, struct slot_query *q)
{
    bool has_limit = false, has_direction = false;
    while (q->order < q->metrics && !slice_equal_word(c->argv[3], metric_names[q->order]))
        q->order++;
    if (q->order == q->metrics) {
        reply_error(c->reply, "ERR Unrecognized sort metric for ORDERBY.");
        return false;
    }
    for (uint32_t i = 4; i < c->argc; i++) {
        bool limits = slice_equal_word(c->argv[i], "limit") && i + 1 < c->argc;
        bool up = slice_equal_word(c->argv[i], "asc");
        if (!limits && !up && !slice_equal_word(c->argv[i], "desc")) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        if (limits ? has_limit : has_direction) {
            reply_error(c->reply, "ERR Multiple filters of the same type are disallowed.");
            return false;
        }
        if (limits && !parse_limit(c, c->argv[++i], q))
            return false;
        has_limit |= limits;
        has_direction |= !limits;
        q->ascending |= up;
    }
    return true;
}

static bool parse(struct call *c, struct slot_query *q)
{
    bool counts = c->worker->config->cluster_slot_stats_enabled;
    *q = (struct slot_query){.last = SLOTS - 1, .limit = SLOTS, .metrics = counts ? METRICS : 1};
    q->ordered = slice_equal_word(c->argv[2], "orderby");
    if (q->ordered)
        return parse_order(c, q);
    if (c->argc == 5 && slice_equal_word(c->argv[2], "slotsrange"))
        return parse_range(c, q);
    command_reply_unknown_sub(c);
    return false;
}

/* ---- result rows ---- */

static void row_fill(const struct call *c, const struct slot_query *q, unsigned slot,
                     struct slot_row *row)
{
    *row = (struct slot_row){.slot = (uint16_t)slot};
    row->values[METRIC_KEYS] = ks_hash_slot_total(c->ks->shared, row->slot);
    if (q->metrics == 1)
        return;
    struct slot_costs costs = slot_stats_sum(c->worker->node, row->slot);
    row->values[METRIC_CPU] = (uint64_t)((double)costs.cycles * 1e6 / (double)clock_tsc_hz());
    row->values[METRIC_IN] = costs.bytes_in;
    row->values[METRIC_OUT] = costs.bytes_out;
}

static bool comes_first(const struct slot_query *q, const struct slot_row *a,
                        const struct slot_row *b)
{
    uint64_t of_a = a->values[q->order], of_b = b->values[q->order];
    return of_a == of_b || (of_a < of_b) == q->ascending;
}

/* Bottom-up merge sort, which is stable: slots with equal values stay in slot order. Returns the
 * buffer, from or to, that holds the result. */
static struct slot_row *rows_sort(struct call *c, const struct slot_query *q, struct slot_row *from,
                                  struct slot_row *to, size_t count)
{
    for (size_t run = 1; run < count; run *= 2) {
        for (size_t at = 0; at < count; at += 2 * run) {
            size_t middle = count - at < run ? count : at + run;
            size_t end = count - at < 2 * run ? count : at + 2 * run;
            size_t a = at, b = middle;
            for (size_t i = at; i < end; i++) {
                bool left = b == end || (a < middle && comes_first(q, &from[a], &from[b]));
                to[i] = from[left ? a++ : b++];
                call_pace(c, 1);
            }
        }
        struct slot_row *swap = from;
        from = to;
        to = swap;
    }
    return from;
}

static void row_reply(struct call *c, const struct slot_query *q, const struct slot_row *row)
{
    reply_array(c->reply, 2);
    reply_i64(c->reply, row->slot);
    reply_map(c->reply, q->metrics);
    for (unsigned i = 0; i < q->metrics; i++) {
        reply_bulk_str(c->reply, metric_names[i]);
        reply_i64(c->reply, (int64_t)row->values[i]);
    }
}

void cmd_cluster_slot_stats(struct call *c)
{
    struct slot_query q;
    if (!cluster_is_enabled(c) || !parse(c, &q))
        return;
    uint32_t cost = 1 + (q.metrics > 1 ? c->worker->node->lcore_count : 0);
    size_t slots = q.last - q.first + 1, count = 0;
    if (call_is_long(c, slots * cost))
        return;
    struct slot_row *buffer = malloc(2 * slots * sizeof(*buffer)), *rows = buffer;
    if (!buffer) {
        reply_error(c->reply, REPLY_OOM);
        return;
    }
    for (unsigned slot = q.first; slot <= q.last; slot++) {
        if (cluster_serves_slot(c, slot))
            row_fill(c, &q, slot, &buffer[count++]);
        call_pace(c, cost);
    }
    if (q.ordered)
        rows = rows_sort(c, &q, buffer, buffer + slots, count);
    count = count < q.limit ? count : q.limit;
    reply_array(c->reply, count);
    for (size_t i = 0; i < count; i++) {
        row_reply(c, &q, &rows[i]);
        call_pace(c, 2);
    }
    free(buffer);
}
