/* The command stream has no timestamps, and any amount of it can wait at the source. A second
 * connection therefore polls the source's offset: once the stream has passed it, the slots have all
 * writes from before that poll. */
#include <stdlib.h>
#include "log.h"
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
    p->clock.awaits_auth = auth.argc > 0;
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

static bool field_take(const char *line, const char *label, uint64_t *value)
{
    bool found = strncmp(line, label, strlen(label)) == 0;
    if (found)
        *value = strtoull(line + strlen(label), NULL, 10);
    return found;
}

/* A replica is only as current as its last input, whose age is -1 without a link. */
static void sample_take(struct psync_clock *c)
{
    if (!c->sample_ms && c->has_offset && c->age_s < (uint64_t)c->asked_ms / 1000) {
        c->sample_offset = c->offset;
        c->sample_ms = c->asked_ms - (int64_t)c->age_s * 1000;
    }
    c->has_offset = false;
    c->age_s = 0;
}

bool psync_clock_poll(struct psync *p)
{
    struct psync_clock *c = &p->clock;
    const struct resp_value *v = &c->reader.value;
    enum resp_read got;
    while (c->asked_ms && (got = resp_stream_take(&c->reader, c->line, sizeof(c->line),
                                                  &c->stream)) != READ_MORE) {
        if (got == READ_INVALID ||
            (c->awaits_auth ? v->type != '+' : !v->is_string || v->number > REPLY_MAX_BYTES))
            return psync_fail(p, "The source has refused %s on a second connection: %s",
                              c->awaits_auth ? "AUTH" : "INFO", LOG_BYTES(WORD(c->line)));
        c->awaits_auth = false;
        c->has_offset |= field_take(c->line, "master_repl_offset:", &c->offset);
        (void)field_take(c->line, "master_last_io_seconds_ago:", &c->age_s);
        if (got == READ_DONE && v->is_string) {
            sample_take(c);
            c->due_us = p->worker->now_us + POLL_US;
        }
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
