#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "check.h"
#include "cluster_view.h"
#include "follower_batch.h"
#include "log.h"
#include "metrics.h"
#include "numbers.h"
#include "park.h"
#include "persistence_worker.h"
#include "qsbr.h"
#include "repl_pending.h"
#include "reserve.h"

#define ACK_US 1000000
#define AOF_POLL_US 5000 /* while an acknowledgement waits for an AOF rewrite */

/* ---- what the primary hears ---- */

static void tell(struct follower *f, const char *text, size_t len)
{
    f->told_us = f->worker->now_us;
    if (!f->tcp)
        return;
    outbuf_append(&f->tcp->out, text, len);
    f->tcp->ops->kick(f->tcp);
}

/* Returns the incarnation for synchronous replication, or 0. */
static uint64_t sync_incarnation(const struct follower *f)
{
    struct cluster_shared *shared = f->worker->node->cluster;
    const struct cluster_view *view = shared && f->tcp ? cluster_view_get(shared) : NULL;
    return view ? view->sync.acknowledge_as : 0;
}

/* With appendfsync always an incarnation outlives a restart, so it vouches only for synced data. */
static bool syncs_always(const struct follower *f)
{
    return f->worker->config->appendonly && config_appendfsync() == AOF_SYNC_ALWAYS;
}

static bool may_vouch(const struct follower *f)
{
    const struct node *node = f->worker->node;
    return !syncs_always(f) || (aof_is_on(node->persistence->aof) && aof_is_whole(node));
}

static void reply_option(struct reply *r, const char *name, uint64_t value)
{
    char digits[NUMBER_TEXT_SIZE];
    reply_bulk_str(r, name);
    reply_bulk(r, slice_from(digits, format_u64(digits, value)));
}

static void ack_send(struct follower *f)
{
    /* In this order: an AOF that is whole both before and after has that offset. */
    bool vouches = may_vouch(f);
    uint64_t applied = f->ack_sent = aof_durable_await(f->worker, f->offset + f->applied);
    uint64_t incarnation = vouches && may_vouch(f) ? sync_incarnation(f) : 0;
    uint64_t stored = aof_stored(f->worker->node);
    bool lacks_base = aof_has_gap(f->worker->node);
    f->told_us = f->worker->now_us;
    if (!f->tcp)
        return;
    struct reply r = {.out = &f->tcp->out, .protocol = 2};
    /* This node's own replicas need the PINGs of the stream. */
    bool takes_idle = incarnation != 0 && repl_replicas_count(&f->worker->node->repl) == 0;
    bool idle_changes = takes_idle != f->takes_idle;
    unsigned options = (unsigned)((stored > 0) + (incarnation != 0) + lacks_base + idle_changes);
    reply_array(&r, 3 + 2 * options);
    reply_bulk_str(&r, "REPLCONF");
    reply_option(&r, "ACK", applied);
    if (stored > 0) /* primaries before Redis 7.2 read no further than ACK */
        reply_option(&r, "FACK", stored < applied ? stored : applied);
    if (incarnation != 0) {
        reply_option(&r, "SYNC", incarnation);
        f->acked_as = incarnation;
        f->acked_offset = applied;
    }
    if (lacks_base)
        reply_option(&r, "NOBASE", 1);
    if (idle_changes)
        reply_option(&r, "IDLE", takes_idle);
    f->takes_idle = takes_idle;
    f->tcp->ops->kick(f->tcp);
}

void follower_acknowledge(struct follower *f)
{
    f->ack_wanted = f->offset + f->applied;
    ack_send(f);
}

static bool owes_sync_ack(const struct follower *f)
{
    uint64_t incarnation = f->phase == FOLLOWER_APPLIES ? sync_incarnation(f) : 0;
    return incarnation != 0 && (incarnation != f->acked_as || f->offset > f->acked_offset);
}

/* With appendfsync always, the acknowledgements follow the syncs while the lcore keeps applying. */
static void batch_acknowledge(struct follower *f)
{
    bool owes = owes_sync_ack(f) && may_vouch(f);
    if (!owes && f->ack_sent >= f->ack_wanted)
        return;
    uint64_t durable = aof_durable_await(f->worker, f->offset + f->applied);
    if (owes ? durable > f->acked_offset || sync_incarnation(f) != f->acked_as
             : durable >= f->ack_wanted)
        ack_send(f);
}

/* ---- the connection ---- */

static void on_readable(struct stream *s)
{
    /* follower_run() looks for itself. */
}

static void on_drained(struct stream *s)
{
}

static void on_eof(struct stream *s)
{
    struct follower *f = s->user;
    f->eof = true;
}

static const char *end_reason(enum stream_end why)
{
    switch (why) {
    case STREAM_END_CLOSED:
        return "closed by the primary";
    case STREAM_END_RESET:
        return "reset by the primary";
    case STREAM_END_DIED:
        return "the primary's process has died";
    case STREAM_END_TIMEOUT:
        return "timed out";
    case STREAM_END_ABORTED:
        return "aborted by this node";
    default:
        return "the primary is unreachable";
    }
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct follower *f = s->user;
    f->tcp = NULL;
    follower_fail(f, FOLLOWER_GOES_ON, "%s", end_reason(why));
}

static const struct stream_user_ops tcp_user_ops = {
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

void follower_heard(struct follower *f)
{
    f->heard_us = f->worker->now_us;
    atomic_store_explicit(&f->worker->node->repl.incoming.heard_us, f->heard_us,
                          memory_order_relaxed);
}

struct slice follower_peek(const struct follower *f)
{
    if (f->early)
        return slice_from(f->early + f->early_used, f->early_len - f->early_used);
    return f->tcp ? f->tcp->ops->peek(f->tcp) : slice_from(NULL, 0);
}

void follower_consume(struct follower *f, size_t len)
{
    metric_add(net_input_bytes, len);
    metric_add(net_repl_input_bytes, len);
    if (!f->early) {
        f->tcp->ops->consume(f->tcp, len);
        return;
    }
    f->early_used += len;
    if (f->early_used < f->early_len)
        return;
    free(f->early);
    f->early = NULL;
}

static void early_keep(struct follower *f, struct slice unused)
{
    if (unused.len == 0)
        return;
    f->early = must_malloc(unused.len);
    memcpy(f->early, unused.data, unused.len);
    f->early_len = unused.len;
}

/* ---- its end ---- */

static void end_begin(struct follower *f)
{
    f->phase = FOLLOWER_ENDS;
    if (f->tcp)
        f->tcp->ops->abort(f->tcp);
    f->tcp = NULL;
}

void follower_fail(struct follower *f, enum follower_end end, const char *format, ...)
{
    va_list args;
    bool lost = end == FOLLOWER_LOST || end == FOLLOWER_SPOILT;
    bool in_batch = follower_batch_is_active(f);
    char why[PRIMARY_WHY_SIZE];
    va_start(args, format);
    vsnprintf(why, sizeof(why), format, args);
    va_end(args);
    if (f->phase == FOLLOWER_ENDS && !(in_batch && lost)) {
        /* A time-sliced command outlasts the link, and gone can be posted only once. */
        if (end == FOLLOWER_SPOILT || (lost && f->link->spoilt)) {
            f->link->spoilt_late = true;
            log_warning(PRIMARY_LATE_FAILURE, why);
        }
        return;
    }
    strcpy(f->link->why, why);
    /* If control has asked for the end, only both flags together make it forget the offset. */
    f->link->stuck = end == FOLLOWER_STUCK || end == FOLLOWER_SPOILT || f->end_asked;
    f->link->lost = lost;
    end_begin(f);
    f->gone_due = in_batch;
    if (!in_batch)
        mail_post(f->link->control, &f->link->gone);
}

/* Control asks for the end, whether it has come already or not. */
static void mail_end(struct mail *mail, void *receiver)
{
    struct worker *w = receiver;
    struct primary_link *link = container_from(mail, struct primary_link, end);
    struct follower *f = w->follower;
    CHECK(f && f->link == link);
    if (f->phase != FOLLOWER_ENDS)
        end_begin(f);
    f->end_asked = true;
}

static void follower_drop(struct follower *f)
{
    f->worker->follower = NULL;
    f->worker->settle = NULL;
    resp_parser_free(&f->parser);
    kept_args_free(&f->function);
    if (f->hiding)
        qsbr_grace_free(f->hiding);
    follower_batch_free(f);
    free(f->dropped > 0 ? f->bytes - f->dropped : f->bytes);
    free(f->early);
    free(f);
}

/* The session goes first, then what it stood on, then the link. */
static bool end_go_on(struct follower *f)
{
    struct repl_log *log = f->worker->node->repl_log;
    if (!follower_batch_end(f))
        return false;
    if (f->gone_due)
        mail_post(f->link->control, &f->link->gone);
    f->gone_due = false;
    if (f->function.argv || (f->load && !follower_load_end(f)))
        return false;
    if (f->session) {
        session_close(f->session, false); /* once its command has ended */
        return !session_is_kept(f->session);
    }
    repl_pending_logged(log);
    (void)repl_log_merge(log);
    if (!repl_log_settled(log))
        return true; /* another lcore is merging: the end is to be final */
    if (!f->end_asked)
        return false;
    struct primary_link *link = f->link;
    link->applied = f->offset;
    link->database = f->applied_database;
    follower_drop(f);
    mail_post(link->control, &link->released);
    return false;
}

/* ---- life ---- */

static void settle(struct worker *w)
{
    follower_settle(w->follower);
}

void follower_take(void *arg, void *worker, struct stream *stream, struct slice unused)
{
    struct primary_link *link = arg;
    struct worker *w = worker;
    struct follower *f = must_calloc(1, sizeof(*f));
    CHECK(!w->follower);
    *f = (struct follower){.worker = w, .link = link, .tcp = stream};
    f->heard_us = f->told_us = w->now_us;
    link->end.run = mail_end;
    resp_parser_init(&f->parser);
    w->follower = f;
    w->settle = settle;
    if (stream) {
        stream->user = f;
        stream->user_ops = &tcp_user_ops;
    }
    early_keep(f, unused);
    if (!stream)
        follower_fail(f, FOLLOWER_GOES_ON, "the connection ended right after the handshake");
    else if (link->full)
        follower_load_begin(f);
    else
        follower_apply_begin(f);
}

void follower_take_file(struct primary_link *link, struct worker *w, struct stream *stream,
                        follower_read_fn read)
{
    follower_take(link, w, stream, slice_from(NULL, 0));
    w->follower->read = read;
    w->follower->eof = true; /* nothing will be added */
}

bool follower_name_primary(const struct worker *w, char name[STREAM_NAME_SIZE])
{
    const struct stream *link = w->follower ? w->follower->tcp : NULL;
    if (link == NULL || !link->tls)
        return false;
    link->ops->name_peer(link, name);
    return true;
}

bool follower_replays_file(const struct session *s)
{
    const struct follower *f = s->worker->follower;
    return f != NULL && f->session == s && f->read != NULL;
}

/* What is left in a connection that the primary has closed is still applied. */
static void patience(struct follower *f)
{
    struct worker *w = f->worker;
    uint64_t timeout_us = (uint64_t)w->config->repl_timeout_s * 1000000;
    bool silent = follower_peek(f).len == 0 && f->running_end == 0 && !f->whole &&
                  !follower_batch_is_active(f);
    if (!silent)
        f->heard_us = w->now_us; /* it is we who take our time */
    if (f->eof && silent) {
        f->link->finished = true;
        follower_fail(f, FOLLOWER_GOES_ON, "closed by the primary");
    } else if (w->now_us - f->heard_us > timeout_us)
        follower_fail(f, FOLLOWER_GOES_ON, "no data nor PING received for %lld s",
                      (long long)w->config->repl_timeout_s);
    else if (w->now_us - f->told_us < ACK_US)
        return;
    else if (f->phase == FOLLOWER_APPLIES)
        follower_acknowledge(f);
    else
        tell(f, "\n", 1); /* we are still there */
}

bool follower_run(struct worker *w)
{
    struct follower *f = w->follower;
    if (f->phase == FOLLOWER_ENDS)
        return end_go_on(f);
    bool more = f->phase == FOLLOWER_LOADS ? follower_load(f) : follower_apply(f);
    if (f->applied == 0 && f->running_end == 0 && !f->function.argv && !follower_batch_is_active(f))
        repl_pending_logged(w->node->repl_log);
    batch_acknowledge(f);
    if (f->phase != FOLLOWER_ENDS && !more)
        patience(f);
    else if (f->phase == FOLLOWER_APPLIES && w->now_us - f->told_us >= ACK_US)
        follower_acknowledge(f); /* a backlog may last longer than the primary's repl-timeout */
    return more || f->phase == FOLLOWER_ENDS;
}

uint64_t follower_next_us(const struct worker *w)
{
    const struct follower *f = w->follower;
    if (!f || f->phase == FOLLOWER_ENDS)
        return UINT64_MAX;
    uint64_t load_us = follower_load_next_us(f), ack_us = f->told_us + ACK_US;
    if (owes_sync_ack(f) && !may_vouch(f))
        ack_us = w->now_us + AOF_POLL_US;
    return load_us < ack_us ? load_us : ack_us;
}

bool follower_stop(struct worker *w)
{
    struct follower *f = w->follower;
    if (f)
        follower_fail(f, FOLLOWER_GOES_ON, "this node is shutting down");
    return f && (f->load || follower_batch_is_active(f));
}

void follower_free(struct worker *w)
{
    struct follower *f = w->follower;
    if (!f)
        return;
    if (f->tcp)
        f->tcp->ops->abort(f->tcp);
    if (f->session)
        f->session->stream = NULL;
    if (f->load)
        follower_load_free(f);
    follower_drop(f);
}
