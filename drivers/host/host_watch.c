#include "host_watch.h"
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "beside.h"
#include "check.h"
#include "host_netlink.h"
#include "log.h"
#include "xdp_endpoints.h"
#include "xdp_socket.h"

#define NEIGHBOUR_CHANGES 1024
#define REQUESTS_BURST 64
#define RETRY_MS 100 /* after a failed query */
#define DISCARD_PORT 9
#define NATIVE_MTU_MAX 3400 /* a frame and XDP's metadata fit into one page */
#define MTU_MIN 576         /* of the node's stack */

struct lcore_view {
    struct host_net net;
    struct host_watch *watch;
    struct netlink *routes;
    uint64_t neighbours_read;
};

struct host_watch {
    struct host_watch_options options;
    struct netlink *queries, *events;
    int requests[2]; /* a pipe of struct ip_addr; closing its write end stops the thread */
    pthread_t thread;
    bool running;
    bool removed, detached;
    uint32_t first_mtu; /* which the driver has accepted together with the program */
    void (*changed)(void *arg);
    void *arg;

    pthread_mutex_t lock; /* for the following fields, which only the thread writes */
    struct host_link link;
    bool link_up;
    uint64_t neighbours_written;
    struct host_neighbour neighbours[NEIGHBOUR_CHANGES]; /* a ring */

    struct lcore_view views[];
};

/* ---- on the lcores ---- */

static struct lcore_view *view_of(struct host_net *net)
{
    return container_from(net, struct lcore_view, net);
}

static void link_get(struct host_net *net, struct host_link *link)
{
    struct host_watch *w = view_of(net)->watch;
    pthread_mutex_lock(&w->lock);
    *link = w->link;
    pthread_mutex_unlock(&w->lock);
}

static bool route_get(struct host_net *net, const struct ip_addr *source,
                      const struct ip_addr *destination, struct host_route *route)
{
    return netlink_route_get(view_of(net)->routes, source, destination, route);
}

static void neighbour_request(struct host_net *net, const struct ip_addr *address)
{
    (void)!write(view_of(net)->watch->requests[1], address, sizeof(*address));
}

static bool neighbour_next(struct host_net *net, struct host_neighbour *neighbour)
{
    struct lcore_view *view = view_of(net);
    struct host_watch *w = view->watch;
    pthread_mutex_lock(&w->lock);
    if (w->neighbours_written - view->neighbours_read > NEIGHBOUR_CHANGES)
        view->neighbours_read = w->neighbours_written - NEIGHBOUR_CHANGES;
    bool found = view->neighbours_read < w->neighbours_written;
    if (found)
        *neighbour = w->neighbours[view->neighbours_read++ % NEIGHBOUR_CHANGES];
    pthread_mutex_unlock(&w->lock);
    return found;
}

static bool connection_add(struct host_net *net, uint16_t local_port, const struct ip_addr *remote,
                           uint16_t remote_port)
{
    return xdp_endpoints_connect(view_of(net)->watch->options.endpoints, local_port, remote,
                                 remote_port);
}

/* ---- on the thread ---- */

static void neighbour_publish(void *watch, const struct host_neighbour *neighbour)
{
    struct host_watch *w = watch;
    pthread_mutex_lock(&w->lock);
    w->neighbours[w->neighbours_written++ % NEIGHBOUR_CHANGES] = *neighbour;
    pthread_mutex_unlock(&w->lock);
}

/* The kernel resolves and verifies only the neighbours to which it sends, and does not know of the
 * node's packets. Unlike NTF_USE, an empty datagram needs no capability. */
static void neighbour_use(const struct host_watch *w, const struct ip_addr *address)
{
    union {
        struct sockaddr any;
        struct sockaddr_in ip4;
        struct sockaddr_in6 ip6;
    } to = {.ip6 = {.sin6_family = AF_INET6, .sin6_port = htons(DISCARD_PORT)}};
    if (ip_addr_is4(address)) {
        to.ip4.sin_family = AF_INET;
        to.ip4.sin_addr.s_addr = address->w[3];
    } else {
        memcpy(&to.ip6.sin6_addr, address->b, sizeof(address->b));
    }
    int fd = socket(to.any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    const unsigned *ifindex = &w->options.ifindex;
    if (setsockopt(fd, SOL_SOCKET, SO_BINDTOIFINDEX, ifindex, sizeof(*ifindex)) == 0)
        (void)sendto(fd, "", 0, MSG_DONTROUTE, &to.any, sizeof(to));
    close(fd);
}

/* An unknown neighbour is published later, with the kernel's notification. */
static void neighbour_resolve(struct host_watch *w, const struct ip_addr *address)
{
    struct host_neighbour neighbour = {.address = *address};
    enum netlink_neighbour_state state = netlink_neighbour_get(w->queries, &neighbour);
    if (state != NETLINK_NEIGHBOUR_VALID) {
        neighbour_use(w, address);
        state = netlink_neighbour_get(w->queries, &neighbour);
    }
    if (state == NETLINK_NEIGHBOUR_VALID || state == NETLINK_NEIGHBOUR_STALE)
        neighbour_publish(w, &neighbour);
}

/* Returns false if the thread must exit. */
static bool requests_serve(struct host_watch *w)
{
    struct ip_addr addresses[REQUESTS_BURST];
    ssize_t len = read(w->requests[0], addresses, sizeof(addresses));
    for (ssize_t i = 0; i < len / (ssize_t)sizeof(addresses[0]); i++)
        neighbour_resolve(w, &addresses[i]);
    return len != 0;
}

static uint16_t mtu_supported(uint32_t mtu)
{
    if (mtu < MTU_MIN)
        return MTU_MIN;
    if (mtu > XDP_SOCKET_MTU_MAX)
        return XDP_SOCKET_MTU_MAX;
    return (uint16_t)mtu;
}

/* virtio-net checks the MTU only when a program is attached. If the MTU rises afterwards, it drops
 * the host's large packets. */
static void mtu_follow(struct host_watch *w, uint32_t mtu)
{
    if (w->first_mtu == 0)
        w->first_mtu = mtu;
    if (w->detached || w->options.native_link_fd < 0 || mtu <= NATIVE_MTU_MAX ||
        mtu <= w->first_mtu)
        return;
    w->detached = true;
    (void)bpf_link_detach(w->options.native_link_fd);
    log_warning("The MTU of the shared interface %s has risen to %u, which native XDP does not "
                "support. All connections use kernel sockets until the node restarts",
                w->options.interface, mtu);
}

/* The kernel has unbound the port's sockets, and opening others needs the capabilities that the
 * node has dropped. An exit could lose data, so the node continues on its kernel sockets. */
static void removal_note(struct host_watch *w)
{
    if (!w->removed)
        log_warning("The shared interface %s has been removed. All connections use kernel sockets "
                    "until the node restarts",
                    w->options.interface);
    w->removed = true;
}

/* Publishes the interface's current state. Returns false if a query has failed. */
static bool link_read(struct host_watch *w)
{
    struct host_link link = w->link;
    struct netlink_link kernel = {0};
    if (w->removed) {
        if (!netlink_link_find(w->options.interface, &kernel) && errno != ENODEV)
            return false;
    } else if (netlink_link_get(w->queries, &kernel)) {
        if (!netlink_addresses_get(w->queries, &link))
            return false;
        memcpy(link.mac, kernel.mac, sizeof(link.mac));
        link.mtu = mtu_supported(kernel.mtu);
        mtu_follow(w, kernel.mtu);
    } else {
        if (errno == ENODEV)
            removal_note(w);
        return false; /* the next attempt looks for an interface of the same name */
    }
    if (w->removed || w->detached)
        link.address_count = 0;
    xdp_endpoints_set_addresses(w->options.endpoints, link.addresses, link.address_count);
    pthread_mutex_lock(&w->lock);
    w->link = link;
    w->link_up = kernel.up;
    pthread_mutex_unlock(&w->lock);
    return true;
}

static void *watch_run(void *watch)
{
    struct host_watch *w = watch;
    struct pollfd fds[] = {{.fd = netlink_fd(w->events), .events = POLLIN},
                           {.fd = w->requests[0], .events = POLLIN}};
    bool link_is_stale = false;
    (void)pthread_setname_np(pthread_self(), "host-watch");
    for (;;) {
        struct netlink_events events = {
            .link = link_is_stale, .neighbour = neighbour_publish, .arg = w};
        uint64_t neighbours_before = w->neighbours_written;
        (void)poll(fds, count_of(fds), link_is_stale ? RETRY_MS : -1);
        if (fds[0].revents != 0)
            netlink_events(w->events, &events);
        if (fds[1].revents != 0 && !requests_serve(w))
            return NULL;
        if (events.removed)
            removal_note(w);
        events.link |= w->removed && events.routes; /* its successor has another index */
        link_is_stale = events.link && !link_read(w);
        if (events.routes) {
            pthread_mutex_lock(&w->lock);
            w->link.route_changes++;
            pthread_mutex_unlock(&w->lock);
        }
        if (events.link || events.routes || w->neighbours_written != neighbours_before)
            w->changed(w->arg);
    }
}

/* ---- on the control thread ---- */

static bool views_init(struct host_watch *w)
{
    const struct xdp_endpoints *endpoints = w->options.endpoints;
    for (unsigned i = 0; i < w->options.lcore_count; i++) {
        w->views[i] = (struct lcore_view){.net = {.link_get = link_get,
                                                  .route_get = route_get,
                                                  .neighbour_request = neighbour_request,
                                                  .neighbour_next = neighbour_next,
                                                  .connection_add = connection_add,
                                                  .ports = endpoints->ports,
                                                  .port_count = endpoints->port_count},
                                          .watch = w,
                                          .routes = netlink_open(w->options.ifindex)};
        if (w->views[i].routes == NULL)
            return false;
    }
    return true;
}

/* A dump fails if the addresses of any interface change during it. */
static bool link_read_first(struct host_watch *w)
{
    const unsigned attempts = 20;
    for (unsigned i = 0; i < attempts; i++)
        if (link_read(w))
            return !w->removed;
    return false;
}

struct host_watch *host_watch_new(const struct host_watch_options *options)
{
    struct host_watch *w = calloc(1, sizeof(*w) + options->lcore_count * sizeof(w->views[0]));
    if (w == NULL)
        return NULL;
    w->options = *options;
    w->requests[0] = w->requests[1] = -1;
    pthread_mutex_init(&w->lock, NULL);
    /* The subscription precedes the first query, so that no change is missed. */
    if ((w->events = netlink_subscribe(options->ifindex)) != NULL &&
        (w->queries = netlink_open(options->ifindex)) != NULL &&
        pipe2(w->requests, O_CLOEXEC | O_NONBLOCK) == 0 && views_init(w) && link_read_first(w))
        return w;
    int error = errno;
    host_watch_free(w);
    errno = error;
    return NULL;
}

bool host_watch_start(struct host_watch *w, void (*changed)(void *arg), void *arg)
{
    w->changed = changed;
    w->arg = arg;
    w->running = beside_start(&w->thread, watch_run, w);
    return w->running;
}

void host_watch_stop(struct host_watch *w)
{
    if (w->requests[1] >= 0)
        close(w->requests[1]);
    w->requests[1] = -1;
    if (w->running)
        pthread_join(w->thread, NULL);
    w->running = false;
}

void host_watch_free(struct host_watch *w)
{
    if (w == NULL)
        return;
    host_watch_stop(w);
    for (unsigned i = 0; i < w->options.lcore_count; i++)
        netlink_close(w->views[i].routes);
    netlink_close(w->queries);
    netlink_close(w->events);
    if (w->requests[0] >= 0)
        close(w->requests[0]);
    pthread_mutex_destroy(&w->lock);
    free(w);
}

struct host_net *host_watch_net(struct host_watch *w, unsigned lcore)
{
    CHECK(lcore < w->options.lcore_count);
    return &w->views[lcore].net;
}

bool host_watch_link_is_up(struct host_watch *w)
{
    pthread_mutex_lock(&w->lock);
    bool up = w->link_up;
    pthread_mutex_unlock(&w->lock);
    return up;
}
