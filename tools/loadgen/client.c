#include "client.h"
#include <errno.h>
#include <stdlib.h>
#include "load.h"
#include "router.h"
#include "topology.h"

#define CONNECTING_MAX 64 /* per server: a listener's backlog is finite */
#define RECONNECT_NS 100000000

/* ---- Requests ---- */

static inline void pipeline_start(struct load *l, struct client *c, unsigned count, size_t bytes)
{
    c->sent = count;
    c->answered = 0;
    l->results.sent_bytes += bytes;
    c->stream->ops->kick(c->stream);
}

static hot_noinline bool cycle_send(struct load *l, struct client *c)
{
    unsigned index = (unsigned)(c - c->server->clients);
    unsigned count = cycle_available(l->cycle, index, l->plan.pipeline);
    if (count == 0)
        return true; /* in the idle list, it would block the clients that have requests left */
    if (!load_is_due(l))
        return false;
    struct outbuf *out = &c->stream->out;
    size_t before = out->len;
    c->due_ns = load_pipeline_add(l, count);
    cycle_append(l->cycle, index, count, out);
    pipeline_start(l, c, count, out->len - before);
    return true;
}

/* Returns false if the client must wait until a request is due. */
static inline bool pipeline_send(struct load *l, struct client *c)
{
    if (likely_false(l->cycle != NULL))
        return cycle_send(l, c);
    struct stream *s = c->stream;
    size_t before = s->out.len;
    unsigned count = l->router != NULL ? router_encode(c) : load_take(l, &c->due_ns);
    if (count == 0)
        return false;
    if (l->router == NULL)
        mix_append(&l->mix, count, &s->out);
    pipeline_start(l, c, count, s->out.len - before);
    return true;
}

static void idle_append(struct client *c)
{
    struct server *s = c->server;
    if (c->listed)
        return;
    c->listed = true;
    c->next_idle = NULL;
    *(s->idle_first != NULL ? &s->idle_last->next_idle : &s->idle_first) = c;
    s->idle_last = c;
}

/* ---- Replies ---- */

void client_error_print(struct client *c)
{
    const char *text = c->replies.line + 1;
    const char *quote = strstr(text, ", with args"); /* may contain the password */
    int len = (int)(quote != NULL ? (size_t)(quote - text) : strlen(text));
    bool needs_cluster = c->load->router == NULL && strncmp(text, "MOVED ", 6) == 0;
    if (!c->load->error_printed)
        fprintf(stderr, "loadgen: the server replied %.*s%s\n", len, text,
                needs_cluster ? "; use --cluster" : "");
    c->load->error_printed = true;
}

static void login_finish(struct client *c)
{
    c->ready = true;
    if (c->is_probe) {
        topology_request(c);
        return;
    }
    c->server->ready++;
    idle_append(c);
}

static inline void replies_count(struct load *l, struct client *c, const struct reply_tally *tally,
                                 enum reply_stop stop)
{
    /* A command such as SUBSCRIBE can have more replies than one. */
    unsigned pending = c->sent - c->answered;
    unsigned count = tally->replies < pending ? tally->replies : pending;
    bool is_error = stop != REPLY_INPUT_USED;
    l->results.hits += tally->hits;
    l->results.misses += tally->misses;
    if (l->router != NULL) {
        is_error &= !router_settle(c, count, stop == REPLY_ERROR);
    } else if (count > 0) {
        c->answered += count;
        l->outstanding -= count;
        l->results.replies += count;
        if (l->plan.rate > 0)
            load_latency_add(l, c->due_ns, count);
        else if (count == pending)
            load_latency_add(l, c->due_ns, c->sent);
    }
    if (likely_false(is_error)) {
        l->results.errors++;
        l->error_printed &= l->had_errors; /* a temporary error must not hide a final one */
        l->had_errors = true;
        client_error_print(c);
    }
}

/* Handles input that does not belong to a pipeline. It may close the client. */
static hot_noinline void other_input(struct client *c, struct slice bytes, bool complete,
                                     enum reply_stop stop)
{
    if (stop == REPLY_NOT_RESP) {
        client_lose(c, "a reply is not RESP");
    } else if (stop != REPLY_INPUT_USED) {
        client_error_print(c);
        client_lose(c, c->is_probe && c->ready ? "--cluster needs the reply to CLUSTER NODES"
                                               : "the server rejected a connection");
    } else if (c->ready && c->is_probe) {
        topology_input(c, bytes, complete);
    } else if (!c->ready && complete) {
        login_finish(c);
    }
}

static void on_readable(struct stream *s)
{
    struct client *c = s->user;
    struct load *l = c->load;
    bool was_busy = c->answered < c->sent;
    if (l->host.clock_ns != NULL)
        load_time_set(l, l->host.clock_ns());
    for (struct slice input; (input = s->ops->peek(s)).len > 0;) {
        struct slice rest = input;
        struct reply_tally tally;
        enum reply_stop stop = reply_count_feed(&c->replies, &rest, &tally);
        input.len -= rest.len;
        if (likely_true(was_busy && stop != REPLY_NOT_RESP)) {
            l->results.received_bytes += input.len;
            replies_count(l, c, &tally, stop);
        } else {
            other_input(c, input, tally.replies > 0, stop);
            if (c->stream == NULL)
                return;
        }
        s->ops->consume(s, input.len);
    }
    if (was_busy && c->answered == c->sent &&
        (c->server->idle_first != NULL || !pipeline_send(l, c)))
        idle_append(c);
}

/* ---- Connections ---- */

static void stream_forget(struct client *c)
{
    if (!c->is_probe) {
        c->server->opened--;
        c->server->ready -= c->ready;
    }
    c->stream = NULL;
    c->ready = false;
}

void client_close(struct client *c)
{
    if (c->stream == NULL)
        return;
    c->stream->ops->abort(c->stream);
    stream_forget(c);
}

static void failure_handle(struct client *c, const char *cause)
{
    struct load *l = c->load;
    bool awaits_reply = l->router == NULL && !l->may_block && c->answered < c->sent;
    if (l->started && !l->running && !awaits_reply)
        return;
    l->results.lost_connections += c->ready && !c->is_probe;
    if (l->router == NULL || !l->started) {
        char host[IP_ADDR_TEXT_SIZE];
        ip_addr_format(&c->server->address, host);
        load_fail(l, "%s (%s port %u)", cause, host, c->server->port);
        return;
    }
    c->server->open_due_ns = l->now_ns + RECONNECT_NS;
    topology_doubt(l);
    router_resend(c);
}

void client_lose(struct client *c, const char *cause)
{
    failure_handle(c, cause);
    client_close(c);
}

static void bulk_append(struct outbuf *out, struct slice word)
{
    char length[24];
    outbuf_append(out, length, (size_t)snprintf(length, sizeof(length), "$%zu\r\n", word.len));
    outbuf_append(out, word.data, word.len);
    outbuf_append(out, "\r\n", 2);
}

static void on_connected(struct stream *s)
{
    struct client *c = s->user;
    const struct load_plan *plan = &c->load->plan;
    if (plan->user == NULL && plan->password.len == 0) {
        login_finish(c);
        return;
    }
    outbuf_append(&s->out, plan->user != NULL ? "*3\r\n" : "*2\r\n", 4);
    bulk_append(&s->out, slice_str("AUTH"));
    if (plan->user != NULL)
        bulk_append(&s->out, slice_str(plan->user));
    bulk_append(&s->out, plan->password);
    s->ops->kick(s);
}

static void on_drained(struct stream *s)
{
}

static void on_eof(struct stream *s)
{
    client_lose(s->user, "the server closed a connection");
}

static void on_ended(struct stream *s, enum stream_end why)
{
    struct client *c = s->user;
    const char *cause = why == STREAM_END_REFUSED       ? "refused; check --port"
                        : why == STREAM_END_TIMEOUT     ? "timed out"
                        : why == STREAM_END_UNREACHABLE ? "unreachable"
                        : c->load->plan.tls ? "reset, or TLS failed; check --port and --cert"
                                            : "reset";
    char text[128];
    snprintf(text, sizeof(text), "a connection ended (%d): %s", (int)why, cause);
    failure_handle(c, text);
    stream_forget(c);
}

/* Returns NULL with errno set. */
static struct stream *stream_connect(struct load *l, const struct server *to)
{
    struct stream *plain = l->host.connect(l->host.lcore, &to->address, to->port);
    if (plain == NULL || l->tls == NULL)
        return plain;
    CHECK(SSL_CTX_up_ref(l->tls_context) == 1);
    struct stream *secured = tls_connect(l->tls, plain, l->tls_context, NULL);
    if (secured == NULL) {
        plain->ops->abort(plain);
        errno = ENOMEM;
    }
    return secured;
}

bool client_open(struct client *c)
{
    static const struct stream_user_ops ops = {on_connected, on_readable, on_drained, on_eof,
                                               on_ended};
    c->stream = stream_connect(c->load, c->server);
    if (c->stream == NULL && errno != EAGAIN) {
        char text[128];
        snprintf(text, sizeof(text), "cannot connect: %s", strerror(errno));
        failure_handle(c, text);
    }
    if (c->stream == NULL)
        return false;
    c->stream->user_ops = &ops;
    c->stream->user = c;
    c->replies = (struct reply_count){0};
    c->server->opened += !c->is_probe;
    return true;
}

static hot_noinline void server_connect(struct load *l, struct server *s)
{
    if (s->clients == NULL)
        s->clients = calloc(l->clients_per_server, sizeof(*s->clients));
    if (s->clients == NULL) {
        load_fail(l, "out of memory for %u connections", l->clients_per_server);
        return;
    }
    s->client_count = l->clients_per_server;
    while (s->opened < s->client_count && s->opened - s->ready < CONNECTING_MAX) {
        struct client *c = &s->clients[s->next_to_open];
        c->load = l;
        c->server = s;
        if (c->stream == NULL && !client_open(c))
            return;
        s->next_to_open = (s->next_to_open + 1) % s->client_count;
    }
}

void server_poll(struct load *l, struct server *s)
{
    if (s->opened < l->clients_per_server && s->wanted && l->now_ns >= s->open_due_ns)
        server_connect(l, s);
    for (struct client *c; (c = s->idle_first) != NULL && (!c->ready || pipeline_send(l, c));) {
        s->idle_first = c->next_idle;
        c->listed = false;
    }
}
