#include "replica_query.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "config.h"
#include "numbers.h"
#include "peer_names.h"
#include "request.h"

#define TIMEOUT_US 3000000

void replica_query_cancel(struct replica_query *q)
{
    struct stream *stream = q->stream;
    q->stream = NULL;
    if (stream != NULL)
        stream->ops->abort(stream);
}

static void finish(struct replica_query *q, const char *error)
{
    snprintf(q->error, sizeof(q->error), "%s", error);
    replica_query_cancel(q);
    q->done(q->arg);
}

static void on_connected(struct stream *stream)
{
    struct replica_query *q = stream->user;
    const struct config *c = config_get();
    struct auth_request auth = auth_request_configured(slice_str(c->masteruser), c->masterauth);
    const struct slice info[] = {slice_str("INFO")};
    const struct slice failover[] = {slice_str("CLUSTER"), slice_str("FAILOVER"),
                                     slice_str("FORCE")};
    struct text request = {0};
    q->awaits_auth = auth.argc > 0;
    request_append(&request, auth.argv, auth.argc);
    if (q->command == REPLICA_QUERY_INFO)
        request_append(&request, info, 1);
    else
        request_append(&request, failover, q->command == REPLICA_QUERY_FAILOVER_FORCE ? 3 : 2);
    link_deadline(stream, TIMEOUT_US);
    (void)link_send(stream, request.data, request.len); /* a failure ends in the timeout */
    free(request.data);
}

static void info_line_take(struct replica_query *q)
{
    const char *keys = strstr(q->line, ":keys=");
    q->loading |= strcmp(q->line, "loading:1") == 0 || strcmp(q->line, "async_loading:1") == 0;
    if (strncmp(q->line, "db", 2) == 0 && keys != NULL)
        q->keys += strtoull(keys + strlen(":keys="), NULL, 10);
}

static void line_take(struct replica_query *q)
{
    int64_t len;
    bool promotes = q->command != REPLICA_QUERY_INFO;
    if (q->awaits_auth)
        q->awaits_auth = false; /* the command's own reply shows whether it was allowed */
    else if (q->bulk_left > 0)
        info_line_take(q);
    else if (!promotes && q->line[0] == '$' && parse_i64(slice_str(q->line + 1), &len) && len > 0)
        q->bulk_left = (uint64_t)len + 2;
    else if (q->line[0] == '-' && q->line[1] != '\0')
        finish(q, q->line + 1);
    else
        finish(q, promotes && q->line[0] == '+' ? "" : "unexpected reply");
}

/* Long lines are truncated. */
static void byte_take(struct replica_query *q, char byte)
{
    if (q->bulk_left > 0 && --q->bulk_left == 0) {
        finish(q, "");
    } else if (byte == '\n') {
        q->line[q->line_len] = '\0';
        q->line_len = 0;
        line_take(q);
    } else if (byte != '\r' && q->line_len < sizeof(q->line) - 1) {
        q->line[q->line_len++] = byte;
    }
}

static void on_readable(struct stream *stream)
{
    struct replica_query *q = stream->user;
    struct slice chunk;
    while (q->stream == stream && (chunk = stream->ops->peek(stream)).len > 0) {
        for (size_t i = 0; q->stream == stream && i < chunk.len; i++)
            byte_take(q, (char)chunk.data[i]);
        if (q->stream == stream)
            stream->ops->consume(stream, chunk.len);
    }
}

static void on_drained(struct stream *stream)
{
}

static void on_eof(struct stream *stream)
{
    finish(stream->user, "connection closed");
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    struct replica_query *q = stream->user;
    q->stream = NULL;
    finish(q, why == STREAM_END_TIMEOUT ? "timeout" : "connection failed");
}

static const struct stream_user_ops user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

bool replica_query_start(struct replica_query *q, struct links *links, const char *ip,
                         uint16_t port, enum replica_query_command command)
{
    struct link_target to = {.port = port,
                             .timeout_us = TIMEOUT_US,
                             .tls = config_get()->tls_replication,
                             .traffic = TRAFFIC_REPLICATION};
    *q = (struct replica_query){.done = q->done, .arg = q->arg, .command = command};
    if (peer_names_address(ip, to.address))
        q->stream = link_open(links, &to, &user_ops, q);
    return q->stream != NULL;
}
