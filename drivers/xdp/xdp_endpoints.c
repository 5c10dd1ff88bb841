#include "xdp_endpoints.h"
#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "check.h"
#include "log.h"

/* A connection needs a port that hashes to its lcore. Without one, it uses a kernel socket. */
#define PORTS_PER_LCORE 16

/* Binds an ephemeral port on all addresses. Returns the socket, or -1. */
static int port_reserve(uint16_t *port)
{
    const int off = 0;
    union {
        struct sockaddr any;
        struct sockaddr_in ip4;
        struct sockaddr_in6 ip6;
    } name = {.ip6 = {.sin6_family = AF_INET6}};
    socklen_t len = sizeof(name);
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
    } else {
        name.any.sa_family = AF_INET;
        fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    }
    if (fd < 0)
        return -1;
    if (bind(fd, &name.any, len) != 0 || getsockname(fd, &name.any, &len) != 0) {
        close(fd);
        return -1;
    }
    *port = ntohs(name.ip4.sin_port); /* both families have it at the same offset */
    return fd;
}

void xdp_endpoints_init(struct xdp_endpoints *e, const struct xdp_program *program,
                        unsigned lcore_count, uint16_t spared_port)
{
    int spared_fd = -1; /* held until the end, so that the kernel does not offer its port again */
    *e = (struct xdp_endpoints){.program = program, .lock = PTHREAD_MUTEX_INITIALIZER};
    while (e->port_count < lcore_count * PORTS_PER_LCORE &&
           e->port_count < XDP_OUTGOING_PORTS_MAX) {
        int fd = port_reserve(&e->ports[e->port_count]);
        if (fd < 0)
            break;
        if (e->ports[e->port_count] == spared_port)
            spared_fd = fd;
        else
            e->port_fds[e->port_count++] = fd;
    }
    if (spared_fd >= 0)
        close(spared_fd);
}

void xdp_endpoints_fini(struct xdp_endpoints *e)
{
    while (e->port_count > 0)
        close(e->port_fds[--e->port_count]);
}

bool xdp_endpoints_connect(const struct xdp_endpoints *e, uint16_t local_port,
                           const struct ip_addr *remote, uint16_t remote_port)
{
    const struct xdp_connection key = {htons(remote_port), htons(local_port), remote->w[3]};
    const uint32_t unused = 0;
    return bpf_map_update_elem(e->program->connections, &key, &unused, BPF_ANY) == 0;
}

static bool listener_covers(const struct xdp_listener *l, const struct ip_addr *address)
{
    struct ip_addr wildcard = {0};
    if (ip_addr_is4(address))
        wildcard = ip_addr_from4(INADDR_ANY);
    return ip_addr_equal(&l->address, address) || ip_addr_equal(&l->address, &wildcard);
}

static bool has_address(const struct xdp_endpoints *e, const struct ip_addr *address)
{
    for (unsigned i = 0; i < e->address_count; i++)
        if (ip_addr_equal(&e->addresses[i], address))
            return true;
    return false;
}

static bool has_port(const struct xdp_endpoints *e, const struct xdp_endpoint *key)
{
    uint16_t port = ntohs(key->port);
    for (unsigned i = 0; i < e->port_count; i++)
        if (e->ports[i] == port)
            return true;
    for (unsigned i = 0; i < e->listener_count; i++)
        if (e->listeners[i].port == port && listener_covers(&e->listeners[i], &key->address))
            return true;
    return false;
}

/* Deletes the endpoints of removed addresses, and retires those of removed listeners. */
static void map_prune(const struct xdp_endpoints *e)
{
    const uint32_t retired = XDP_ENDPOINT_RETIRED;
    unsigned retired_count = 0;
    struct xdp_endpoint next;
    for (bool more = bpf_map_get_next_key(e->program->endpoints, NULL, &next) == 0; more;) {
        const struct xdp_endpoint key = next;
        more = bpf_map_get_next_key(e->program->endpoints, &key, &next) == 0;
        bool keeps_address = has_address(e, &key.address);
        if (keeps_address && has_port(e, &key))
            continue;
        if (!keeps_address || ++retired_count > XDP_RETIRED_MAX)
            (void)bpf_map_delete_elem(e->program->endpoints, &key);
        else
            (void)bpf_map_update_elem(e->program->endpoints, &key, &retired, BPF_EXIST);
    }
}

static bool map_add(const struct xdp_endpoints *e, const struct ip_addr *address, uint16_t port,
                    uint32_t state)
{
    const struct xdp_endpoint key = {.address = *address, .port = htons(port)};
    return bpf_map_update_elem(e->program->endpoints, &key, &state, BPF_ANY) == 0;
}

static void map_update(const struct xdp_endpoints *e)
{
    bool complete = true;
    map_prune(e);
    for (unsigned a = 0; a < e->address_count; a++) {
        const struct ip_addr *address = &e->addresses[a];
        for (unsigned i = 0; i < e->port_count; i++)
            complete &= map_add(e, address, e->ports[i], XDP_ENDPOINT_OUTGOING);
        for (unsigned i = 0; i < e->listener_count; i++)
            if (listener_covers(&e->listeners[i], address))
                complete &= map_add(e, address, e->listeners[i].port, XDP_ENDPOINT_ACTIVE);
    }
    if (!complete)
        log_warning("Cannot update the ports of the XDP program: %s", strerror(errno));
}

void xdp_endpoints_set_addresses(struct xdp_endpoints *e, const struct ip_addr *addresses,
                                 unsigned count)
{
    CHECK(count <= HOST_ADDRESSES_MAX);
    size_t bytes = count * sizeof(*addresses);
    pthread_mutex_lock(&e->lock);
    if (count != e->address_count || memcmp(e->addresses, addresses, bytes) != 0) {
        memcpy(e->addresses, addresses, bytes);
        e->address_count = count;
        map_update(e);
    }
    pthread_mutex_unlock(&e->lock);
}

static bool listeners_differ(const struct xdp_endpoints *e, const struct xdp_listener *listeners,
                             unsigned count)
{
    if (count != e->listener_count)
        return true;
    for (unsigned i = 0; i < count; i++)
        if (listeners[i].port != e->listeners[i].port ||
            !ip_addr_equal(&listeners[i].address, &e->listeners[i].address))
            return true;
    return false;
}

void xdp_endpoints_set_listeners(struct xdp_endpoints *e, const struct xdp_listener *listeners,
                                 unsigned count)
{
    CHECK(count <= XDP_LISTENERS_MAX);
    pthread_mutex_lock(&e->lock);
    if (listeners_differ(e, listeners, count)) {
        memcpy(e->listeners, listeners, count * sizeof(*listeners));
        e->listener_count = count;
        map_update(e);
    }
    pthread_mutex_unlock(&e->lock);
}
