#include "dual_channel.h"
#include <stdlib.h>
#include <string.h>
#include "follower.h"
#include "reserve.h"
#include "stream_buffer.h"

#define FILL_BYTES (1u << 20) /* per loop iteration */
/* A shorter buffer is no longer filled while it is applied, so that it becomes empty. */
#define DRAIN_BYTES (1u << 20)

enum dual_phase {
    DUAL_PAYLOAD,
    DUAL_LOADING,
    DUAL_STREAM, /* from the buffer; once that is closed, from the main channel */
};

struct dual_channel {
    struct stream stream; /* the follower's */
    struct primary_link *link;
    struct stream *rdb, *main; /* NULL: it has ended */
    bool rdb_eof, main_eof;
    enum dual_phase phase;
    uint8_t *early; /* bytes of the payload that the control thread had received */
    size_t early_len, early_used;
    struct stream_buffer buffer;
    bool full;
    uint64_t filled_us; /* identifies the loop iteration of the last fill */
};

static void dual_free(struct dual_channel *d)
{
    if (d->rdb)
        d->rdb->ops->abort(d->rdb);
    if (d->main)
        d->main->ops->abort(d->main);
    stream_buffer_close(&d->buffer);
    outbuf_clear(&d->stream.out);
    free(d->early);
    free(d);
}

/* ---- the two connections ---- */

/* The follower polls. */
static void on_activity(struct stream *s)
{
}

static void on_eof(struct stream *s)
{
    struct dual_channel *d = s->user;
    d->rdb_eof |= s == d->rdb;
    d->main_eof |= s == d->main;
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct dual_channel *d = s->user;
    if (s == d->rdb)
        d->rdb = NULL;
    else
        d->main = NULL;
    /* The main channel has not been handed over yet, and never is if the lcore is stopping. */
    if (d->link->dual_state == d) {
        d->link->dual_state = NULL;
        dual_free(d);
    }
}

static struct stream *channel_take(struct dual_channel *d, struct stream *s)
{
    static const struct stream_user_ops ops = {
        .readable = on_activity, .drained = on_activity, .eof = on_eof, .ended = on_ended};
    if (s) {
        s->user = d;
        s->user_ops = &ops;
    }
    return s;
}

static struct slice channel_peek(struct stream *s)
{
    return s ? s->ops->peek(s) : slice_from(NULL, 0);
}

static struct slice payload_peek(const struct dual_channel *d)
{
    if (d->early_used < d->early_len)
        return slice_from(d->early + d->early_used, d->early_len - d->early_used);
    return channel_peek(d->rdb);
}

static void buffer_fill(struct dual_channel *d)
{
    struct slice piece;
    d->filled_us = d->buffer.worker->now_us;
    d->full = false;
    for (size_t got = 0; (piece = channel_peek(d->main)).len > 0; got += piece.len) {
        if (got >= FILL_BYTES || !stream_buffer_append(&d->buffer, piece)) {
            d->full = true;
            return;
        }
        d->main->ops->consume(d->main, piece.len);
    }
}

/* ---- the follower's stream ---- */

static struct dual_channel *dual_from(const struct stream *s)
{
    return container_from(s, struct dual_channel, stream);
}

static struct slice replication_peek(struct dual_channel *d)
{
    uint64_t buffered = stream_buffer_length(&d->buffer);
    if (buffered < DRAIN_BYTES)
        d->full = false;
    else if (d->filled_us != d->buffer.worker->now_us)
        buffer_fill(d);
    if (buffered == 0)
        stream_buffer_close(&d->buffer);
    struct slice piece = buffered > 0 ? stream_buffer_peek(&d->buffer) : channel_peek(d->main);
    bool ended = buffered > 0 ? stream_buffer_is_broken(&d->buffer) : !d->main || d->main_eof;
    if (piece.len == 0 && ended)
        d->stream.user_ops->eof(&d->stream);
    return piece;
}

static struct slice dual_peek(struct stream *s)
{
    struct dual_channel *d = dual_from(s);
    return d->phase == DUAL_STREAM ? replication_peek(d) : payload_peek(d);
}

static void dual_consume(struct stream *s, size_t len)
{
    struct dual_channel *d = dual_from(s);
    if (d->early_used < d->early_len)
        d->early_used += len;
    else if (d->phase == DUAL_PAYLOAD)
        d->rdb->ops->consume(d->rdb, len);
    else if (d->buffer.chain)
        stream_buffer_consume(&d->buffer, len);
    else
        d->main->ops->consume(d->main, len);
}

static void dual_kick(struct stream *s)
{
    struct stream *to = dual_from(s)->main;
    if (!to) {
        outbuf_clear(&s->out);
        return;
    }
    outbuf_splice(&to->out, &s->out);
    to->ops->kick(to);
}

static void dual_abort(struct stream *s)
{
    dual_free(dual_from(s));
}

static void dual_name_peer(const struct stream *s, char *buf)
{
    const struct stream *channel = dual_from(s)->main;
    strcpy(buf, "?:0");
    if (channel)
        channel->ops->name_peer(channel, buf);
}

static void dual_name_local(const struct stream *s, char *buf)
{
    const struct stream *channel = dual_from(s)->main;
    strcpy(buf, "?:0");
    if (channel)
        channel->ops->name_local(channel, buf);
}

static const struct stream_ops dual_ops = {
    .kick = dual_kick,
    .peek = dual_peek,
    .consume = dual_consume,
    .close = dual_abort,
    .abort = dual_abort,
    .name_peer = dual_name_peer,
    .name_local = dual_name_local,
};

/* ---- the resync ---- */

static struct dual_channel *dual_new(struct primary_link *link)
{
    struct dual_channel *d = must_calloc(1, sizeof(*d));
    d->link = link;
    d->stream.ops = &dual_ops;
    outbuf_init(&d->stream.out);
    return d;
}

void dual_channel_take_rdb(void *link, void *worker, struct stream *stream, struct slice unused)
{
    if (!stream)
        return;
    struct dual_channel *d = dual_new(link);
    d->link->dual_state = d;
    d->rdb = channel_take(d, stream);
    if (unused.len > 0)
        d->early = memcpy(must_malloc(unused.len), unused.data, unused.len);
    d->early_len = unused.len;
}

void dual_channel_take_main(void *arg, void *worker, struct stream *stream, struct slice unused)
{
    struct primary_link *link = arg;
    struct dual_channel *d = link->dual_state ? link->dual_state : dual_new(link);
    link->dual_state = NULL;
    d->main = channel_take(d, stream);
    if (stream) {
        d->stream.kind = stream->kind;
        d->stream.tls = stream->tls;
    }
    if (stream_buffer_open(&d->buffer, worker) && unused.len > 0 &&
        !stream_buffer_append(&d->buffer, unused))
        stream_buffer_close(&d->buffer);
    follower_take(link, worker, &d->stream, slice_from(NULL, 0));
}

struct dual_channel *dual_channel_of(struct stream *s)
{
    return s && s->ops == &dual_ops ? dual_from(s) : NULL;
}

const char *dual_channel_run(struct dual_channel *d)
{
    if (!d->buffer.chain)
        return "no memory to buffer the replication stream";
    buffer_fill(d);
    if (d->phase != DUAL_PAYLOAD)
        return NULL;
    if (!d->main || d->main_eof)
        return "the main channel ended during the transfer of the snapshot";
    if ((!d->rdb || d->rdb_eof) && payload_peek(d).len == 0)
        return "the RDB channel ended before the snapshot was complete";
    return NULL;
}

void dual_channel_payload_end(struct dual_channel *d)
{
    if (d->rdb)
        d->rdb->ops->close(d->rdb);
    d->rdb = NULL;
    d->early_used = d->early_len;
    d->phase = DUAL_LOADING;
}

void dual_channel_stream_begin(struct dual_channel *d)
{
    d->phase = DUAL_STREAM;
}

bool dual_channel_is_full(const struct dual_channel *d)
{
    return d->full;
}
