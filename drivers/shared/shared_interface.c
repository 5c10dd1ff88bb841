#include "shared_interface.h"
#include <errno.h>
#include <linux/if_packet.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "log.h"
#include "port_device.h"
#include "startup_retry.h"
#include "xdp_features.h"
#include "xdp_observer.h"
#include "xdp_socket.h"

/* Limits what an lcore can queue in front of the host's own packets. The kernel doubles it. */
#define SEND_BUFFER_BYTES (256 << 10)

static bool programs_load(struct shared_interface *s, uint32_t connections_max,
                          char err[SHARED_ERROR_SIZE])
{
    const struct xdp_program_options options = {XDP_ENDPOINTS_MAX, connections_max,
                                                s->multi_buffer};
    if (!xdp_program_load(&s->program, &options))
        return shared_refuse_program(err);
    s->gate = xdp_gate_new(&s->program);
    if (s->gate == NULL)
        return shared_fail(
            err,
            "cannot load the socket filter that follows the host's firewall: %s. Use nic kernel",
            strerror(errno));
    s->observer_fd = xdp_observer_attach(&s->program);
    if (s->observer_fd < 0)
        log_warning("Cannot attach the socket lookup program: %s. The node cannot detect peers "
                    "whose packets miss the XDP hook of %s",
                    strerror(errno), s->name);
    return true;
}

static bool queue_refuse(const struct shared_interface *s, char err[SHARED_ERROR_SIZE])
{
    const char *remedy = "Use nic kernel";
    if (errno == EBUSY)
        remedy = "Stop the program that has a socket on this queue, or use nic kernel";
    else if (errno == ENOBUFS)
        remedy = "Raise the limit on locked memory (ulimit -l) to 4 MB for each queue, or grant "
                 "CAP_IPC_LOCK";
    else if (errno == EAFNOSUPPORT)
        remedy = "The kernel needs CONFIG_XDP_SOCKETS, and a service needs AF_XDP in "
                 "RestrictAddressFamilies";
    return shared_fail(err, "cannot open an AF_XDP socket on queue %u: %s. %s", s->bound_count,
                       strerror(errno), remedy);
}

static bool socket_add(struct shared_interface *s)
{
    struct xdp_socket *socket = s->queue_count < XDP_QUEUES_MAX ? xdp_socket_new() : NULL;
    if (socket != NULL)
        s->queues[s->queue_count++] = socket;
    return socket != NULL;
}

bool shared_interface_bind_next(struct shared_interface *s)
{
    uint32_t queue = s->bound_count;
    if (queue == s->queue_count || !xdp_socket_bind(s->queues[queue], s->name, queue))
        return false;
    int fd = xdp_socket_fd(s->queues[queue]);
    if (bpf_map_update_elem(s->program.sockets, &queue, &fd, BPF_ANY) != 0)
        return false;
    s->bound_count++;
    return true;
}

/* Not every driver reports its number of queues, so the first invalid one ends the loop. Its socket
 * needs locked memory too. */
static bool queues_open(struct shared_interface *s, char err[SHARED_ERROR_SIZE])
{
    unsigned waited_ms = 0, reported = (unsigned)port_device_queues(s->name).receive;
    unsigned needed = shared_check_socket_count(s->name);
    while (socket_add(s)) {
        bool is_bound;
        while (!(is_bound = shared_interface_bind_next(s)) && errno == EBUSY &&
               startup_retry_wait(&waited_ms))
            continue;
        if (!is_bound)
            break;
    }
    if (s->bound_count < reported && s->bound_count < XDP_QUEUES_MAX &&
        (errno != EINVAL || s->bound_count == 0))
        return queue_refuse(s, err);
    while (s->queue_count > s->bound_count && s->queue_count > needed)
        // NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): socket_add() bounds queue_count
        xdp_socket_close(s->queues[--s->queue_count]);
    while (s->queue_count < needed)
        if (!socket_add(s))
            return queue_refuse(s, err);
    return true;
}

/* With protocol 0, a packet socket receives nothing. */
static bool senders_open(struct shared_interface *s, unsigned count, char err[SHARED_ERROR_SIZE])
{
    const struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_ifindex = (int)s->ifindex};
    const int on = 1, buffer_bytes = SEND_BUFFER_BYTES;
    while (s->lcore_count < count) {
        int fd = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd >= 0)
            s->senders[s->lcore_count++] = fd;
        if (fd < 0 || setsockopt(fd, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof(on)) != 0 ||
            bind(fd, (const struct sockaddr *)&link, sizeof(link)) != 0)
            return shared_fail(err, "cannot open a packet socket: %s", strerror(errno));
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &buffer_bytes, sizeof(buffer_bytes));
    }
    return true;
}

struct shared_interface *shared_interface_open(const struct shared_options *options,
                                               char err[SHARED_ERROR_SIZE])
{
    const char *name = options->name;
    shared_check_await(name);
    if (!shared_check(name, err))
        return NULL;
    struct shared_interface *s = calloc(1, sizeof(*s));
    if (s == NULL) {
        snprintf(err, SHARED_ERROR_SIZE, "out of memory");
        return NULL;
    }
    snprintf(s->name, sizeof(s->name), "%s", name);
    s->ifindex = if_nametoindex(name);
    s->observer_fd = -1;
    s->mode = options->mode;
    s->multi_buffer = xdp_has_multi_buffer();
    s->metrics_port = options->metrics_port;
    shared_path_init(&s->path);
    if (!programs_load(s, options->connections_max, err) ||
        !senders_open(s, options->lcore_count, err) || !queues_open(s, err)) {
        shared_interface_close(s);
        return NULL;
    }
    return s;
}

void shared_interface_close(struct shared_interface *s)
{
    if (s == NULL)
        return;
    shared_path_fini(&s->path);
    if (s->observer_fd >= 0)
        close(s->observer_fd);
    xdp_gate_free(s->gate);
    xdp_endpoints_fini(&s->endpoints);
    xdp_program_close(&s->program);
    for (unsigned i = 0; i < s->queue_count; i++)
        xdp_socket_close(s->queues[i]);
    for (unsigned i = 0; i < s->lcore_count; i++)
        close(s->senders[i]);
    free(s);
}
