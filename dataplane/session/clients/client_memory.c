#include "client_memory.h"
#include <stdlib.h>
#include "check.h"
#include "fanout.h"
#include "log.h"
#include "outbuf_shared.h"
#include "session_private.h"

#define SIZE_CLASSES 64
#define SHARED_SMALL_BYTES 4096    /* so much shared output counts like a copy */
#define ORPHAN_TIMEOUT_US 60000000 /* as TCP_ORPHAN_MS, for a stream that has been closed */

struct large_client {
    struct chain_node by_id;
    struct large_client *next, **from; /* in the list of its size class */
    struct session *session;           /* NULL: it is a struct orphan */
    size_t bytes;                      /* includes pending_bytes */
    size_t pending_bytes;
    size_t shared_bytes; /* the part of `bytes` that is shared output */
};

struct orphan {
    struct large_client client; /* in no size class once it has been evicted */
    struct orphan *next, **from;
    struct worker *worker;
    struct stream *stream;
    uint64_t progress_us;
    bool evicted;
};

/* The atomics are relaxed: a stale total delays an eviction until the next update or scan. */
struct client_memory {
    _Atomic(size_t) bytes;     /* of all large clients; w: the lcore, r: any */
    _Atomic(uint64_t) classes; /* a bit for each non-empty size class; w: the lcore, r: any */
    _Atomic(bool) mail_posted; /* acquire and release: transfers ownership of mail */
    struct mail mail;          /* asks this lcore to enforce the limit */
    struct chain_table by_id;
    struct large_client *by_class[SIZE_CLASSES];
    struct orphan *orphans;
    size_t own_bytes, shared_bytes; /* the sums of all large clients */
    size_t doomed_bytes;            /* shared output of evicted clients that are not freed yet */
};

struct client_memory *client_memory_new(void)
{
    return worker_part_new(sizeof(struct client_memory));
}

void client_memory_free(struct client_memory *m)
{
    while (m->orphans) {
        struct orphan *o = m->orphans;
        m->orphans = o->next;
        free(o);
    }
    free(m);
}

/* ---- accounting ---- */

static unsigned highest_bit(uint64_t value)
{
    return 63 - (unsigned)__builtin_clzll(value);
}

/* The lcore's chunks of shared output count, unless they are about to be freed or exceed what the
 * limited clients refer to. */
static void total_publish(const struct worker *w)
{
    struct client_memory *m = w->sessions->memory;
    size_t chunks = fanouts_mem_bytes(w);
    size_t shared = chunks > m->doomed_bytes ? chunks - m->doomed_bytes : 0;
    if (shared > m->shared_bytes)
        shared = m->shared_bytes;
    atomic_store_explicit(&m->bytes, m->own_bytes + shared, memory_order_relaxed);
}

void client_memory_freed(struct worker *w)
{
    w->sessions->memory->doomed_bytes = 0;
    total_publish(w);
}

static void class_insert(const struct worker *w, struct large_client *c, size_t bytes,
                         size_t shared_bytes)
{
    struct client_memory *m = w->sessions->memory;
    unsigned size_class = highest_bit(bytes);
    c->bytes = bytes;
    c->shared_bytes = shared_bytes;
    c->from = &m->by_class[size_class];
    c->next = *c->from;
    if (c->next)
        c->next->from = &c->next;
    *c->from = c;
    m->own_bytes += bytes - shared_bytes;
    m->shared_bytes += shared_bytes;
    total_publish(w);
    atomic_fetch_or_explicit(&m->classes, UINT64_C(1) << size_class, memory_order_relaxed);
}

static void class_remove(const struct worker *w, struct large_client *c)
{
    struct client_memory *m = w->sessions->memory;
    unsigned size_class = highest_bit(c->bytes);
    *c->from = c->next;
    if (c->next)
        c->next->from = c->from;
    m->own_bytes -= c->bytes - c->shared_bytes;
    m->shared_bytes -= c->shared_bytes;
    total_publish(w);
    if (!m->by_class[size_class])
        atomic_fetch_and_explicit(&m->classes, ~(UINT64_C(1) << size_class), memory_order_relaxed);
}

static struct large_client *large_find(const struct session *s)
{
    if (!client_is_large(s))
        return NULL;
    struct chain_node *node = chain_first(&s->worker->sessions->memory->by_id, s->id);
    return container_from(node, struct large_client, by_id);
}

/* Returns NULL when out of memory. */
static struct large_client *large_new(struct client_memory *m, struct session *s)
{
    struct large_client *c = malloc(sizeof(*c));
    if (!c)
        return NULL;
    *c = (struct large_client){.by_id.hash = s->id, .session = s};
    if (!chain_table_add(&m->by_id, &c->by_id)) {
        free(c);
        return NULL;
    }
    s->output_watch |= OUTPUT_WATCH_MEMORY;
    return c;
}

void client_memory_forget(struct session *s)
{
    struct client_memory *m = s->worker->sessions->memory;
    struct large_client *c = large_find(s);
    if (!c)
        return;
    class_remove(s->worker, c);
    chain_table_remove(&m->by_id, &c->by_id);
    free(c);
    s->output_watch &= ~OUTPUT_WATCH_MEMORY;
}

static bool limit_applies(const struct session *s)
{
    const uint32_t exempt = SESSION_NO_EVICT | SESSION_REPLICA | SESSION_PRIMARY;
    return !(s->flags & exempt) && config_clients_limit(s->worker->config) != 0;
}

static bool is_limited(const struct session *s)
{
    return !(s->flags & SESSION_CLOSING) && limit_applies(s);
}

static void evict(struct session *s)
{
    char *text = session_describe_for_log(s);
    metric_inc(clients_evicted);
    log_notice("Evicting client: %s", text ? text : "(no memory to describe it)");
    free(text);
    s->worker->sessions->memory->doomed_bytes += fanout_shared_bytes(s);
    s->reply.muted = true; /* a transaction runs to its end, but its reply must not grow */
    session_close(s, false);
}

static void measure(struct session *s, size_t pending_bytes)
{
    struct client_memory *m = s->worker->sessions->memory;
    size_t bytes = is_limited(s) ? session_mem_bytes(s) + pending_bytes : 0;
    size_t shared_bytes = is_limited(s) ? fanout_shared_bytes(s) : 0;
    if (bytes <= CLIENT_LARGE_BYTES && shared_bytes <= SHARED_SMALL_BYTES) {
        client_memory_forget(s);
        return;
    }
    struct large_client *c = large_find(s);
    if (c)
        class_remove(s->worker, c);
    else
        c = large_new(m, s);
    if (!c) {
        evict(s);
        return;
    }
    c->pending_bytes = pending_bytes;
    class_insert(s->worker, c, bytes, shared_bytes);
}

/* ---- orphans ---- */

static size_t stream_shared_bytes(const struct stream *stream)
{
    return outbuf_shared_bytes(stream->out.len, stream->out.mem_bytes);
}

static size_t stream_mem_bytes(const struct stream *stream)
{
    size_t held = stream->ops->held_bytes ? stream->ops->held_bytes(stream) : 0;
    return stream->out.mem_bytes + stream_shared_bytes(stream) + held;
}

static void orphan_free(struct orphan *o)
{
    if (!o->evicted)
        class_remove(o->worker, &o->client);
    *o->from = o->next;
    if (o->next)
        o->next->from = o->from;
    o->stream->user = NULL;
    free(o);
}

static void orphan_drained(struct stream *stream)
{
    struct orphan *o = stream->user;
    size_t bytes = stream_mem_bytes(stream);
    if (o->evicted)
        return;
    if (bytes <= CLIENT_LARGE_BYTES || stream->out.len == 0) {
        orphan_free(o);
        stream_end_in_order(stream);
        return;
    }
    o->progress_us = o->worker->now_us;
    class_remove(o->worker, &o->client);
    class_insert(o->worker, &o->client, bytes, stream_shared_bytes(stream));
}

static void orphan_eof(struct stream *stream)
{
    /* The peer may still be reading. */
}

static void orphan_ended(struct stream *stream, enum stream_end why)
{
    orphan_free(stream->user);
}

static const struct stream_user_ops orphan_ops = {
    .readable = stream_discard_input,
    .drained = orphan_drained,
    .eof = orphan_eof,
    .ended = orphan_ended,
};

bool client_memory_adopt(struct session *s)
{
    struct client_memory *m = s->worker->sessions->memory;
    struct stream *stream = s->stream;
    size_t bytes = limit_applies(s) ? stream_mem_bytes(stream) : 0;
    struct orphan *o =
        bytes > CLIENT_LARGE_BYTES && stream->out.len > 0 ? malloc(sizeof(*o)) : NULL;
    if (!o)
        return false;
    *o = (struct orphan){.next = m->orphans,
                         .from = &m->orphans,
                         .worker = s->worker,
                         .stream = stream,
                         .progress_us = s->worker->now_us};
    if (o->next)
        o->next->from = &o->next;
    m->orphans = o;
    class_insert(s->worker, &o->client, bytes, stream_shared_bytes(stream));
    stream->user = o;
    stream->user_ops = &orphan_ops;
    stream_discard_input(stream);
    stream->ops->kick(stream);
    return true;
}

/* The abort is left to client_memory_sweep(): the caller may be inside the transport. */
static void orphan_evict(struct orphan *o)
{
    char peer[STREAM_NAME_SIZE];
    o->stream->ops->name_peer(o->stream, peer);
    metric_inc(clients_evicted);
    log_notice("Evicting client: addr=%s (closed, but its unread replies still use %zu bytes)",
               peer, o->client.bytes);
    o->worker->sessions->memory->doomed_bytes += o->client.shared_bytes;
    class_remove(o->worker, &o->client);
    o->evicted = true;
    o->worker->sessions->orphans_evicted = true;
}

void client_memory_sweep(struct worker *w)
{
    w->sessions->orphans_evicted = false;
    for (struct orphan *o = w->sessions->memory->orphans, *next; o; o = next) {
        struct stream *stream = o->stream;
        next = o->next;
        if (o->evicted || w->now_us - o->progress_us > ORPHAN_TIMEOUT_US) {
            orphan_free(o);
            stream->ops->abort(stream);
            client_memory_freed(w);
        }
    }
}

/* ---- eviction ---- */

struct totals {
    size_t bytes;
    size_t largest_small_bytes;
    uint64_t classes;
};

static struct totals totals_of(const struct node *node)
{
    struct totals all = {0};
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct worker *w = node->workers[i];
        size_t largest = atomic_load_explicit(&w->clients_largest, memory_order_relaxed);
        if (largest > all.largest_small_bytes)
            all.largest_small_bytes = largest;
        all.bytes += atomic_load_explicit(&w->clients_bounded_bytes, memory_order_relaxed);
        all.bytes += atomic_load_explicit(&w->sessions->memory->bytes, memory_order_relaxed);
        all.classes |= atomic_load_explicit(&w->sessions->memory->classes, memory_order_relaxed);
    }
    return all;
}

bool client_memory_is_plentiful(const struct session *s, size_t bytes)
{
    return !limit_applies(s) ||
           totals_of(s->worker->node).bytes + bytes <= config_clients_limit(s->worker->config) / 2;
}

static void enforce(struct worker *w);

static void mail_run(struct mail *mail, void *worker)
{
    struct client_memory *m = container_from(mail, struct client_memory, mail);
    atomic_store_explicit(&m->mail_posted, false, memory_order_release);
    enforce(worker);
}

/* Asks one lcore that has a client of this size class to evict it. */
static void delegate(const struct node *node, unsigned size_class)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        struct client_memory *m = node->workers[i]->sessions->memory;
        if (!(atomic_load_explicit(&m->classes, memory_order_relaxed) >> size_class & 1))
            continue;
        if (!atomic_exchange_explicit(&m->mail_posted, true, memory_order_acquire)) {
            m->mail.run = mail_run;
            mail_post(&node->workers[i]->mailbox, &m->mail);
        }
        return;
    }
}

static void enforce(struct worker *w)
{
    size_t limit = config_clients_limit(w->config);
    while (limit != 0) {
        struct totals all = totals_of(w->node);
        if (all.bytes <= limit || all.classes == 0)
            return;
        struct large_client *c = w->sessions->memory->by_class[highest_bit(all.classes)];
        if (!c) {
            delegate(w->node, highest_bit(all.classes));
            return;
        }
        if (!c->session) {
            orphan_evict(container_from(c, struct orphan, client));
            continue;
        }
        session_query_trim(c->session);
        /* It may have released memory or become exempt since it was measured. */
        if (is_limited(c->session) && session_mem_bytes(c->session) + c->pending_bytes >= c->bytes)
            evict(c->session);
        else
            measure(c->session, c->pending_bytes);
    }
}

void client_memory_set_pending(struct session *s, size_t bytes)
{
    measure(s, bytes);
    if (client_is_large(s))
        enforce(s->worker);
}

void client_memory_update(struct session *s)
{
    const struct large_client *c = large_find(s);
    client_memory_set_pending(s, c ? c->pending_bytes : 0);
}

/* Small clients are evicted only when no large one is left, and only if they use at least half as
 * much memory as the largest small client. The totals are those of the previous scan. */
static bool small_client_must_go(const struct worker *w, size_t bytes)
{
    struct totals all = totals_of(w->node);
    return all.bytes > config_clients_limit(w->config) && all.classes == 0 &&
           bytes >= all.largest_small_bytes / 2;
}

void client_memory_scan(struct session *s, size_t bytes)
{
    struct worker *w = s->worker;
    struct session_list *l = w->sessions;
    if (bytes > CLIENT_LARGE_BYTES || client_is_large(s) ||
        fanout_shared_bytes(s) > SHARED_SMALL_BYTES)
        client_memory_update(s);
    if (client_is_large(s) || !is_limited(s))
        return;
    if (w->sessions->memory->orphans)
        enforce(w); /* the limit may have been lowered */
    if (small_client_must_go(w, bytes)) {
        size_t sum = atomic_load_explicit(&w->clients_bounded_bytes, memory_order_relaxed);
        atomic_store_explicit(&w->clients_bounded_bytes, sum > bytes ? sum - bytes : 0,
                              memory_order_relaxed);
        evict(s);
        return;
    }
    l->cron_bounded_bytes += bytes;
    l->cron_largest = bytes > l->cron_largest ? bytes : l->cron_largest;
}
