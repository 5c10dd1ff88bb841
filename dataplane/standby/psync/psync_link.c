/* The two ends of the layer, and its fiber. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include "fiber.h"
#include "psync_private.h"

#define ACK_INTERVAL_US 250000

const struct resp_limits psync_limits = {
    .bulk_max_bytes = RDB_STRING_MAX, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};

bool psync_fail(struct psync *p, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (!p->error[0])
        vsnprintf(p->error, sizeof(p->error), format, args);
    va_end(args);
    return false;
}

bool psync_yield(struct psync *p)
{
    if (p->ready.failed)
        psync_fail(p, "Out of memory");
    if (!p->error[0])
        fiber_yield(p->fiber);
    return !p->error[0];
}

bool psync_pause(struct psync *p)
{
    if (p->ready.len == 0)
        PUT(&p->ready, WORD("PING"));
    return psync_yield(p);
}

/* ---- the source ---- */

bool psync_read(struct psync *p)
{
    struct slice bytes;
    uint64_t since_us = p->worker->now_us;
    if (!psync_pause(p))
        return false;
    while (!p->below || (bytes = p->below->ops->peek(p->below)).len == 0) {
        if (p->eof)
            return psync_fail(p, "The source has closed the connection; see its log");
        /* The clock's marks hide this silence from the receiver. */
        if (p->worker->now_us - since_us > (uint64_t)p->worker->config->repl_timeout_s * 1000000)
            return psync_fail(p, "The source has sent nothing within repl-timeout");
        if ((p->ack_us && !psync_follow_idle(p)) || !psync_yield(p))
            return false;
    }
    if (p->in.len == 0 && p->buffer.size > 8 * PSYNC_SLICE_BYTES) {
        free(p->buffer.data);
        p->buffer = (struct text){0};
    }
    if (p->in.len < p->buffer.len)
        memmove(p->buffer.data, p->in.data, p->in.len);
    p->buffer.len = p->in.len;
    if (!text_grow(&p->buffer, PSYNC_SLICE_BYTES, true))
        return psync_fail(p, "Out of memory");
    for (size_t left = PSYNC_SLICE_BYTES; left > 0 && bytes.len > 0;) {
        size_t len = bytes.len < left ? bytes.len : left;
        text_append(&p->buffer, (const char *)bytes.data, len);
        left -= len;
        p->below->ops->consume(p->below, len);
        bytes = p->below ? p->below->ops->peek(p->below) : slice_from(NULL, 0);
    }
    p->in = slice_from(p->buffer.data, p->buffer.len);
    return true;
}

struct slice psync_take(struct psync *p, size_t len)
{
    struct slice taken = slice_from(p->in.data, len);
    p->in = slice_from(p->in.data + len, p->in.len - len);
    return taken;
}

void psync_send(struct psync *p, const struct slice *argv, size_t argc)
{
    if (!p->below)
        return;
    request_put(&p->below->out, argv, argc);
    p->below->ops->kick(p->below);
}

static void layer_abort(struct stream *s);

static void on_connected(struct stream *below)
{
    struct psync *p = below->user;
    p->connected = true;
    p->stream.user_ops->connected(&p->stream);
}

static void on_readable(struct stream *below)
{
    struct psync *p = below->user;
    p->stream.user_ops->readable(&p->stream);
}

static void on_eof(struct stream *below)
{
    ((struct psync *)below->user)->eof = true;
}

/* On an established link the fiber reports the end, after the data that it still has. */
static void on_ended(struct stream *below, enum stream_end why)
{
    struct psync *p = below->user;
    p->below = NULL;
    p->eof = true;
    if (p->connected)
        return;
    p->stream.user_ops->ended(&p->stream, why);
    layer_abort(&p->stream);
}

static void ignore(struct stream *s)
{
}

/* ---- the receiver ---- */

void psync_order(struct psync *p, const char *verb, const struct hash_slot_set *slots,
                 const struct slice *argument)
{
    struct text ranges = {0};
    site_ranges_print(&ranges, slots->words);
    struct slice argv[] = {WORD("SITE"), WORD(verb), WORD(ranges.data),
                           argument ? *argument : WORD("")};
    request_put(&p->ready, argv, argument ? 4 : 3);
    free(ranges.data);
}

void psync_mark(struct psync *p, bool positioned)
{
    if (positioned && p->hidden)
        psync_order(p, "LIVE", &p->live, NULL);
    p->hidden &= !positioned;
    PUT(&p->ready, WORD("SITE"), WORD("MARK"), WORD(p->position.id),
        SINK_NUMBER((int64_t)p->position.offset), SINK_NUMBER(p->position.database),
        SINK_NUMBER(p->time_ms), WORD("0"), WORD("0"));
    p->unit_bytes = 0;
}

static void layer_run(void *arg)
{
    struct psync *p = arg;
    if (!p->error[0] && psync_start(p))
        psync_follow(p);
    /* A failed queue ignores this, so the receiver gets a prefix and times out. */
    PUT(&p->ready, WORD("SITE"), WORD("ERROR"), WORD(p->error));
}

static struct slice layer_peek(struct stream *s)
{
    struct psync *p = container_from(s, struct psync, stream);
    struct outbuf_cursor cursor;
    if (p->ready.len == 0 && p->connected && !p->finished)
        p->finished = fiber_resume(p->fiber);
    if (p->ack_us && p->worker->now_us >= p->ack_us && p->below && p->below->out.len == 0) {
        p->ack_us = p->worker->now_us + ACK_INTERVAL_US;
        psync_send(p, (struct slice[]){WORD("REPLCONF"), WORD("ACK"), WORD("0")}, 3);
    }
    outbuf_cursor_reset(&p->ready, &cursor);
    return p->ready.len > 0 ? outbuf_peek(&p->ready, &cursor) : slice_from(NULL, 0);
}

static void layer_consume(struct stream *s, size_t len)
{
    struct psync *p = container_from(s, struct psync, stream);
    outbuf_drop(&p->ready, len);
    p->unit_bytes += len;
}

static void layer_abort(struct stream *s)
{
    struct psync *p = container_from(s, struct psync, stream);
    psync_fail(p, "Stopped");
    while (!p->finished)
        p->finished = fiber_resume(p->fiber);
    if (p->below)
        p->below->ops->abort(p->below);
    if (p->clock.stream)
        p->clock.stream->ops->abort(p->clock.stream);
    fiber_free(p->fiber);
    resp_parser_free(&p->parser);
    outbuf_clear(&p->ready);
    outbuf_clear(&s->out);
    free(p->buffer.data);
    free(p);
}

static void layer_name(const struct stream *s, char *name)
{
    snprintf(name, STREAM_NAME_SIZE, "psync:0");
}

struct stream *psync_open(struct feed_job *job, struct worker *w,
                          const struct stream_user_ops *user_ops, void *user)
{
    static const struct stream_ops ops = {.kick = ignore,
                                          .peek = layer_peek,
                                          .consume = layer_consume,
                                          .close = layer_abort,
                                          .abort = layer_abort,
                                          .name_peer = layer_name,
                                          .name_local = layer_name};
    static const struct stream_user_ops below_ops = {.connected = on_connected,
                                                     .readable = on_readable,
                                                     .drained = ignore,
                                                     .eof = on_eof,
                                                     .ended = on_ended};
    struct psync *p = calloc(1, sizeof(*p));
    if (!p || !(p->fiber = fiber_new())) {
        free(p);
        return NULL;
    }
    p->stream =
        (struct stream){.ops = &ops, .user_ops = user_ops, .user = user, .kind = STREAM_MEMORY};
    p->worker = w;
    p->job = job;
    p->ready.may_fail = true;
    fiber_start(p->fiber, layer_run, p);
    p->below = w->connect_site(w, job->address, job->port, &below_ops, p);
    if (p->below)
        return &p->stream;
    layer_abort(&p->stream);
    return NULL;
}
