#include "session.h"
#include <stdlib.h>
#include "check.h"
#include "client_memory.h"
#include "fanout.h"
#include "import_session.h"
#include "log.h"
#include "out_of_memory.h"
#include "rdb_read.h"
#include "session_private.h"

/* What a client may leave unread before it has given the password. */
#define UNAUTHENTICATED_OUTPUT_MAX (17 * 1024)

struct resp_limits session_parse_limits(const struct session *s)
{
    return (struct resp_limits){
        /* The source may store longer elements: a script made them, or its limit is higher. */
        .bulk_max_bytes =
            session_imports(s) ? RDB_STRING_MAX : s->worker->config->proto_max_bulk_len,
        .inline_max_bytes = RESP_INLINE_MAX,
        .authenticated = !session_needs_auth(s),
        .general_only = !s->worker->config->fast_paths,
    };
}

void session_protocol_error(struct session *s, const char *what)
{
    char peer[STREAM_NAME_SIZE] = "?";
    metric_inc(protocol_errors);
    if (s->stream)
        s->stream->ops->name_peer(s->stream, peer);
    log_verbose("Protocol error (%s) from client id=%llu addr=%s", log_user_data(what),
                (unsigned long long)s->id, peer);
    s->reply.muted = !s->stream;
    reply_errorf(&s->reply, "ERR Protocol error: %s", what);
    session_close(s, true);
}

enum client_class session_class(const struct session *s)
{
    if (s->flags & SESSION_REPLICA)
        return CLIENT_REPLICA;
    return s->flags & SESSION_PUBSUB ? CLIENT_PUBSUB : CLIENT_NORMAL;
}

static void output_limit_close(struct session *s, const char *kind)
{
    char *text = session_describe_for_log(s);
    metric_inc(clients_output_limit);
    log_warning("Client %s closed for overcoming of its output buffer limit (%s).", text, kind);
    free(text);
    session_close(s, false);
}

/* Seconds that start at 1, so that 0 can mean never. They must stay below the flags of
 * output_watch, whatever the origin of the clock. */
static uint32_t soft_clock_s(const struct worker *w)
{
    return (uint32_t)(w->now_us / 1000000 % (OUTPUT_WATCH_HELD - 1)) + 1;
}

static void output_limits_check(struct session *s)
{
    if (s->flags & (SESSION_CLOSING | SESSION_REPLICA) || !s->stream)
        return; /* a replica's limit counts what it has not been sent yet: replica_link.c */
    const uint32_t flags = OUTPUT_WATCH_MEMORY | OUTPUT_WATCH_HELD;
    size_t queued = s->stream->out.mem_bytes + session_held_bytes(s) + fanout_shared_bytes(s);
    size_t bytes = queued > OUTPUT_UNCOUNTED_BYTES ? queued : 0;
    const struct output_limit *limit = &s->worker->config->client_output_limit[session_class(s)];
    if (limit->hard_bytes && bytes >= limit->hard_bytes) {
        output_limit_close(s, "hard");
        return;
    }
    if (s->stream->out.len > UNAUTHENTICATED_OUTPUT_MAX && session_needs_auth(s)) {
        output_limit_close(s, "not authenticated");
        return;
    }
    if (!limit->soft_bytes || bytes < limit->soft_bytes) {
        s->output_watch &= flags;
        return;
    }
    uint32_t now_s = soft_clock_s(s->worker);
    uint32_t since_s = s->output_watch & ~flags;
    if (!since_s)
        s->output_watch |= now_s;
    else if (now_s - since_s > (uint64_t)limit->soft_s)
        output_limit_close(s, "soft");
}

void session_check_output(struct session *s)
{
    if (s->stream && s->stream->out.failed)
        session_out_of_memory(s, "its replies");
    if (session_is_gated(s))
        held_replies_written(s);
    output_limits_check(s);
    client_memory_update(s);
}
