#include "ticket_fetch.h"
#include <stdio.h>
#include "check.h"
#include "follower.h"
#include "ip_addr.h"
#include "log.h"
#include "metrics.h"
#include "request.h"
#include "tls_stream.h"
#include "tls_tickets.h"

void ticket_fetch_cancel(struct ticket_fetch *f)
{
    if (f->stream != NULL)
        f->stream->ops->abort(f->stream);
    f->stream = NULL;
    OPENSSL_cleanse(f->line, sizeof(f->line));
    f->reader = (struct resp_reader){0};
}

static void fail(struct ticket_fetch *f, const char *why)
{
    metric_inc(tls_ticket_fetches_failed);
    /* A transient failure must not hide a different one that persists. */
    bool repeated = strncmp(why, f->logged, sizeof(f->logged) - 1) == 0;
    if (!repeated || f->worker->now_us >= f->log_due_us) {
        snprintf(f->logged, sizeof(f->logged), "%.*s", (int)sizeof(f->logged) - 1, why);
        f->log_due_us = f->worker->now_us + TICKET_FETCH_LOG_INTERVAL_US;
        log_warning("Cannot fetch the TLS ticket keys of the primary %s: %s. After a failover, its "
                    "clients may need full handshakes",
                    f->primary, why);
    }
    ticket_fetch_cancel(f);
}

static void on_connected(struct stream *stream)
{
    struct ticket_fetch *f = stream->user;
    const struct config *c = f->worker->config;
    const struct slice words[] = {slice_str("REPLCONF"), slice_str("TICKET-KEYS"), slice_str("1")};
    if (tls_peer_tickets(stream) == NULL) {
        fail(f, "tls-ticket-peers does not name its certificate");
        return;
    }
    struct auth_request auth = auth_request_configured(slice_str(c->masteruser), c->masterauth);
    f->awaits_auth = auth.argc > 0;
    stream->out.may_fail = true;
    request_put(&stream->out, auth.argv, auth.argc);
    request_put(&stream->out, words, count_of(words));
    if (stream->out.failed)
        fail(f, "out of memory");
    else
        stream->ops->kick(stream);
}

static void keys_take(struct ticket_fetch *f, struct slice text)
{
    struct tls_tickets *tickets = tls_peer_tickets(f->stream);
    const char *error = tickets ? tls_tickets_import(tickets, text) : "the connection failed";
    if (error != NULL) {
        fail(f, error);
        return;
    }
    metric_inc(tls_ticket_fetches);
    f->log_due_us = 0;
    f->stream->ops->close(f->stream);
    f->stream = NULL;
    ticket_fetch_cancel(f);
}

static void on_readable(struct stream *stream)
{
    struct ticket_fetch *f = stream->user;
    const struct resp_value *v = &f->reader.value;
    enum resp_read got;
    while ((got = resp_stream_take(&f->reader, f->line, sizeof(f->line), &f->stream)) !=
           READ_MORE) {
        if (got == READ_DONE && v->type == '-')
            fail(f, LOG_BYTES(v->text));
        else if (got != READ_DONE || v->type != '+')
            fail(f, "the reply is malformed or too long");
        else if (f->awaits_auth)
            f->awaits_auth = false;
        else
            keys_take(f, v->text);
    }
}

static void on_drained(struct stream *stream)
{
}

static void on_eof(struct stream *stream)
{
    fail(stream->user, "it closed the connection");
}

static void on_ended(struct stream *stream, enum stream_end why)
{
    struct ticket_fetch *f = stream->user;
    f->stream = NULL;
    fail(f, "the connection failed");
}

static const struct stream_user_ops user_ops = {
    .connected = on_connected,
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

void ticket_fetch_cron(struct ticket_fetch *f, struct worker *w)
{
    const struct config *c = w->config;
    char primary[STREAM_NAME_SIZE];
    struct ip_addr address;
    uint16_t port;
    if (c->tls_ticket_peers[0] == '\0' || !c->tls_replication || !c->tls_session_caching ||
        !follower_name_primary(w, primary) || !ip_endpoint_parse(primary, &address, &port))
        primary[0] = '\0';
    if (strcmp(primary, f->primary) != 0) {
        ticket_fetch_cancel(f);
        strcpy(f->primary, primary);
        f->due_us = 0;
    }
    if (primary[0] == '\0' || w->now_us < f->due_us)
        return;
    f->worker = w;
    f->due_us = w->now_us + TICKET_FETCH_INTERVAL_US;
    if (f->stream != NULL)
        fail(f, "timeout");
    f->stream = w->connect_replication(w, address.b, port, &user_ops, f);
    if (f->stream == NULL)
        fail(f, "cannot open a connection");
}
