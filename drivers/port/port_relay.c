#include "port_relay.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_dev.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include "clock.h"
#include "port_claim.h"
#include "port_probe.h"

#define LINK_WAIT_US 60000000
#define STATUS_US 100000 /* interval of port_poll() and of the relay's reports */
#define SEND_WAIT_MS 100
#define IDLE_MS 1
#define DEVICE_RETRY_US 20000
#define PACKET_BUFFERS 4096
#define BURST 32
#define TX_BYTES_MIN (RTE_ETHER_MIN_LEN - RTE_ETHER_CRC_LEN)
#define RX_BYTES_MAX 65536

/* Starts each message. It is followed by a frame, by an error text, or by nothing. */
struct header {
    uint16_t control; /* the frame's VLAN tag */
    bool link_up;     /* from the relay only */
    bool failed;      /* from the relay only */
};

static bool message_send(int fd, struct header header, const void *body, size_t len)
{
    struct iovec parts[] = {{&header, sizeof(header)}, {(void *)(uintptr_t)body, len}};
    const struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    return sendmsg(fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL) > 0;
}

/* Returns the length of the body, or -1 with errno EAGAIN if no message is pending. Any other errno
 * means that the peer has exited. */
static ssize_t message_receive(int fd, struct header *header, void *body, size_t size)
{
    struct iovec parts[] = {{header, sizeof(*header)}, {body, size}};
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    ssize_t len = recvmsg(fd, &message, MSG_DONTWAIT);
    if (len >= (ssize_t)sizeof(*header))
        return len - (ssize_t)sizeof(*header);
    if (len >= 0)
        errno = EPIPE;
    return -1;
}

/* ---- in the relay ---- */

/* The kernel blocks the unbinding of a device from vfio-pci until its user has closed it. */
static void device_requested(const char *name, enum rte_dev_event_type event, void *arg)
{
    if (event == RTE_DEV_EVENT_REMOVE)
        _exit(EXIT_SUCCESS);
}

static void device_requests_accept(void)
{
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations" /* experimental in DPDK 22.11 */
    (void)rte_dev_event_callback_register(NULL, device_requested, NULL);
#pragma GCC diagnostic pop
}

static bool is_socket(const struct port_spec *spec)
{
    const struct port_kind_info *kind = port_kind_get(spec->kind);
    return kind->vdev != NULL && !kind->netdev;
}

static bool dpdk_start(const struct port_relay_options *options, struct eal *eal, char *err)
{
    char lcores[32];
    /* The peer of a socket keeps sending on all the queues that it had. */
    if (is_socket(&options->spec))
        snprintf(lcores, sizeof(lcores), "%d", options->lcore_count);
    else
        snprintf(lcores, sizeof(lcores), "%d-%d", options->cpu, options->cpu);
    const struct eal_options wanted = {
        .nic = options->config->nic,
        .lcores = lcores,
        .hugepages = options->hugepages ? HUGEPAGES_YES : HUGEPAGES_NO,
        .packet_buffers = (uint32_t)RTE_MIN(options->config->packet_buffers, PACKET_BUFFERS),
        .mtu = (uint16_t)options->config->mtu,
        .file_prefix = "",
        .relay = true};
    bool started = eal_start(&wanted, eal, err);
    eal_abandon(); /* the relay does not live to remove its runtime directory later */
    return started;
}

static struct port *port_reopen(const struct port_relay_options *options, char *err)
{
    static struct eal eal;
    struct rte_ether_addr address;
    char mac[RTE_ETHER_ADDR_FMT_SIZE];
    memcpy(address.addr_bytes, options->mac, sizeof(options->mac));
    rte_ether_format_addr(mac, sizeof(mac), &address);
    struct port_options port = port_options_from(options->config, NULL);
    port.mac = mac; /* a VF may get another one when it is reset */
    port.networks.trunk |= port.vlan != 0;
    /* A vhost peer that reconnects insists on the features that it had. */
    port.large_segments = is_socket(&options->spec) && port.fault[0] == '\0';
    port.fault = "";
    device_requests_accept();
    return dpdk_start(options, &eal, err) ? port_open(&port, &eal, err) : NULL;
}

/* Passes a burst to the guard, and drops what its socket cannot hold. Returns the burst's size. */
static uint16_t frames_receive(struct port_queue *queue, int fd, bool tagged, bool link_up)
{
    static uint8_t copy[RX_BYTES_MAX];
    struct rte_mbuf *frames[BURST];
    uint16_t count = queue->rx(queue, frames, BURST);
    for (uint16_t i = 0; i < count; i++) {
        const struct header header = {.control = tagged ? frames[i]->vlan_tci : 0,
                                      .link_up = link_up};
        uint32_t len = RTE_MIN(frames[i]->pkt_len, (uint32_t)sizeof(copy));
        const void *bytes = rte_pktmbuf_read(frames[i], 0, len, copy);
        /* The tag is that of a VLAN which the node did not have. */
        bool foreign = !tagged && (frames[i]->ol_flags & RTE_MBUF_F_RX_VLAN_STRIPPED) != 0 &&
                       (frames[i]->vlan_tci & 0x0fff) != 0;
        if (bytes != NULL && !foreign)
            (void)message_send(fd, header, bytes, len);
        rte_pktmbuf_free(frames[i]);
    }
    return count;
}

/* Returns the guard's next frame, or NULL if there is none or no mbuf. */
static struct rte_mbuf *frame_read(struct port_queue *queue, int fd)
{
    struct header header;
    struct rte_mbuf *frame = rte_pktmbuf_alloc(queue->pool);
    if (frame == NULL)
        return NULL;
    void *bytes = memset(rte_pktmbuf_mtod(frame, void *), 0, TX_BYTES_MIN);
    ssize_t len = message_receive(fd, &header, bytes, rte_pktmbuf_tailroom(frame));
    if (len < 0) {
        rte_pktmbuf_free(frame);
        return NULL;
    }
    frame->data_len = (uint16_t)RTE_MAX(len, TX_BYTES_MIN);
    frame->pkt_len = frame->data_len;
    frame->vlan_tci = header.control;
    return frame;
}

/* Sends a burst of the guard's frames. `waiting` keeps the one that the port has no room for.
 * Returns the number sent. */
static unsigned frames_send(struct port_queue *queue, int fd, struct rte_mbuf **waiting)
{
    unsigned count = 0;
    for (; count < BURST; count++) {
        if (*waiting == NULL)
            *waiting = frame_read(queue, fd);
        if (*waiting == NULL || queue->tx(queue, waiting, 1) == 0)
            break;
        *waiting = NULL;
    }
    return count;
}

static bool is_claimed(const struct port_relay_options *options)
{
    return port_claim_exists(&options->spec, PORT_CLAIM_NODE, options->node_claim);
}

/* Polls all queues on this thread, because the guard's traffic is light. */
static void frames_relay(struct port *port, int fd, const struct port_relay_options *options)
{
    struct networks networks;
    struct rte_mbuf *waiting = NULL;
    bool link_up = false;
    networks_get(options->config, &networks);
    const bool tagged = networks.trunk || options->config->vlan != 0;
    for (uint64_t status_due_us = 0;;) {
        if (clock_now_us() >= status_due_us) {
            if (is_claimed(options))
                return;
            port_poll(port);
            link_up = port_link_get(port).up;
            (void)message_send(fd, (struct header){.link_up = link_up}, "", 0);
            status_due_us = clock_now_us() + STATUS_US;
        }
        unsigned moved = frames_send(port_queue_get(port, 0), fd, &waiting);
        for (int i = 0; i < port_info_get(port)->queue_count; i++)
            moved += frames_receive(port_queue_get(port, i), fd, tagged, link_up);
        if (moved == 0)
            (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, waiting == NULL, IDLE_MS);
    }
}

/* Closes the guard's descriptors, on which the next node may be waiting. */
static void descriptors_close(int first_kept, int second_kept)
{
    const int last_kept = RTE_MAX(first_kept, second_kept);
    for (int fd = STDERR_FILENO + 1; fd < last_kept; fd++)
        if (fd != first_kept && fd != second_kept)
            close(fd);
    close_range((unsigned)last_kept + 1, ~0u, 0);
}

/* The port is never closed: the kernel releases it as it does after a crash. */
[[noreturn]] static void relay_run(const struct port_relay_options *options, int fd, pid_t guard)
{
    static_assert(EAL_ERROR_SIZE <= PORT_ERROR_SIZE, "err holds both");
    char err[PORT_ERROR_SIZE] = "";
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != guard)
        _exit(EXIT_FAILURE);
    descriptors_close(fd, options->node_claim);
    if (port_claim_take(&options->spec, PORT_CLAIM_RELAY) < 0 || is_claimed(options))
        _exit(EXIT_FAILURE);
    if (is_socket(&options->spec) && options->spec.target[0] != '/')
        (void)!chdir(options->config->dir);
    while (port_is_in_use(&options->spec))
        usleep(DEVICE_RETRY_US);
    struct port *port = port_reopen(options, err);
    if (port != NULL)
        frames_relay(port, fd, options);
    else
        (void)message_send(fd, (struct header){.failed = true}, err, strlen(err) + 1);
    _exit(EXIT_SUCCESS);
}

/* ---- in the guard ---- */

bool port_relay_is_needed(const struct port_spec *spec)
{
    return spec->bond != PORT_BOND_NONE ||
           (spec->kind != PORT_KIND_TAP && !port_kind_get(spec->kind)->netdev);
}

void port_relay_start(struct port_relay *relay, const struct port_relay_options *options)
{
    int ends[2] = {-1, -1};
    const pid_t guard = getpid();
    signal(SIGCHLD, SIG_IGN); /* the kernel reaps the relay */
    pid_t pid = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) == 0 ? fork() : -1;
    if (pid == 0)
        relay_run(options, ends[1], guard);
    *relay = (struct port_relay){.fd = ends[0], .ended = pid < 0, .link_seen_us = clock_now_us()};
    if (pid < 0)
        snprintf(relay->error, sizeof(relay->error), "cannot start a process: %s", strerror(errno));
    if (ends[1] >= 0)
        close(ends[1]);
}

void port_relay_send(struct port_relay *relay, const uint8_t *frame, size_t len, uint16_t control)
{
    const struct header header = {.control = control};
    struct pollfd room = {.fd = relay->fd, .events = POLLOUT};
    bool sent = message_send(relay->fd, header, frame, len);
    if (!sent && !relay->stalled && poll(&room, 1, SEND_WAIT_MS) == 1)
        sent = message_send(relay->fd, header, frame, len);
    relay->stalled = !sent;
}

size_t port_relay_receive(struct port_relay *relay, uint8_t *frame, size_t size, uint16_t *vlan)
{
    struct header header;
    ssize_t len;
    while ((len = message_receive(relay->fd, &header, frame, size)) >= 0) {
        if (header.failed) {
            snprintf(relay->error, sizeof(relay->error), "%.*s", (int)len, (const char *)frame);
            continue;
        }
        relay->opened = true;
        relay->link_up = header.link_up;
        if (header.link_up)
            relay->link_seen_us = clock_now_us();
        *vlan = header.control;
        if (len > 0)
            return (size_t)len;
    }
    relay->ended |= errno != EAGAIN;
    return 0;
}

bool port_relay_works(const struct port_relay *relay)
{
    return !relay->ended && clock_now_us() < relay->link_seen_us + LINK_WAIT_US;
}
