#include "session.h"
#include <stdlib.h>
#include "check.h"
#include "log.h"
#include "session_private.h"

/* What a client may leave unread before it has given the password. */
#define UNAUTHENTICATED_OUTPUT_MAX (17 * 1024)

struct resp_limits session_parse_limits(const struct session *s)
{
    return (struct resp_limits){
        .bulk_max_bytes = s->worker->config->proto_max_bulk_len,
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
    log_verbose("Protocol error (%s) from client id=%llu addr=%s", what, (unsigned long long)s->id,
                peer);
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
    char *text = session_describe(s);
    metric_inc(clients_output_limit);
    log_warning("Client %s closed for overcoming of its output buffer limit (%s).", text, kind);
    free(text);
    session_close(s, false);
}

/* Seconds that start at 1, so that 0 can mean never. */
static uint32_t soft_clock_s(const struct worker *w)
{
    return (uint32_t)(w->now_us / 1000000) + 1;
}

void session_check_output(struct session *s)
{
    if (s->flags & (SESSION_CLOSING | SESSION_REPLICA) || !s->stream)
        return; /* a replica's limit counts what it has not been sent yet: replica_link.c */
    size_t bytes = s->stream->out.mem_bytes > OUTPUT_UNCOUNTED_BYTES ? s->stream->out.mem_bytes : 0;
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
        s->output_soft_since_s = 0;
        return;
    }
    uint32_t now_s = soft_clock_s(s->worker);
    if (!s->output_soft_since_s)
        s->output_soft_since_s = now_s;
    else if (now_s - s->output_soft_since_s > (uint64_t)limit->soft_s)
        output_limit_close(s, "soft");
}

/* ---- all clients together ---- */

static size_t clients_bytes(const struct node *node)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < node->lcore_count; i++)
        bytes +=
            atomic_load_explicit(&node->workers[i]->clients_bounded_bytes, memory_order_relaxed);
    return bytes;
}

static size_t clients_largest(const struct node *node)
{
    size_t largest = 0;
    for (unsigned i = 0; i < node->lcore_count; i++) {
        size_t one = atomic_load_explicit(&node->workers[i]->clients_largest, memory_order_relaxed);
        largest = one > largest ? one : largest;
    }
    return largest;
}

static void evict(struct session *s, size_t bytes)
{
    _Atomic(size_t) *all = &s->worker->clients_bounded_bytes;
    size_t before = atomic_load_explicit(all, memory_order_relaxed);
    atomic_store_explicit(all, before > bytes ? before - bytes : 0, memory_order_relaxed);
    char *text = session_describe(s);
    metric_inc(clients_evicted);
    log_notice("Evicting client: %s", text);
    free(text);
    session_close(s, false);
}

/* Of all lcores' clients those go first that have half as much as the largest. The sums are of the
 * last time around: a client that was large then and is not any more stays. Those that are spared
 * do not count, or the others would all go for them. */
void session_check_memory(struct session *s, size_t bytes)
{
    const uint32_t spared = SESSION_NO_EVICT | SESSION_REPLICA | SESSION_PRIMARY | SESSION_CLOSING;
    struct session_list *l = s->worker->sessions;
    size_t limit = config_clients_limit(s->worker->config);
    if (s->flags & spared)
        return;
    if (likely_false(limit != 0) && clients_bytes(s->worker->node) > limit &&
        bytes >= clients_largest(s->worker->node) / 2) {
        evict(s, bytes);
        return;
    }
    l->cron_bounded_bytes += bytes;
    l->cron_largest = bytes > l->cron_largest ? bytes : l->cron_largest;
}
