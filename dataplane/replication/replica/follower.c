#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "aof_rewrite.h"
#include "check.h"
#include "follower_private.h"
#include "metrics.h"
#include "numbers.h"
#include "reserve.h"
#include "session.h"

#define ACK_US 1000000

/* ---- what the primary hears ---- */

static void tell(struct follower *f, const char *text, size_t len)
{
    f->told_us = f->worker->now_us;
    if (!f->tcp)
        return;
    outbuf_append(&f->tcp->out, text, len);
    f->tcp->ops->kick(f->tcp);
}

void follower_acknowledge(struct follower *f)
{
    char offset[NUMBER_TEXT_SIZE], disk[NUMBER_TEXT_SIZE], text[160];
    uint64_t applied = f->offset + f->applied, stored = aof_stored(f->worker->node);
    size_t digits = format_u64(offset, applied);
    int len = snprintf(text, sizeof(text),
                       "*%d\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$%zu\r\n%.*s\r\n", stored > 0 ? 5 : 3,
                       digits, (int)digits, offset);
    if (stored > 0) { /* primaries before Redis 7.2 read no further than ACK */
        digits = format_u64(disk, stored < applied ? stored : applied);
        len += snprintf(text + len, sizeof(text) - (size_t)len, "$4\r\nFACK\r\n$%zu\r\n%.*s\r\n",
                        digits, (int)digits, disk);
    }
    tell(f, text, (size_t)len);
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
    if (f->phase == FOLLOWER_ENDS)
        return;
    va_start(args, format);
    vsnprintf(f->link->why, sizeof(f->link->why), format, args);
    va_end(args);
    f->link->stuck = end == FOLLOWER_STUCK || end == FOLLOWER_SPOILT;
    f->link->lost = end == FOLLOWER_LOST || end == FOLLOWER_SPOILT;
    end_begin(f);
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
    free(f->bytes);
    free(f->early);
    free(f);
}

/* The session goes first, then what it stood on, then the link. */
static bool end_go_on(struct follower *f)
{
    struct repl_log *log = f->worker->node->repl_log;
    if (f->function.argv || (f->load && !follower_load_end(f)))
        return false;
    if (f->session) {
        session_close(f->session, false); /* once its command has ended */
        return !(f->session->flags & SESSION_BUSY);
    }
    (void)repl_log_merge(log);
    if (!repl_log_settled(log))
        return true; /* another lcore is merging: the end is to be final */
    if (!f->end_asked)
        return false;
    struct primary_link *link = f->link;
    link->applied = f->offset;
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

/* What is left in a connection that the primary has closed is still applied. */
static void patience(struct follower *f)
{
    struct worker *w = f->worker;
    uint64_t timeout_us = (uint64_t)w->config->repl_timeout_s * 1000000;
    bool silent = follower_peek(f).len == 0 && f->running_end == 0 && !f->whole;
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
    if (f->phase != FOLLOWER_ENDS && !more)
        patience(f);
    return more || f->phase == FOLLOWER_ENDS;
}

uint64_t follower_next_us(const struct worker *w)
{
    const struct follower *f = w->follower;
    if (!f || f->phase == FOLLOWER_ENDS)
        return UINT64_MAX;
    uint64_t load_us = follower_load_next_us(f), ack_us = f->told_us + ACK_US;
    return load_us < ack_us ? load_us : ack_us;
}

bool follower_stop(struct worker *w)
{
    struct follower *f = w->follower;
    if (f)
        follower_fail(f, FOLLOWER_GOES_ON, "this node is shutting down");
    return f && f->load;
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
