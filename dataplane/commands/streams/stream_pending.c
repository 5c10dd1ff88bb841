/* What is pending in a consumer group: XPENDING, XCLAIM, XAUTOCLAIM. */
#include <stdlib.h>
#include "families.h"
#include "propagate.h"
#include "stream_args.h"

/* Replies with the stream's group argv[2]; NULL: an error was replied. */
static struct xstream_group *group_find(struct call *c, struct aggregate *a)
{
    if (!aggregate_find_read(c, &c->keys[0], OBJ_STREAM, a))
        return NULL;
    struct xstream_group *g = a->object ? xstream_group_find(a->object, c->argv[2]) : NULL;
    if (!g)
        reply_no_group(c, c->keys[0].name, c->argv[2], "");
    return g;
}

static void reply_name(struct call *c, const struct xstream_consumer *consumer)
{
    reply_bulk(c->reply, slice_from(consumer->name, consumer->name_len));
}

/* ---- XPENDING ---- */

struct pending_args {
    struct xstream_id start, end;
    int64_t count, idle_ms;
    struct slice consumer; /* data NULL: of all */
};

/* False: an error was replied. */
static bool parse_pending(struct call *c, struct pending_args *p)
{
    uint32_t at = 3;
    *p = (struct pending_args){.consumer = slice_from(NULL, 0)};
    if (slice_equal_word(c->argv[3], "idle")) {
        if (!arg_i64(c, c->argv[4], &p->idle_ms))
            return false;
        if (c->argc < 8) {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
        at += 2;
    }
    if (!arg_i64(c, c->argv[at + 2], &p->count))
        return false;
    p->count = p->count < 0 ? 0 : p->count;
    if (!arg_stream_start(c, c->argv[at], &p->start) ||
        !arg_stream_end(c, c->argv[at + 1], &p->end))
        return false;
    if (at + 3 < c->argc)
        p->consumer = c->argv[at + 3];
    return true;
}

static void reply_summary(struct call *c, const struct xstream_group *g)
{
    struct reply_deferred consumers;
    uint64_t count = 0;
    reply_array(c->reply, 4);
    reply_i64(c->reply, (int64_t)g->pending.count);
    if (g->pending.count == 0) {
        reply_null(c->reply);
        reply_null(c->reply);
        reply_null_array(c->reply);
        return;
    }
    reply_stream_id(c->reply, xstream_key_id(ordered_row(ordered_map_first(&g->pending))->key));
    reply_stream_id(c->reply, xstream_key_id(ordered_row(ordered_map_last(&g->pending))->key));
    reply_defer_begin(c->reply, &consumers);
    for (struct ordered_pos at = ordered_map_first(&g->consumers); at.leaf; at = ordered_next(at)) {
        const struct xstream_consumer *consumer = ordered_row(at)->value;
        call_pace(c, 1);
        if (consumer->pending.count == 0)
            continue;
        reply_array(c->reply, 2);
        reply_name(c, consumer);
        reply_bulk_i64(c->reply, (int64_t)consumer->pending.count);
        count++;
    }
    reply_defer_end(c->reply, &consumers, '*', count);
}

static void reply_pending(struct call *c, const struct ordered_map *pending,
                          const struct pending_args *p)
{
    struct reply_deferred rows;
    int64_t count = 0, now = c->ks->now_ms;
    uint64_t cost = 0;
    reply_defer_begin(c->reply, &rows);
    for (struct ordered_pos at = ordered_map_seek(pending, xstream_key(p->start));
         at.leaf && count < p->count; at = ordered_next(at)) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        int64_t idle = (int64_t)((uint64_t)now - (uint64_t)nack->delivered_ms);
        if (xstream_id_compare(id, p->end) > 0)
            break;
        if (call_is_long(c, cost += 4)) {
            reply_defer_cancel(c->reply, &rows);
            return;
        }
        call_pace(c, 4);
        if (nack->consumer && p->idle_ms != 0 && idle < p->idle_ms)
            continue;
        reply_array(c->reply, 4);
        reply_stream_id(c->reply, id);
        reply_bulk(c->reply, stream_owner_name(nack));
        reply_i64(c->reply, !nack->consumer ? -1 : idle < 0 ? 0 : idle);
        reply_i64(c->reply, (int64_t)nack->deliveries);
        count++;
    }
    reply_defer_end(c->reply, &rows, '*', (uint64_t)count);
}

void cmd_xpending(struct call *c)
{
    struct aggregate a;
    struct pending_args p;
    bool summary = c->argc == 3;
    if (!summary && (c->argc < 6 || c->argc > 9)) {
        reply_error(c->reply, REPLY_SYNTAX);
        return;
    }
    if (!summary && !parse_pending(c, &p))
        return;
    const struct xstream_group *g = group_find(c, &a);
    if (!g)
        return;
    if (summary) {
        if (!call_is_long(c, g->consumers.count))
            reply_summary(c, g);
        return;
    }
    const struct ordered_map *pending = &g->pending;
    if (p.consumer.data) {
        const struct xstream_consumer *consumer = xstream_consumer_find(g, p.consumer);
        if (!consumer) {
            reply_array(c->reply, 0);
            return;
        }
        pending = &consumer->pending;
    }
    /* Any other range may end early, so reply_pending() finds out what it costs. */
    bool unbounded = xstream_id_compare(p.start, XSTREAM_ID_ZERO) == 0 &&
                     xstream_id_compare(p.end, XSTREAM_ID_MAX) == 0;
    uint64_t rows = (uint64_t)p.count < pending->count ? (uint64_t)p.count : pending->count;
    if (!unbounded || !call_is_long(c, 4 * rows))
        reply_pending(c, pending, &p);
}

/* ---- XCLAIM ---- */

struct claim_args {
    int64_t idle_ms, delivered_ms; /* -1: not given */
    int64_t deliveries;            /* -1: not given */
    struct xstream_id last_id;
    uint32_t ids_end; /* the ids are argv[5] up to this */
    bool force, just_id;
};

static bool claim_number(struct call *c, struct slice text, const char *error, int64_t *out)
{
    return arg_range(c, text, INT64_MIN, INT64_MAX, error, out);
}

/* The option at *at, which moves to its last word. False: an error was replied. */
static bool parse_claim_option(struct call *c, struct claim_args *a, uint32_t *at)
{
    struct slice word = c->argv[*at];
    if (slice_equal_word(word, "force"))
        return a->force = true;
    if (slice_equal_word(word, "justid"))
        return a->just_id = true;
    if (*at + 1 < c->argc) {
        struct slice next = c->argv[*at + 1];
        ++*at;
        if (slice_equal_word(word, "idle")) {
            bool taken = claim_number(c, next, "ERR Invalid IDLE option argument for XCLAIM",
                                      &a->delivered_ms);
            a->delivered_ms = (int64_t)((uint64_t)c->ks->now_ms - (uint64_t)a->delivered_ms);
            return taken;
        }
        if (slice_equal_word(word, "time"))
            return claim_number(c, next, "ERR Invalid TIME option argument for XCLAIM",
                                &a->delivered_ms);
        if (slice_equal_word(word, "retrycount"))
            return claim_number(c, next, "ERR Invalid RETRYCOUNT option argument for XCLAIM",
                                &a->deliveries);
        if (slice_equal_word(word, "lastid"))
            return arg_stream_id(c, next, &a->last_id);
    }
    reply_errorf(c->reply, "ERR Unrecognized XCLAIM option '%.*s'",
                 word.len < INT32_MAX ? (int)word.len : INT32_MAX, (const char *)word.data);
    return false;
}

static bool parse_claim(struct call *c, struct claim_args *a)
{
    struct xstream_id id;
    *a = (struct claim_args){.delivered_ms = -1, .deliveries = -1, .ids_end = 5};
    if (!claim_number(c, c->argv[4], "ERR Invalid min-idle-time argument for XCLAIM", &a->idle_ms))
        return false;
    while (a->ids_end < c->argc && stream_id_parse(c->argv[a->ids_end], 0, &id)) {
        a->ids_end++;
        call_pace(c, 1);
    }
    for (uint32_t at = a->ids_end; at < c->argc; at++) {
        if (!parse_claim_option(c, a, &at))
            return false;
    }
    /* A time that cannot be is now: the client's clock may be another. */
    if (a->delivered_ms < 0 || (a->delivered_ms > c->ks->now_ms && !call_is_applied(c)))
        a->delivered_ms = c->ks->now_ms;
    return true;
}

enum claimed { CLAIMED, NOT_CLAIMED, CLAIM_GONE, CLAIM_NO_MEMORY };

static bool idle_enough(struct call *c, const struct xstream_nack *nack, int64_t idle_ms)
{
    return idle_ms <= 0 || !nack->consumer ||
           (int64_t)((uint64_t)c->ks->now_ms - (uint64_t)nack->delivered_ms) >= idle_ms;
}

/* Who claims. A consumer that is not there yet is made for the first entry that it gets. */
struct claimer {
    struct aggregate *a;
    struct xstream_group *g;
    struct xstream_consumer *consumer;
    const struct claim_args *args;
    bool changed; /* the group */
    struct xstream_finder finder;
};

/* The pending entry to be handed over; NULL: there is none, or *result says that memory is short.
 */
static struct xstream_nack *claim_nack(struct call *c, struct claimer *by, struct xstream_id id,
                                       struct xstream_nack *nack, enum claimed *result)
{
    *result = NOT_CLAIMED;
    if (nack ? !idle_enough(c, nack, by->args->idle_ms) : !by->args->force)
        return NULL;
    *result = CLAIM_NO_MEMORY;
    if (!by->consumer)
        by->consumer = stream_consumer_get(c, by->a, by->g, c->argv[3]);
    if (!by->consumer)
        return NULL;
    if (!nack)
        return xstream_nack_new(by->a->object, by->g, id, by->consumer);
    return xstream_nack_assign(by->a->object, by->g, nack, id, by->consumer) ? nack : NULL;
}

/* An AOF rewrite or a slot migration of Redis or Valkey recreates each pending ID with FORCE and
 * JUSTID, even if its entry is deleted. For an ID that is pending, that command is a removal. */
static bool restores_pending(const struct call *c, const struct claimer *by,
                             const struct xstream_nack *nack)
{
    return !nack && by->args->force && by->args->just_id && call_is_applied(c);
}

/* Replies with the entry if it is claimed. An entry that is gone is pending no more. nack is NULL
 * if the ID is not pending. */
static enum claimed claim_one(struct call *c, struct claimer *by, struct xstream_id id,
                              struct xstream_nack *nack)
{
    struct xstream_entry e;
    enum claimed result;
    if (!restores_pending(c, by, nack) && !xstream_find(&by->finder, id, &e)) {
        const struct xstream_nack *gone = repl_is_on(c->worker) ? nack : NULL;
        if (gone && !gone->consumer) /* XCLAIM would need a consumer's name */
            by->changed |= stream_acknowledge(c, by->a, by->g, id);
        else if (gone)
            stream_says_pending(c, by->a->key, by->g, id, gone);
        by->changed |= xstream_nack_delete(by->a->object, by->g, id);
        return CLAIM_GONE;
    }
    nack = claim_nack(c, by, id, nack, &result);
    by->changed |= by->consumer != NULL;
    if (!nack)
        return result;
    by->consumer->active_ms = c->ks->now_ms;
    xstream_nack_time_set(by->g, nack, id, by->args->delivered_ms);
    if (by->args->deliveries >= 0)
        nack->deliveries = (uint64_t)by->args->deliveries;
    else if (!by->args->just_id)
        xstream_nack_count(nack);
    stream_says_pending(c, by->a->key, by->g, id, nack);
    if (by->args->just_id)
        reply_stream_id(c->reply, id);
    else
        reply_stream_entry(c, &e);
    return CLAIMED;
}

static void claimer_close(struct call *c, struct claimer *by)
{
    if (!by->consumer && call_is_applied(c) && c->argv[3].len > 0) {
        /* A replicated claim names a consumer that the primary has, even if the entry is gone. The
         * empty name stands for released entries. */
        size_t before = by->g->consumers.count;
        const struct xstream_consumer *consumer = stream_consumer_get(c, by->a, by->g, c->argv[3]);
        if (by->g->consumers.count != before) {
            by->changed = true;
            stream_says_consumer(c, by->a->key, by->g, consumer); /* for an import's replicas */
        }
    } else if (!by->consumer) {
        by->changed |= stream_consumer_visit(c, by->a, by->g, c->argv[3]);
    }
    aggregate_close(c, by->a, by->changed);
}

/* How many. */
static uint64_t claim_all(struct call *c, struct claimer *by)
{
    struct reply_deferred entries;
    uint64_t count = 0;
    enum claimed result = CLAIMED;
    reply_defer_begin(c->reply, &entries);
    for (uint32_t i = 5; i < by->args->ids_end && result != CLAIM_NO_MEMORY; i++) {
        struct xstream_id id = XSTREAM_ID_ZERO;
        stream_id_parse(c->argv[i], 0, &id);
        result = claim_one(c, by, id, xstream_nack_find(by->g, id));
        count += result == CLAIMED;
        call_pace(c, 4);
    }
    reply_defer_end(c->reply, &entries, '*', count);
    return count;
}

void cmd_xclaim(struct call *c)
{
    struct aggregate a;
    struct claim_args args;
    struct xstream_group *g = group_find(c, &a);
    if (!g || !parse_claim(c, &args))
        return;
    if (call_is_long(c, stream_lookups_cost(a.object, args.ids_end - 5)))
        return;
    bool advanced = xstream_id_compare(args.last_id, g->last_id) > 0;
    if (advanced)
        g->last_id = args.last_id;
    struct pace pace = call_pacer(c);
    struct claimer by = {&a, g, NULL, &args, advanced, {.stream = a.object, .pace = &pace}};
    bool claimed = claim_all(c, &by) > 0;
    claimer_close(c, &by);
    if (advanced && !claimed)
        stream_says_last_id(c, a.key, g);
    call_says_nothing(c);
}

/* ---- XAUTOCLAIM ---- */

/* So many pending entries are looked at for each that may be claimed. */
#define ATTEMPTS_PER_ENTRY 10
#define AUTOCLAIM_COUNT_MAX (INT64_MAX / 16)

struct autoclaim_args {
    struct claim_args claim;
    struct xstream_id start;
    int64_t count;
};

/* False: an error was replied. */
static bool parse_autoclaim(struct call *c, struct autoclaim_args *a)
{
    *a = (struct autoclaim_args){.count = 100,
                                 .claim = {.delivered_ms = c->ks->now_ms, .deliveries = -1}};
    if (!claim_number(c, c->argv[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM",
                      &a->claim.idle_ms) ||
        !arg_stream_start(c, c->argv[5], &a->start))
        return false;
    for (uint32_t at = 6; at < c->argc; at++) {
        if (slice_equal_word(c->argv[at], "justid")) {
            a->claim.just_id = true;
        } else if (at + 1 < c->argc && slice_equal_word(c->argv[at], "count")) {
            if (!arg_range(c, c->argv[++at], 1, AUTOCLAIM_COUNT_MAX, "ERR COUNT must be > 0",
                           &a->count))
                return false;
        } else {
            reply_error(c->reply, REPLY_SYNTAX);
            return false;
        }
    }
    return true;
}

/* A walk over what is pending: where it ends, and the entries that were gone. */
struct autoclaim {
    struct xstream_id next; /* zero: nothing is left */
    uint64_t claimed;
    struct xstream_id *gone;
    size_t gone_count, gone_size;
};

/* False: no memory. */
static bool gone_reserve(struct autoclaim *w)
{
    if (w->gone_count < w->gone_size)
        return true;
    size_t size = w->gone_size ? 2 * w->gone_size : 16;
    struct xstream_id *larger = realloc(w->gone, size * sizeof(*larger));
    if (!larger)
        return false;
    w->gone = larger;
    w->gone_size = size;
    return true;
}

/* Claims what may be claimed, into the reply. Positions do not survive a removal, ids do. */
static void autoclaim_walk(struct call *c, struct autoclaim *w, struct claimer *by,
                           const struct autoclaim_args *args)
{
    int64_t attempts = args->count * ATTEMPTS_PER_ENTRY;
    const struct ordered_map *pending = &by->g->pending;
    struct ordered_pos at = ordered_map_seek(pending, xstream_key(args->start));
    while (at.leaf && attempts-- > 0 && w->claimed + w->gone_count < (uint64_t)args->count) {
        struct xstream_id id = xstream_key_id(ordered_row(at)->key);
        struct xstream_nack *nack = ordered_row(at)->value;
        enum claimed result = gone_reserve(w) ? claim_one(c, by, id, nack) : CLAIM_NO_MEMORY;
        if (result == CLAIM_NO_MEMORY)
            break;
        if (result == CLAIM_GONE)
            w->gone[w->gone_count++] = id;
        w->claimed += result == CLAIMED;
        call_pace(c, 4);
        at = result == CLAIM_GONE ? ordered_map_seek(pending, xstream_key(id)) : ordered_next(at);
    }
    w->next = at.leaf ? xstream_key_id(ordered_row(at)->key) : XSTREAM_ID_ZERO;
}

/* The cursor stands before the entries, and is known after them. */
static void autoclaim(struct call *c, struct claimer *by, const struct autoclaim_args *args)
{
    struct autoclaim w = {.gone = NULL};
    struct reply_deferred entries;
    struct outbuf *out = c->reply->out;
    reply_defer_begin(c->reply, &entries);
    autoclaim_walk(c, &w, by, args);
    c->reply->out = out;
    reply_array(c->reply, 3);
    reply_stream_id(c->reply, w.next);
    c->reply->out = &entries.inner;
    reply_defer_end(c->reply, &entries, '*', w.claimed);
    reply_array(c->reply, w.gone_count);
    for (size_t i = 0; i < w.gone_count; i++) {
        reply_stream_id(c->reply, w.gone[i]);
        call_pace(c, 1);
    }
    free(w.gone);
}

/* Returns how many pending entries autoclaim_walk() visits at most, up to what is long anyway. */
static uint64_t autoclaim_visits(const struct call *c, const struct xstream_group *g,
                                 const struct autoclaim_args *args)
{
    int64_t visits = 0, idle = 0;
    for (struct ordered_pos at = ordered_map_seek(&g->pending, xstream_key(args->start));
         at.leaf && idle < args->count && visits < args->count * ATTEMPTS_PER_ENTRY &&
         visits * STREAM_LOOKUP_COST <= WORK_ELEMENTS_MAX;
         at = ordered_next(at), visits++) {
        const struct xstream_nack *nack = ordered_row(at)->value;
        int64_t idle_ms = (int64_t)((uint64_t)c->ks->now_ms - (uint64_t)nack->delivered_ms);
        idle += idle_ms >= args->claim.idle_ms;
    }
    return (uint64_t)visits;
}

void cmd_xautoclaim(struct call *c)
{
    struct aggregate a;
    struct autoclaim_args args;
    if (!parse_autoclaim(c, &args))
        return;
    struct xstream_group *g = group_find(c, &a);
    if (!g)
        return;
    if (call_is_long(c, stream_lookups_cost(a.object, autoclaim_visits(c, g, &args))))
        return;
    struct pace pace = call_pacer(c);
    struct claimer by = {&a, g, NULL, &args.claim, false, {.stream = a.object, .pace = &pace}};
    autoclaim(c, &by, &args);
    claimer_close(c, &by);
    call_says_nothing(c);
}
