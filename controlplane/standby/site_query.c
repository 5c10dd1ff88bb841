#include "site_query.h"
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include "config.h"
#include "request.h"

#define CONNECT_TIMEOUT_US 3000000 /* including the name, TLS and the first replies */
#define REPLY_TIMEOUT_US 1500000
#define LOOKUPS_MAX 32

void site_query_close(struct site_query *q)
{
    if (q->stream)
        q->stream->ops->abort(q->stream);
    q->stream = NULL;
    name_lookup_end(q->lookup);
    q->lookup = NULL;
    free(q->replies.data);
    q->replies = (struct text){0};
    node_list_free(&q->remote.list);
    q->state = QUERY_IDLE;
}

static void fail(struct site_query *q, const char *why)
{
    bool awaited = q->state != QUERY_IDLE;
    snprintf(q->error, sizeof(q->error), "%s", why);
    site_query_close(q);
    q->state = awaited ? QUERY_FAILED : QUERY_IDLE;
}

static void watch_append(const struct site_query *q, struct text *text)
{
    char port[24];
    snprintf(port, sizeof(port), "%u", q->own.port);
    const struct slice watch[] = {slice_str("CLUSTER"), slice_str("SITE"), slice_str("WATCH"),
                                  slice_str(q->own.host), slice_str(port)};
    request_append(text, watch, 5);
}

static void requests_send(struct site_query *q, bool first)
{
    const struct config *c = config_get();
    struct auth_request auth = auth_request_configured(slice_str(c->site_user), c->site_password);
    const struct slice site[] = {slice_str("CLUSTER"), slice_str("SITEINFO"),
                                 slice_str(q->requests & SITE_WITH_ENROL   ? "ENROL"
                                           : q->requests & SITE_WITH_CHECK ? "CHECK"
                                                                           : "HISTORY")};
    const struct slice nodes[] = {slice_str("CLUSTER"), slice_str("NODES")};
    const struct slice info = slice_str("INFO");
    struct text text = {0};
    if (first && auth.argc > 0) {
        q->requests |= SITE_WITH_AUTH;
        request_append(&text, auth.argv, auth.argc);
    }
    request_append(&text, site,
                   q->requests & (SITE_WITH_ENROL | SITE_WITH_HISTORY | SITE_WITH_CHECK) ? 3 : 2);
    request_append(&text, nodes, 2);
    request_append(&text, &info, q->requests & SITE_WITH_INFO ? 1 : 0);
    if (q->requests & SITE_WITH_WATCH)
        watch_append(q, &text);
    (void)link_send(q->stream, text.data, text.len); /* a failure ends in the timeout */
    free(text.data);
}

static void on_connected(struct stream *stream)
{
    struct site_query *q = stream->user;
    char name[STREAM_NAME_SIZE];
    unsigned port;
    stream->ops->name_local(stream, name);
    if (!node_address_parse(name, q->local_host, &port))
        q->local_host[0] = '\0';
    requests_send(q, true);
}

static void on_readable(struct stream *stream)
{
    struct site_query *q = stream->user;
    char error[SITE_ERROR_SIZE];
    struct slice chunk;
    while ((chunk = stream->ops->peek(stream)).len > 0) {
        if (q->state != QUERY_BUSY || q->replies.len > SITE_REPLIES_MAX ||
            !text_grow(&q->replies, chunk.len, true)) {
            fail(q, "the reply is too long");
            return;
        }
        text_append(&q->replies, (const char *)chunk.data, chunk.len);
        stream->ops->consume(stream, chunk.len);
    }
    if (q->state != QUERY_BUSY)
        return;
    struct slice replies = slice_from(q->replies.data, q->replies.len);
    enum site_parsed parsed = site_remote_parse(&q->remote, replies, q->requests, error);
    if (parsed == SITE_REFUSED)
        fail(q, error);
    else if (parsed == SITE_PARSED)
        q->state = QUERY_ANSWERED;
}

static void on_drained(struct stream *stream)
{
}

static void on_eof(struct stream *stream)
{
    fail(stream->user, "connection closed");
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    struct site_query *q = stream->user;
    q->stream = NULL;
    fail(q, why == STREAM_END_REFUSED ? "connection refused"
            : config_get()->site_tls  ? "the connection or the TLS handshake failed"
                                      : "connection failed");
}

static const struct stream_user_ops user_ops = {on_connected, on_readable, on_drained, on_eof,
                                                on_ended};

void site_query_start(struct site_query *q, const struct site_address *to, unsigned requests,
                      uint64_t now_us)
{
    if (to->port != q->remote.address.port || strcmp(to->host, q->remote.address.host) != 0)
        site_query_close(q);
    q->remote.address = *to;
    q->requests = requests;
    q->replies.len = 0;
    q->state = QUERY_BUSY;
    q->until_us = now_us + (q->stream ? REPLY_TIMEOUT_US : CONNECT_TIMEOUT_US);
    if (q->stream)
        requests_send(q, false);
}

/* Returns true once q->address is known. The addresses of a name take turns. */
static bool resolve(struct site_query *q)
{
    const char *host = q->remote.address.host;
    if (link_address_parse(host, q->address))
        return true;
    if (!q->lookup)
        q->lookup = name_lookup_begin(slice_str(host), AF_UNSPEC, LOOKUPS_MAX);
    const struct name_answer *answer = q->lookup ? name_lookup_answer(q->lookup) : NULL;
    if (!answer)
        return false;
    if (answer->count == 0) {
        fail(q, answer->why);
        return false;
    }
    memcpy(q->address, answer->addresses[q->lookups++ % answer->count], sizeof(q->address));
    name_lookup_end(q->lookup);
    q->lookup = NULL;
    return true;
}

enum site_query_state site_query_poll(struct site_query *q, struct links *links, uint64_t now_us)
{
    if (q->state == QUERY_BUSY && now_us >= q->until_us)
        fail(q, "timeout");
    if (q->state == QUERY_BUSY && !q->stream && resolve(q)) {
        struct link_target to = {.port = (uint16_t)q->remote.address.port,
                                 .timeout_us = CONNECT_TIMEOUT_US,
                                 .site = true};
        memcpy(to.address, q->address, sizeof(to.address));
        if (!(q->stream = link_open(links, &to, &user_ops, q)))
            fail(q, "no memory for a connection");
    }
    enum site_query_state state = q->state;
    if (state != QUERY_BUSY)
        q->state = QUERY_IDLE;
    return state;
}
