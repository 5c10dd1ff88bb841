#include "list_history.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "stored.h"

#define VALUES_MAX 1000000

struct restart {
    const struct server *node;
    uint64_t time_ns;
    uint64_t killed_ns; /* 0: list_history_note_kill() has not preceded it */
    struct text list;   /* in its files */
};

struct resync {
    const struct server *replica, *source;
    uint64_t time_ns;
};

static uint64_t killed_ns[NODES_MAX]; /* until the node's next start */
static struct text resyncs;           /* struct resync */

static struct {
    struct text operations; /* struct operation */
    struct text restarts;   /* struct restart, in this episode */
} histories[TAGS];

/* 0: not seen yet. */
static struct {
    unsigned position, predecessor;
} values[VALUES_MAX];

unsigned list_value(const struct text *list, size_t index)
{
    unsigned value = 0;
    for (size_t i = index * DIGITS; i < (index + 1) * DIGITS; i++)
        value = value * 10 + (unsigned)(list->data[i] - '0');
    return value < VALUES_MAX ? value : 0;
}

bool list_contains(const struct text *list, const struct operation *op)
{
    return op->length == 0 ||
           (op->length <= list->len / DIGITS && list_value(list, op->length - 1) == op->value);
}

const char *list_subject(unsigned tag)
{
    static char key[16];
    snprintf(key, sizeof(key), "{%c}list", 'a' + tag);
    failure_subject(key);
    return key;
}

static bool agrees(unsigned *known, size_t seen)
{
    if (*known == 0)
        *known = (unsigned)seen;
    return *known == seen;
}

void list_observe(const struct server *n, const char *where, unsigned tag, const struct text *list)
{
    for (unsigned i = 0, before = 0, value; i < list->len / DIGITS; i++, before = value) {
        value = list_value(list, i);
        if (value == 0 || !agrees(&values[value].position, i + 1) ||
            !agrees(&values[value].predecessor, before))
            fail("corrupt list",
                 "%s in %s of %s has %u at position %u after %u, not at %u after %u",
                 list_subject(tag), where, n->name, value, i + 1, before, values[value].position,
                 values[value].predecessor);
    }
}

void list_observe_files(const struct server *n, unsigned tag, const struct text *list)
{
    if (!n->has_changed_bit) /* stored.c does not verify checksums */
        list_observe(n, "the files", tag, list);
}

[[noreturn]] static void anomaly(const char *kind, const struct operation *op)
{
    fail(kind, "%s: the %s %u on %s from %.6f to %.6f left %zu elements", list_subject(op->tag),
         op->appends ? "append of" : "read up to", op->value, op->node->name,
         (double)op->start_ns / SECONDS, (double)op->end_ns / SECONDS, op->length);
}

void list_history_add(const struct operation *op)
{
    if (op->result == DONE && !agrees(&values[op->value].position, op->length))
        anomaly("moved write", op);
    if (op->result == DONE || (op->appends && op->result == UNKNOWN))
        text_append(&histories[op->tag].operations, (char *)op, sizeof(*op));
}

/* ---- excuses ---- */

void list_history_restart(const struct server *n)
{
    for (unsigned tag = 0; tag < TAGS && !n->is_arbiter; tag++) {
        struct restart r = {n, now_ns, killed_ns[n - nodes], {0}};
        (has(aof) ? stored_in_aof : stored_in_rdb)(n, AFTER_KILL, tag, &r.list);
        list_observe_files(n, tag, &r.list);
        text_append(&histories[tag].restarts, (char *)&r, sizeof(r));
    }
    killed_ns[n - nodes] = 0;
}

void list_history_note_kill(const struct server *n)
{
    killed_ns[n - nodes] = now_ns;
}

void list_history_note_resync(const struct server *replica, const struct server *source)
{
    struct resync r = {replica, source, now_ns};
    text_append(&resyncs, (char *)&r, sizeof(r));
}

/* Returns true for a plain read whose node was then killed, has started without the last value
 * shown, and has led since. If the append of a lost value was acknowledged, that append fails. */
static bool has_shown_unwritten(const struct operation *op)
{
    const struct text *all = &histories[op->tag].restarts;
    for (size_t i = 0; op->is_plain_read && i < all->len / sizeof(struct restart); i++) {
        const struct restart *r = (struct restart *)all->data + i;
        if (r->node == op->node && r->killed_ns > op->start_ns &&
            r->node->primary_until_ns > r->time_ns && !list_contains(&r->list, op))
            return true;
    }
    return false;
}

void list_history_handover(const struct server *n)
{
    for (unsigned tag = 0; tag < TAGS; tag++) {
        struct text *all = &histories[tag].restarts;
        struct restart *restarts = (struct restart *)all->data;
        size_t kept = 0;
        for (size_t i = 0; i < all->len / sizeof(*restarts); i++)
            if (restarts[i].node != n || n->primary_until_ns > restarts[i].time_ns)
                restarts[kept++] = restarts[i];
        all->len = kept * sizeof(*restarts);
    }
}

/* Returns true if a node has started without the operation, and has led the list's shard since. */
static bool is_rolled_back(const struct operation *op, const struct server *shard)
{
    const struct text *all = &histories[op->tag].restarts;
    for (size_t i = 0; i < all->len / sizeof(struct restart); i++) {
        const struct restart *r = (struct restart *)all->data + i;
        if (r->time_ns > op->start_ns && r->node->primary_until_ns > r->time_ns &&
            (r->node->shard == shard || slots_migrate) && !list_contains(&r->list, op))
            return true;
    }
    return false;
}

static bool has_started_without(const struct server *n, const struct operation *op,
                                uint64_t before_ns)
{
    const struct text *all = &histories[op->tag].restarts;
    for (size_t i = 0; i < all->len / sizeof(struct restart); i++) {
        const struct restart *r = (struct restart *)all->data + i;
        if (r->node == n && r->time_ns > op->start_ns && r->time_ns < before_ns &&
            !list_contains(&r->list, op))
            return true;
    }
    return false;
}

/* A replica may give up its copy for that of a source which still has the operation. */
static bool has_lost(const struct server *n, const struct operation *op)
{
    for (size_t i = 0; i < resyncs.len / sizeof(struct resync); i++) {
        const struct resync *r = (struct resync *)resyncs.data + i;
        if (r->replica == n && r->time_ns > op->start_ns && r->time_ns > episode_start_ns &&
            !has_started_without(r->source, op, r->time_ns))
            return true;
    }
    return has_started_without(n, op, NEVER);
}

/* Each episode begins with all nodes in sync. */
static bool all_holders_have_lost(const struct operation *op, const struct server *shard)
{
    each_node (n) {
        bool was_member = n == op->node || op->members >> (n - nodes) & 1;
        bool has_held = op->settled ? n->shard == shard && n->is_listed : was_member;
        if (has_held && !n->has_moved && !has_lost(n, op))
            return false;
    }
    return true;
}

/* By default, a write is lost only if every node that stored it has lost it. In an asynchronous
 * shard, a failover excuses only the primary that it has replaced, and a crash only what its files
 * lack. */
static bool is_excused(const struct operation *op, const struct server *shard)
{
    bool rolled_back = is_rolled_back(op, shard);
    if (shards_are_protected())
        return allowed_loss == LOSES_ANYTHING && rolled_back &&
               (slots_migrate || all_holders_have_lost(op, shard));
    if (allowed_loss == LOSES_ANYTHING && rolled_back)
        return true;
    if (has(reconcile) && op->node->deposed_ns <= op->start_ns)
        return false;
    return allowed_loss >= LOSES_RECENT && !op->settled && (!op->confirmed || rolled_back) &&
           op->node->replaced_ns > op->start_ns;
}

/* ---- the check ---- */

/* An operation must see every one that had ended when it started. */
static void order_check(const struct operation *op, const struct operation *other,
                        const struct operation *end)
{
    for (; other < end; other++)
        if (other->end_ns < op->start_ns && other->result == DONE && !other->forgiven &&
            other->length > op->length - op->appends)
            anomaly(op->appends ? "reordered write" : "stale read", op);
}

void list_history_check(unsigned tag, const struct text *final)
{
    struct operation *ops = (struct operation *)histories[tag].operations.data;
    struct operation *end = ops + histories[tag].operations.len / sizeof(*ops);
    size_t found = 0;
    for (struct operation *op = ops; op < end; op++) {
        if (op->result == UNKNOWN)
            op->length = values[op->value].position;
        op->forgiven |= is_excused(op, end[-1].node->shard) || has_shown_unwritten(op);
    }
    for (struct operation *op = ops; op < end; op++) {
        bool present = list_contains(final, op) && (op->length > 0 || !op->appends);
        found += present && op->appends;
        if (!op->forgiven && !present && op->result == DONE)
            anomaly(op->appends ? "lost write" : "undone read", op);
        if (!op->forgiven && present && !op->settled)
            order_check(op, ops, end);
        op->settled = true;
    }
    if (found != final->len / DIGITS)
        fail("invented write", "%s has %zu elements that no client appended, or that were refused",
             list_subject(tag), final->len / DIGITS - found);
    histories[tag].restarts.len = 0;
}
