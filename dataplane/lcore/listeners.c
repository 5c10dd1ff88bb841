#include "listeners.h"
#include "bus_auth.h"
#include "check.h"
#include "host_path.h"
#include "log.h"
#include "member_client.h"
#include "metrics.h"
#include "priority_subnets.h"
#include "session.h"
#include "protected_mode.h"
#include "tls_client.h"

/* A refused or closed connection stays in the TCP table until its peer closes it too, and a full
 * table drops every SYN. With reserved connections, ordinary clients therefore leave a quarter of
 * the table. Returns false if the new connection must be reset. */
static bool table_admits(struct lcore *l, const struct stream *stream)
{
    if (stream->kind != STREAM_TCP || priority_reserved(l->worker.config) == 0 ||
        tcp_stats(l->tcp)->conns_open <= l->config.tcp.conns_max / 4 * 3 ||
        stream_has_priority(stream, l->worker.config))
        return true;
    metric_inc(connections_rejected);
    return false;
}

static bool session_start(struct lcore *l, struct stream *stream)
{
    if (protected_mode_denies(l->worker.config, stream)) {
        protected_mode_refuse(stream);
        return false;
    }
    struct session *s = session_new(&l->worker, stream);
    if (s != NULL)
        member_client_watch(s);
    return s != NULL;
}

static bool accept_plain(void *arg, struct stream *stream)
{
    return table_admits(arg, stream) && session_start(arg, stream);
}

/* The session is created before the handshake. Output for it is queued until the handshake ends. */
static bool accept_tls(void *arg, struct stream *below)
{
    struct lcore *l = arg;
    struct stream *stream = table_admits(l, below) ? tls_client_accept(&l->worker, below) : NULL;
    if (stream == NULL)
        return false;
    (void)session_start(l, stream);
    return true;
}

static bool accept_bus(void *arg, struct stream *stream)
{
    (void)stream_classify(stream, TRAFFIC_BUS);
    return bus_auth_accept(((struct lcore *)arg)->bus_auth, stream);
}

static bool accept_none(void *arg, struct stream *stream)
{
    return false;
}

void listeners_accept_socket(struct mail *open, void *worker)
{
    static const local_accept_fn accept[LOCAL_SERVICES] = {
        [LOCAL_CLIENTS] = accept_plain, [LOCAL_TLS_CLIENTS] = accept_tls, [LOCAL_BUS] = accept_bus};
    struct lcore *l = container_from((struct worker *)worker, struct lcore, worker);
    struct local_socket *socket = container_from(open, struct local_socket, open);
    bool admitted = l->net->host == NULL || host_path_admits(l, socket);
    local_streams_add(&l->local, socket, admitted ? accept[socket->service] : accept_none, l);
}

/* Port 0 disables a listener. Returns false if tcp_listen() fails. */
static bool ports_open(struct lcore *l, int64_t port, int64_t tls_port)
{
    l->port = (uint16_t)port;
    l->tls_port = (uint16_t)tls_port;
    return (port == 0 || tcp_listen(l->tcp, l->port, accept_plain, l)) &&
           (tls_port == 0 || tcp_listen(l->tcp, l->tls_port, accept_tls, l));
}

static void ports_close(struct lcore *l)
{
    tcp_unlisten(l->tcp, l->port);
    tcp_unlisten(l->tcp, l->tls_port);
}

bool listeners_begin(struct lcore *l)
{
    return ports_open(l, l->worker.config->port, l->worker.config->tls_port);
}

void listeners_end(struct lcore *l)
{
    l->refuses = true;
    ports_close(l);
}

void listeners_change(struct lcore *l)
{
    if (l->refuses)
        return;
    ports_close(l);
    if (!ports_open(l, l->worker.config->port, l->worker.config->tls_port))
        log_warning("Lcore %u cannot listen on port %u or tls-port %u: the node already uses one "
                    "of them for another listener",
                    l->config.id, l->port, l->tls_port);
}
