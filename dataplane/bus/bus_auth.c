#include "bus_auth.h"
#include <stdlib.h>
#include "bus_end.h"
#include "cluster_secret.h"
#include "metrics.h"
#include "tls_context.h"

struct pending {
    TAILQ_ENTRY(pending) entry;
    struct bus_auth *auth;
    struct stream *stream; /* the topmost layer so far */
    uint64_t deadline_us;
    int siblings; /* other waiting connections from this address */
    char address[STREAM_NAME_SIZE];
};

struct bus_auth {
    struct worker *worker;
    struct bus_links *links;
    TAILQ_HEAD(pending_list, pending) waiting; /* oldest first */
    unsigned count;
    uint64_t config_version; /* that the links were last checked against */
    bool ended;
};

/* ---- waiting connections ---- */

/* p must not be in the list. */
static void siblings_add(struct pending *p, int delta)
{
    for (struct pending *q = TAILQ_FIRST(&p->auth->waiting); q != NULL; q = TAILQ_NEXT(q, entry)) {
        if (strcmp(q->address, p->address) == 0) {
            q->siblings += delta;
            p->siblings += delta;
        }
    }
}

/* Frees p, and returns its stream. */
static struct stream *pending_release(struct pending *p)
{
    struct stream *s = p->stream;
    TAILQ_REMOVE(&p->auth->waiting, p, entry);
    p->auth->count--;
    siblings_add(p, -1);
    free(p);
    return s;
}

static void failure_note(const struct pending *p, const char *why)
{
    bus_auth_failure_note(p->auth->links, true, p->address, why);
}

static void reject(struct pending *p, const char *why)
{
    failure_note(p, why);
    struct stream *s = pending_release(p);
    s->ops->abort(s);
}

static void evict(struct bus_auth *a)
{
    struct pending *victim = TAILQ_FIRST(&a->waiting);
    for (struct pending *p = victim; p != NULL; p = TAILQ_NEXT(p, entry))
        if (p->siblings > victim->siblings)
            victim = p;
    reject(victim, "too many handshakes are unfinished");
}

/* ---- stream callbacks ---- */

static const struct stream_user_ops pending_ops;

/* Makes p the user of a new TLS layer. If that is NULL, rejects p and returns false. */
static bool layer_add(struct pending *p, struct stream *layer)
{
    if (layer == NULL) {
        reject(p, "out of memory");
        return false;
    }
    tls_prioritize(layer);
    layer->user = p;
    layer->user_ops = &pending_ops;
    p->stream = layer;
    return true;
}

/* A TLS layer delivers data only after its handshake, and a member sends a PING immediately. */
static void on_readable(struct stream *s)
{
    struct pending *p = s->user;
    struct bus_auth *a = p->auth;
    uint64_t id = cluster_secret_of(s);
    if (id == SECRET_NONE && cluster_secret_is_offered(s)) {
        if (layer_add(p, cluster_secret_accept(a->worker->tls, s, SECRET_FOR_BUS)))
            s->user_ops->readable(s);
    } else if (!cluster_secret_accepts(id) ||
               (cluster_bus_is_confined(a->worker->config) && s->kind != STREAM_LOOPBACK)) {
        reject(p, "the peer does not use the cluster secret");
    } else if (bus_links_accept(a->links, pending_release(p))) {
        s->user_ops->readable(s);
    } else {
        s->ops->abort(s);
    }
}

static void on_drained(struct stream *s)
{
}

static void on_eof(struct stream *s)
{
    reject(s->user, "the peer closed the connection");
}

static void on_ended(struct stream *s, enum stream_end why)
{
    failure_note(s->user, "the handshake has failed");
    (void)pending_release(s->user);
}

static const struct stream_user_ops pending_ops = {
    .readable = on_readable,
    .drained = on_drained,
    .eof = on_eof,
    .ended = on_ended,
};

bool bus_auth_accept(void *auth, struct stream *s)
{
    struct bus_auth *a = auth;
    struct worker *w = a->worker;
    if (cluster_bus_is_confined(w->config) && s->kind != STREAM_LOOPBACK) {
        char peer[STREAM_NAME_SIZE];
        s->ops->name_peer(s, peer);
        bus_auth_failure_note(a->links, true, peer,
                              "this node has no cluster secret, so "
                              "cluster-bus-port-protected-mode admits only the loopback");
        return false;
    }
    if (!w->config->tls_cluster && w->config->cluster_secret_file[0] == '\0')
        return bus_links_accept(a->links, s);
    struct pending *p = a->ended ? NULL : malloc(sizeof(*p));
    if (p == NULL) {
        metric_inc(bus_links_refused);
        return false;
    }
    *p = (struct pending){.auth = a, .stream = s, .deadline_us = w->now_us + BUS_AUTH_US};
    s->ops->name_peer(s, p->address);
    char *port = strrchr(p->address, ':');
    if (port != NULL)
        *port = '\0';
    s->user = p;
    s->user_ops = &pending_ops;
    siblings_add(p, 1);
    TAILQ_INSERT_TAIL(&a->waiting, p, entry);
    if (++a->count > BUS_AUTH_MAX)
        evict(a); /* never p, because an older connection has at least as many siblings */
    if (!w->config->tls_cluster)
        return true;
    SSL_CTX *ctx = tls_context_bus();
    return layer_add(p, ctx != NULL ? tls_accept(w->tls, s, ctx) : NULL);
}

/* ---- lifecycle ---- */

static bool is_remote(const struct bus_end *e)
{
    struct ip_addr address;
    memcpy(address.b, e->link->address, sizeof(address.b));
    return e->link->inbound ? e->stream->kind != STREAM_LOOPBACK : !ip_addr_is_loopback(&address);
}

/* Outgoing links move to a new first secret immediately. They are therefore not affected when their
 * peers drop the old one. */
static void links_check(struct bus_links *links, bool confined)
{
    uint64_t outgoing = cluster_secret_outgoing();
    for (struct bus_end *e = TAILQ_FIRST(&links->all); e != NULL; e = TAILQ_NEXT(e, in_all)) {
        if (e->stream == NULL)
            continue;
        uint64_t id = cluster_secret_of(e->stream);
        bool is_outdated = e->link->inbound ? !cluster_secret_accepts(id) : id != outgoing;
        if (is_outdated || (confined && is_remote(e)))
            bus_end_close(e);
    }
}

void bus_auth_tick(struct bus_auth *a)
{
    struct pending *p;
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a released entry has left the list
    while ((p = TAILQ_FIRST(&a->waiting)) != NULL && p->deadline_us <= a->worker->now_us)
        reject(p, "timed out");
    if (a->config_version != a->worker->config->version)
        links_check(a->links, cluster_bus_is_confined(a->worker->config));
    a->config_version = a->worker->config->version;
}

struct bus_auth *bus_auth_new(struct worker *w, struct bus_links *links)
{
    struct bus_auth *a = malloc(sizeof(*a));
    if (a == NULL)
        return NULL;
    *a = (struct bus_auth){.worker = w, .links = links};
    TAILQ_INIT(&a->waiting);
    return a;
}

void bus_auth_end(struct bus_auth *a)
{
    a->ended = true;
    while (a->count > 0) {
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a released entry has left the list
        struct stream *s = pending_release(TAILQ_FIRST(&a->waiting));
        s->ops->abort(s);
    }
}

void bus_auth_free(struct bus_auth *a)
{
    if (a != NULL)
        bus_auth_end(a);
    free(a);
}
