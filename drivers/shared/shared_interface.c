#include "shared_interface.h"
#include <errno.h>
#include <linux/if_link.h>
#include <linux/if_packet.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#include <bpf/bpf.h>
#include "log.h"
#include "port_device.h"
#include "startup_retry.h"
#include "xdp_socket.h"

/* Limits what an lcore can queue in front of the host's own packets. The kernel doubles it. */
#define SEND_BUFFER_BYTES (256 << 10)

static bool program_load(struct shared_interface *s, char err[SHARED_ERROR_SIZE])
{
    if (xdp_program_load(&s->program, XDP_ENDPOINTS_MAX))
        return true;
    if (errno == EPERM || errno == ENOSYS)
        return shared_fail(
            err,
            "cannot load the XDP program: %s. The node needs CAP_BPF and CAP_NET_ADMIN "
            "outside of a user namespace, and no filter may forbid the bpf() system call. "
            "Podman's filter may allow it only with CAP_SYS_ADMIN",
            strerror(errno));
    return shared_fail(err, "cannot load the XDP program: %s. Use nic kernel", strerror(errno));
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
    return shared_fail(err, "cannot open an AF_XDP socket on queue %u: %s. %s", s->queue_count,
                       strerror(errno), remedy);
}

/* Not every driver reports its number of queues, so the first invalid one ends the loop. Opening it
 * needs locked memory too. */
static bool queues_open(struct shared_interface *s, char err[SHARED_ERROR_SIZE])
{
    unsigned waited_ms = 0, reported = (unsigned)port_device_queues(s->name).receive;
    while (s->queue_count < XDP_QUEUES_MAX) {
        struct xdp_socket *socket = xdp_socket_open(s->name, s->queue_count);
        if (socket == NULL && errno == EBUSY && startup_retry_wait(&waited_ms))
            continue;
        if (socket == NULL && s->queue_count > 0 && (errno == EINVAL || s->queue_count >= reported))
            return true;
        if (socket == NULL)
            return queue_refuse(s, err);
        uint32_t queue = s->queue_count++;
        int fd = xdp_socket_fd(socket);
        s->queues[queue] = socket;
        if (bpf_map_update_elem(s->program.sockets, &queue, &fd, BPF_ANY) != 0)
            return queue_refuse(s, err);
    }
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

/* Unlike an attachment through netlink, a BPF link ends with its last descriptor. */
static int link_create(const struct shared_interface *s, uint32_t mode)
{
    struct bpf_link_create_opts options = {.sz = sizeof(options), .flags = mode};
    return bpf_link_create(s->program.program, (int)s->ifindex, BPF_XDP, &options);
}

static bool program_attach(struct shared_interface *s, char err[SHARED_ERROR_SIZE])
{
    /* A socket accepts no packets from a program that runs on a device below its interface. */
    errno = EOPNOTSUPP;
    if (!port_device_delegates_xdp(s->name))
        s->link_fd = link_create(s, XDP_FLAGS_DRV_MODE);
    s->native = s->link_fd >= 0;
    if (s->native)
        return true;
    int native_error = errno;
    s->link_fd = link_create(s, XDP_FLAGS_SKB_MODE);
    if (s->link_fd < 0)
        return shared_fail(err, "cannot attach the XDP program: %s. Use nic kernel",
                           strerror(errno));
    log_notice("The driver of %s refuses native XDP (%s), as many do with a large MTU. Using "
               "generic XDP, which is slower",
               s->name, strerror(native_error));
    return true;
}

struct shared_interface *shared_interface_open(const char *name, unsigned lcore_count,
                                               uint16_t metrics_port, char err[SHARED_ERROR_SIZE])
{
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
    s->link_fd = -1;
    s->metrics_port = metrics_port;
    if (!program_load(s, err) || !senders_open(s, lcore_count, err) || !program_attach(s, err) ||
        !queues_open(s, err)) {
        shared_interface_close(s);
        return NULL;
    }
    return s;
}

void shared_interface_close(struct shared_interface *s)
{
    if (s == NULL)
        return;
    if (s->link_fd >= 0)
        close(s->link_fd);
    xdp_endpoints_fini(&s->endpoints);
    xdp_program_close(&s->program);
    for (unsigned i = 0; i < s->queue_count; i++)
        xdp_socket_close(s->queues[i]);
    for (unsigned i = 0; i < s->lcore_count; i++)
        close(s->senders[i]);
    free(s);
}
