#include "host_path.h"
#include "clock.h"
#include "host.h"
#include "kernel_socket.h"
#include "log.h"
#include "metrics.h"

#define DETOUR_LOG_INTERVAL_US (UINT64_C(3600) * 1000000)

/* Returns the route if the node's stack could use it, and otherwise NULL. */
static const struct host_route *route_find(struct host *host, const struct ip_addr *source,
                                           const struct ip_addr *peer)
{
    bool link_local = peer->b[0] == 0xfe && (peer->b[1] & 0xc0) == 0x80;
    return link_local ? NULL : host_route(host, source, peer);
}

/* While the whole interface has no bypass, its watcher has logged the cause. */
static void kernel_connection_note(struct lcore *l, const struct ip_addr *peer, bool is_detour)
{
    struct host *host = l->net->host;
    char text[IP_ADDR_TEXT_SIZE];
    metric_inc(shared_kernel_connections);
    if (!is_detour || !host->link.bypasses || l->worker.now_us < host->detour_log_due_us)
        return;
    host->detour_log_due_us = l->worker.now_us + DETOUR_LOG_INTERVAL_US;
    ip_addr_format(peer, text);
    log_warning("Packets from %s miss the XDP hook of the shared interface, so a kernel socket "
                "serves this peer. Check that they arrive on that interface; in a container, try "
                "xdp-mode generic. shared_kernel_connections in INFO counts such connections",
                text);
}

bool host_path_connect(struct lcore *l, struct tcp_target *to,
                       const struct stream_user_ops *user_ops, void *user, struct stream **opened)
{
    struct host *host = l->net->host;
    struct ip_addr bound;
    *opened = NULL;
    if (!l->worker.config->xdp_bypass_outgoing)
        return false;
    bool is_bound = ip_addr_parse(l->worker.config->bind_source_addr, &bound, NULL) &&
                    ip_addr_is4(&bound) == ip_addr_is4(&to->address);
    const struct host_route *route = route_find(host, is_bound ? &bound : NULL, &to->address);
    if (route == NULL)
        return false;
    if (host->link.started_us == UINT64_MAX)
        return true;
    to->source = route->source;
    bool is_detour = host_has_detour(host, &to->address);
    if (host->link.bypasses && !is_detour)
        *opened = tcp_connect_to(l->tcp, to, user_ops, user);
    if (*opened == NULL)
        kernel_connection_note(l, &to->address, is_detour);
    return *opened != NULL;
}

bool host_path_admits(struct lcore *l, const struct local_socket *socket)
{
    struct host *host = l->net->host;
    struct ip_addr local, peer;
    uint16_t port;
    if (socket->loopback || !ip_endpoint_parse(socket->name, &local, &port) ||
        !ip_endpoint_parse(socket->peer, &peer, &port) || route_find(host, &local, &peer) == NULL)
        return true;
    uint64_t age_us = kernel_socket_age_ms(socket->fd) * UINT64_C(1000);
    bool is_starting = host->link.started_us == UINT64_MAX;
    if (is_starting || (host->link.bypasses && clock_now_us() < host->link.started_us + age_us))
        return false;
    kernel_connection_note(l, &peer, true);
    return true;
}
