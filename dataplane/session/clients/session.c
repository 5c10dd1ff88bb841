#include "session.h"
#include <stdlib.h>
#include "check.h"
#include "client_memory.h"
#include "client_names.h"
#include "client_stats.h"
#include "fanout.h"
#include "gather.h"
#include "hot.h"
#include "import_session.h"
#include "log.h"
#include "monitor.h"
#include "priority_subnets.h"
#include "reserve.h"
#include "session_private.h"
#include "subscribe.h"
#include "tracking.h"
#include "transaction.h"
#include "upcalls.h"

#define TRASH_PIECE 256 /* some 20 µs */
#define SUBSCRIPTIONS_PIECE 128

static_assert(sizeof(struct session) <= 160, "a size of jemalloc's");

struct session_list *session_list_new(void)
{
    struct session_list *l = must_calloc(1, sizeof(*l));
    MUST(l->memory = client_memory_new());
    MUST(l->fanouts = fanouts_new());
    l->input.shared = true;
    resp_parser_init(&l->input.parser);
    return l;
}

static void list_add(struct session_list *l, struct session *s)
{
    s->next = NULL;
    s->prev = l->last;
    if (l->last)
        l->last->next = s;
    else
        l->first = s;
    l->last = s;
    if (!l->peers.unindexed)
        l->peers.unindexed = s;
    MUST(chain_table_add(&l->by_id, &s->by_id));
}

static void list_remove(struct session_list *l, struct session *s)
{
    if (l->cron_next == s)
        l->cron_next = s->next;
    peer_index_remove(&l->peers, s);
    for (struct session_walk *walk = l->walks; walk; walk = walk->link) {
        if (walk->next == s)
            walk->next = s->next;
    }
    if (s->prev)
        s->prev->next = s->next;
    else
        l->first = s->next;
    if (s->next)
        s->next->prev = s->prev;
    else
        l->last = s->prev;
    chain_table_remove(&l->by_id, &s->by_id);
}

/* ---- what the stream tells ---- */

void session_wake_unless_parked(struct session *s)
{
    /* The node of commands/replayer.h has neither a control thread nor an lcore to wake. */
    if (likely_false(s->flags & SESSION_PRIMARY) && !s->worker->node->control)
        return;
    if (!(s->flags & (SESSION_CLOSING | SESSION_PARKED)))
        upcalls.session_wake(s);
}

static hot_noinline void readable_slowly(struct session *s)
{
    if (session_reads_ahead(s))
        upcalls.session_wake(s);
    else
        session_wake_unless_parked(s);
}

static void on_readable(struct stream *stream)
{
    struct session *s = stream->user;
    if (likely_false(s->flags & (SESSION_PRIMARY | SESSION_CLOSING | SESSION_PARKED)))
        readable_slowly(s);
    else
        upcalls.session_wake(s);
}

static void on_drained(struct stream *stream)
{
    struct session *s = stream->user;
    if (s->output_watch)
        session_check_output(s);
}

static void on_eof(struct stream *stream)
{
    struct session *s = stream->user;
    s->flags |= SESSION_EOF;
    if (session_reads_ahead(s)) {
        session_close(s, true);
        session_blocking_cancel(s);
    } else {
        session_wake_unless_parked(s);
    }
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    struct session *s = stream->user;
    s->stream = NULL;
    s->reply.muted = true;
    session_close(s, false);
    session_blocking_cancel(s);
}

static const struct stream_user_ops session_stream_ops = {
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

/* ---- life ---- */

bool stream_has_priority(const struct stream *stream, const struct config *config)
{
    char peer[STREAM_NAME_SIZE];
    if (config->priority_subnets[0] == '\0')
        return false;
    stream->ops->name_peer(stream, peer);
    return priority_subnets_include(config->priority_subnets,
                                    stream->kind == STREAM_UNIX ? NULL : peer);
}

static void client_uncount(struct node *node, bool priority)
{
    if (priority)
        atomic_fetch_sub_explicit(&node->priority_count, 1, memory_order_relaxed);
    atomic_fetch_sub_explicit(&node->client_count, 1, memory_order_relaxed);
}

/* The two counters are not read together, so the limit for ordinary clients can be off by the
 * priority clients that connect concurrently. A reserved connection depends only on priority_count:
 * it is available even if ordinary clients were above their limit when it was configured. */
static bool client_admit(struct worker *w, bool priority)
{
    struct node *node = w->node;
    int64_t max = w->config->maxclients, reserved = priority_reserved(w->config);
    int64_t all = atomic_fetch_add_explicit(&node->client_count, 1, memory_order_relaxed);
    int64_t prioritized =
        atomic_fetch_add_explicit(&node->priority_count, priority, memory_order_relaxed);
    if (priority ? all < max || prioritized < reserved
                 : all < max && all - prioritized < max - reserved)
        return true;
    client_uncount(node, priority);
    return false;
}

#define REFUSAL_LOG_INTERVAL_US 60000000

static void client_refuse(struct worker *w, struct stream *stream)
{
    static const char text[] = "-ERR max number of clients reached\r\n";
    metric_inc(connections_rejected);
    if (w->now_us >= w->sessions->refusal_log_due_us) {
        w->sessions->refusal_log_due_us = w->now_us + REFUSAL_LOG_INTERVAL_US;
        log_warning("Refusing clients: maxclients (%lld) is reached. rejected_connections in INFO "
                    "counts them%s",
                    (long long)w->config->maxclients,
                    priority_reserved(w->config) > 0 ? ". maxclients-reserved counts as used" : "");
    }
    stream->user = NULL;
    outbuf_append(&stream->out, text, sizeof(text) - 1);
    stream->ops->kick(stream);
    stream->ops->close(stream);
}

static struct session *session_make(struct worker *w, struct stream *stream)
{
    struct session *s = must_calloc(1, sizeof(*s));
    metric_inc(connections_received);
    s->stream = stream;
    s->worker = w;
    s->reply = (struct reply){.out = &stream->out, .protocol = 2, .errors = w->errors};
    s->input = &w->sessions->input;
    session_log_out(s);
    s->last_command = SESSION_NO_COMMAND;
    if (stream->kind == STREAM_UNIX)
        s->flags |= SESSION_UNIX;
    s->id = 1 + atomic_fetch_add_explicit(&w->node->next_client_id, 1, memory_order_relaxed);
    s->created_s = (uint32_t)(w->now_us / 1000000);
    s->last_active_us = w->now_us & SESSION_TIME_MASK;
    stream->user = s;
    stream->user_ops = &session_stream_ops;
    list_add(w->sessions, s);
    return s;
}

struct session *session_new(struct worker *w, struct stream *stream)
{
    bool priority = stream_has_priority(stream, w->config);
    if (client_admit(w, priority)) {
        stream->out.may_fail = true; /* session_flush() closes the client then */
        struct session *s = session_make(w, stream);
        s->flags |= priority ? SESSION_PRIORITY : 0;
        return s;
    }
    metric_add(connections_rejected_priority, priority);
    client_refuse(w, stream);
    return NULL;
}

struct session *session_new_primary(struct worker *w, struct stream *stream)
{
    atomic_fetch_add_explicit(&w->node->client_count, 1, memory_order_relaxed);
    struct session *s = session_make(w, stream);
    s->flags |= SESSION_PRIMARY | SESSION_AUTHENTICATED | SESSION_REPLY_OFF;
    meter_drop(s);
    s->reply.muted = true;
    return s;
}

void session_close(struct session *s, bool after_reply)
{
    if (after_reply)
        s->flags |= SESSION_CLOSE_AFTER_REPLY;
    else
        s->flags &= ~(uint32_t)SESSION_CLOSE_AFTER_REPLY;
    if (after_reply)
        client_memory_update(s); /* its last replies are not flushed; this may evict it */
    if (s->flags & SESSION_CLOSING)
        return;
    s->flags |= SESSION_CLOSING;
    client_memory_forget(s);
    s->closing_next = s->worker->sessions->closing;
    s->worker->sessions->closing = s;
}

/* ---- reply modes and totals ---- */

void session_reply_mode_apply(struct session *s)
{
    s->reply.muted =
        !s->stream || s->flags & (SESSION_REPLY_OFF | SESSION_REPLY_SKIP | SESSION_REPLICA);
}

void session_reply_mode_advance(struct session *s)
{
    s->flags &= ~(uint32_t)SESSION_REPLY_SKIP;
    if (s->flags & SESSION_REPLY_SKIP_NEXT) {
        s->flags &= ~(uint32_t)SESSION_REPLY_SKIP_NEXT;
        s->flags |= SESSION_REPLY_SKIP;
    }
    session_reply_mode_apply(s);
}

struct session_totals session_totals(const struct node *node)
{
    struct session_totals totals = {0};
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct session_list *l = node->workers[i]->sessions;
        totals.subscribers += atomic_load_explicit(&l->subscribers, memory_order_relaxed);
        totals.watchers += atomic_load_explicit(&l->watchers, memory_order_relaxed);
    }
    return totals;
}

/* ---- its end ---- */

void session_reset(struct session *s)
{
    transaction_discard(s);
    subscriptions_drop(s);
    tracking_end(s);
    monitor_remove(s);
    (void)client_attr_set(s, CLIENT_NAME, slice_from(NULL, 0)); /* its library stays the same */
    session_log_out(s);
    s->reply.protocol = 2;
    s->database = 0;
    s->flags &=
        ~(uint32_t)(SESSION_REPLY_OFF | SESSION_REPLY_SKIP_NEXT | SESSION_NO_EVICT |
                    SESSION_ASKING | SESSION_READONLY | SESSION_NO_TOUCH | SESSION_HEARS_MOVES);
}

void stream_discard_input(struct stream *stream)
{
    struct slice piece;
    while ((piece = stream->ops->peek(stream)).len > 0)
        stream->ops->consume(stream, piece.len);
}

/* In order: what is queued is sent, then FIN, which is repeated until it arrives. Bytes that nobody
 * will read are taken first, for a TCP that closes over unread bytes resets (RFC 1122, 4.2.2.13).
 */
void stream_end_in_order(struct stream *stream)
{
    stream_discard_input(stream);
    stream->ops->close(stream);
}

static void session_end(struct session *s)
{
    static const struct park_reason for_ever = {.cancel = NULL};
    struct session_list *l = s->worker->sessions;
    bool unfinished = session_is_suspended(s);
    session_park_cancel(s);
    /* The owners below take an unparked session's command as complete. A replica would then count
     * a cancelled write in its offset. */
    if (unfinished)
        session_park(s, &for_ever, NULL);
    meter_drop(s);
    transaction_discard(s);
    subscriptions_drop(s);
    tracking_end(s);
    monitor_remove(s);
    if (s->flags & SESSION_REPLCONF)
        upcalls.replica_session_ended(s);
    if (session_imports(s))
        upcalls.import->ended(s);
    if (session_is_gated(s))
        held_replies_free(s);
    list_remove(l, s);
    client_uncount(s->worker->node, s->flags & SESSION_PRIORITY);
    if (s->stream) {
        s->stream->user = NULL;
        if (!(s->flags & SESSION_CLOSE_AFTER_REPLY))
            s->stream->ops->abort(s->stream);
        else if (!client_memory_adopt(s))
            stream_end_in_order(s->stream);
    }
    session_input_free(s);
    client_attrs_drop(s);
    client_stats_drop(s);
    free(s);
}

bool session_reap(struct worker *w)
{
    struct session **place = &w->sessions->closing;
    uint32_t budget = SUBSCRIPTIONS_PIECE;
    bool more = false;
    w->sessions->rounds++;
    if (likely_false(w->sessions->trash != NULL))
        transaction_trash_free(w->sessions, TRASH_PIECE);
    if (likely_false(w->sessions->held != NULL))
        sessions_readmit_held(w->sessions); /* before closing ones among them are freed */
    if (likely_false(w->sessions->meters.parked > 0))
        meters_resume(w);
    if (likely_false(w->sessions->orphans_evicted))
        client_memory_sweep(w);
    while (likely_false(*place != NULL)) {
        struct session *s = *place;
        session_blocking_cancel(s);
        bool waits = s->flags & SESSION_READABLE || session_is_kept(s) ||
                     (session_is_gated(s) && held_replies_linger(s));
        if (waits || !subscriptions_drop_some(s, &budget)) {
            place = &s->closing_next;
            more |= !waits;
            continue;
        }
        *place = s->closing_next;
        session_end(s);
        client_memory_freed(w);
    }
    return more || w->sessions->trash != NULL;
}

void session_list_free(struct session_list *l)
{
    if (!l)
        return;
    while (l->first) {
        l->first->stream = NULL;
        client_memory_forget(l->first);
        session_end(l->first);
    }
    transaction_trash_free(l, UINT32_MAX);
    client_memory_free(l->memory);
    fanouts_free(l->fanouts);
    free(l);
}

/* ---- from time to time ---- */

bool sessions_are_scarce(const struct worker *w)
{
    int64_t clients = atomic_load_explicit(&w->node->client_count, memory_order_relaxed);
    return 2 * clients >= w->config->maxclients - w->config->maxclients_reserved;
}

/* A client that has timed out looks like one that has half-closed and awaits its replies. While the
 * disk is stalled, such clients would take every connection. */
static bool has_given_up(struct session *s)
{
    return (session_is_gated(s) || session_is_postponed(s)) && sessions_are_scarce(s->worker) &&
           session_probe_eof(s);
}

static void cron_one(struct session *s)
{
    struct worker *w = s->worker;
    if (likely_false(w->write_limits & WRITES_STALLED) && has_given_up(s))
        session_close_dropping_held(s);
    if (s->flags & SESSION_CLOSING)
        return;
    if (s->flags & SESSION_PARKED && pause_now(w) < s->park_reason->pause)
        session_unpark(s);
    if (s->output_watch)
        session_check_output(s);
    client_stats_cron(s);
    if (s->flags & SESSION_METERED)
        meter_cron(s);
    int64_t timeout_s = w->config->timeout_s;
    if (timeout_s > 0 && !session_is_gated(s) &&
        !(s->flags & (SESSION_PUBSUB | SESSION_MONITOR | SESSION_REPLICA | SESSION_PRIMARY |
                      SESSION_PARKED)) &&
        w->now_us - session_active_us(s) > (uint64_t)timeout_s * 1000000)
        session_close(s, true);
}

/* So that each is looked at about once a second, and all of them when a pause is over. */
#define CRON_PIECE 128 /* at once: their lines are cold, some 300 ns each */
#define CRON_SESSIONS_MAX 1024
#define CRON_PAUSE_OVER_MAX 16384

static uint32_t cron_budget(const struct worker *w, uint32_t budget)
{
    const struct session_list *l = w->sessions;
    uint32_t share = l->by_id.count / (uint32_t)w->config->hz, most = CRON_SESSIONS_MAX;
    if (l->postponed > l->meters.parked && pause_now(w) == PAUSE_NONE)
        share = most = CRON_PAUSE_OVER_MAX;
    if (budget < share)
        budget = share < most ? share : most;
    return budget < l->by_id.count ? budget : l->by_id.count;
}

/* At the first of them. */
static void cron_clients_begin(struct session_list *l)
{
    l->cron_mem_bytes = l->cron_bounded_bytes = l->cron_largest = 0;
}

static void cron_clients_told(struct worker *w)
{
    struct session_list *l = w->sessions;
    atomic_store_explicit(&w->clients_mem_bytes, l->cron_mem_bytes, memory_order_relaxed);
    atomic_store_explicit(&w->clients_bounded_bytes, l->cron_bounded_bytes, memory_order_relaxed);
    atomic_store_explicit(&w->clients_largest, l->cron_largest, memory_order_relaxed);
}

bool session_cron_go_on(struct worker *w)
{
    struct session_list *l = w->sessions;
    uint32_t budget = l->cron_left < CRON_PIECE ? l->cron_left : CRON_PIECE;
    for (l->cron_left -= budget; budget > 0 && l->first; budget--) {
        struct session *s = l->cron_next ? l->cron_next : l->first;
        if (!l->cron_next)
            cron_clients_begin(l);
        size_t bytes = session_mem_bytes(s);
        l->cron_mem_bytes += bytes;
        client_memory_scan(s, bytes);
        l->cron_next = s->next;
        cron_one(s);
        if (!l->cron_next)
            cron_clients_told(w);
    }
    if (!l->first) {
        cron_clients_begin(l);
        cron_clients_told(w);
    }
    return l->cron_left > 0;
}

bool session_cron(struct worker *w, uint32_t budget)
{
    tracking_enforce_limit(w);
    client_memory_sweep(w);
    pause_cron(w);
    w->sessions->cron_left = cron_budget(w, budget);
    return session_cron_go_on(w);
}

void session_flush(struct session *s)
{
    if (!s->stream)
        return;
    if (likely_false(s->stream->out.failed))
        session_check_output(s);
    if (s->stream->out.len == 0) {
        if (session_is_gated(s))
            session_check_output(s);
        return;
    }
    s->stream->ops->kick(s->stream);
    if (likely_false(s->stream->out.mem_bytes > OUTPUT_UNCOUNTED_BYTES || s->output_watch))
        session_check_output(s);
}

void session_flush_push(struct session *s, size_t bytes)
{
    if (likely_false(s->flags & SESSION_METERED))
        meter_exempt(s, bytes);
    session_flush(s);
    /* session_flush() tests only the queue's own memory, which excludes shared bytes. */
    if (s->stream && s->stream->out.len > OUTPUT_UNCOUNTED_BYTES && !s->output_watch &&
        s->stream->out.mem_bytes <= OUTPUT_UNCOUNTED_BYTES)
        session_check_output(s);
}

/* ---- finding ---- */

struct session *session_by_id(struct worker *w, uint64_t id)
{
    struct chain_node *node = chain_first(&w->sessions->by_id, id);
    struct session *s = node ? container_from(node, struct session, by_id) : NULL;
    return s && !(s->flags & SESSION_CLOSING) ? s : NULL;
}

void session_each(struct worker *w, void (*each)(void *arg, struct session *s), void *arg)
{
    for (struct session *s = w->sessions->first; s; s = s->next) {
        if (!(s->flags & SESSION_CLOSING))
            each(arg, s);
    }
}

uint32_t session_count(const struct worker *w)
{
    return w->sessions->by_id.count;
}
