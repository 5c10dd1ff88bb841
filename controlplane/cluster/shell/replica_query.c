#include "replica_query.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "config.h"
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
    snprintf(q->error, sizeof(q->error), "%.*s", (int)sizeof(q->error) - 1, error);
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

static void line_take(struct replica_query *q, enum resp_read result)
{
    const struct resp_value *v = &q->reader.value;
    bool promotes = q->command != REPLICA_QUERY_INFO;
    /* An error may exceed the line, as that of protected mode does. */
    if (!q->awaits_auth && !v->is_string && q->line[0] == '-' && q->line[1] != '\0')
        finish(q, q->line + 1);
    else if (result == READ_INVALID)
        finish(q, "unexpected reply");
    else if (q->awaits_auth) /* the command's own reply shows whether it was allowed */
        q->awaits_auth = result != READ_DONE;
    else if (promotes ? v->type != '+' : !v->is_string || v->number == 0)
        finish(q, "unexpected reply");
    else if (result == READ_PART)
        info_line_take(q);
    else
        finish(q, "");
}

static void on_readable(struct stream *stream)
{
    struct replica_query *q = stream->user;
    enum resp_read result;
    while (q->stream == stream && (result = resp_stream_take(&q->reader, q->line, sizeof(q->line),
                                                             &q->stream)) != READ_MORE)
        line_take(q, result);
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
