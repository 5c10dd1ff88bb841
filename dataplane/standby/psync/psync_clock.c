/* The command stream has no timestamps, and any amount of it can wait at the source. A second
 * connection therefore polls the source's offset: once the stream has passed it, the slots have all
 * writes from before that poll. */
#include <stdlib.h>
#include "psync_private.h"

#define POLL_US 100000
#define REPLY_MAX_BYTES 65536

static void on_connected(struct stream *s)
{
    struct psync *p = s->user;
    const struct config *config = p->worker->config;
    struct auth_request auth =
        auth_request_configured(WORD(config->site_user), config->site_password);
    request_put(&s->out, auth.argv, auth.argc);
    p->clock.due_us = 0;
}

static void on_activity(struct stream *s)
{
}

static void on_ended(struct stream *s, enum stream_end why)
{
    ((struct psync *)s->user)->clock.stream = NULL;
}

static void on_eof(struct stream *s)
{
    on_ended(s, STREAM_END_CLOSED);
    s->ops->abort(s);
}

void psync_clock_open(struct psync *p)
{
    static const struct stream_user_ops ops = {.connected = on_connected,
                                               .readable = on_activity,
                                               .drained = on_activity,
                                               .eof = on_eof,
                                               .ended = on_ended};
    p->clock.due_us = UINT64_MAX;
    p->clock.stream = p->worker->connect_site(p->worker, p->job->address, p->job->port, &ops, p);
}

/* A replica is only as current as its last input, whose age is -1 without a link. */
static void sample_take(struct psync_clock *c, struct slice info)
{
    const char *offset = psync_field(info, "\nmaster_repl_offset:");
    uint64_t age_s = strtoull(psync_field(info, "\nmaster_last_io_seconds_ago:"), NULL, 10);
    if (c->sample_ms || !offset[0] || age_s >= (uint64_t)c->asked_ms / 1000)
        return;
    c->sample_offset = strtoull(offset, NULL, 10);
    c->sample_ms = c->asked_ms - (int64_t)age_s * 1000;
}

bool psync_clock_poll(struct psync *p)
{
    struct psync_clock *c = &p->clock;
    struct slice bytes;
    while (c->stream && c->asked_ms && (bytes = c->stream->ops->peek(c->stream)).len > 0) {
        text_append(&c->reply, (const char *)bytes.data, bytes.len);
        c->stream->ops->consume(c->stream, bytes.len);
        if (c->reply.len > REPLY_MAX_BYTES || c->reply.data[0] == '-')
            return psync_fail(p, "The source has refused INFO on a second connection");
        if (!strstr(c->reply.data, "\r\n\r\n"))
            continue;
        sample_take(c, WORD(c->reply.data));
        c->reply.len = 0;
        c->due_us = p->worker->now_us + POLL_US;
    }
    if (!c->stream)
        return psync_fail(p, "The source has closed the connection that polls its offset");
    if (p->worker->now_us >= c->due_us) {
        c->due_us = UINT64_MAX;
        c->asked_ms = p->worker->now_ms;
        PUT(&c->stream->out, WORD("INFO"), WORD("replication"));
        c->stream->ops->kick(c->stream);
    }
    return true;
}

bool psync_clock_advance(struct psync *p)
{
    struct psync_clock *c = &p->clock;
    if (!c->sample_ms || p->position.offset < c->sample_offset)
        return false;
    p->time_ms = c->sample_ms;
    c->sample_ms = 0;
    return true;
}
