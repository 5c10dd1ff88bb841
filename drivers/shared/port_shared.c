#include "port_shared.h"
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include "host_watch.h"
#include "log.h"
#include "port_device.h"
#include "shared_interface.h"
#include "tx_stage.h"
#include "virtio_header.h"
#include "xdp_socket.h"

#define SEND_FRAMES_MAX 64
#define SEND_PARTS_MAX 256 /* mbufs of all frames in one system call */
#define FRAME_SEGMENTS_MAX 64
#define INDIRECT_BUFFERS 2047
#define BLOCKED_SLEEP_US 100 /* while frames wait for room in the send buffer */
#define KERNEL_OFFLOADS (RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG)

struct shared_queue {
    alignas(RTE_CACHE_LINE_SIZE) struct port_queue base;
    int sender;
    struct xdp_gate *gate; /* NULL, except in the first queue */
    unsigned socket_count, socket_next;
    struct xdp_socket *sockets[XDP_QUEUES_MAX];
    uint64_t tx_packets, tx_bytes, tx_errors; /* relaxed; the monitor thread reads them */
    struct tx_stage stage;
};

struct shared_port {
    struct port_info info;
    struct shared_interface *interface;
    struct host_watch *watch;
    struct port_link link; /* the monitor thread writes each field (relaxed) */
    bool told_too_long;
    struct shared_queue queues[];
};

static struct shared_queue *queue_of(struct port_queue *base)
{
    return container_from(base, struct shared_queue, base);
}

/* ---- on the lcores ---- */

/* The sockets take turns in being first, so that a busy one starves no other. SYNs get at most half
 * of a burst. */
static uint16_t queue_rx(struct port_queue *base, struct rte_mbuf **frames, uint16_t n)
{
    struct shared_queue *q = queue_of(base);
    uint16_t count = 0;
    if (unlikely(q->stage.count > 0))
        tx_stage_retry(&q->stage);
    if (q->gate != NULL)
        count = xdp_gate_receive(q->gate, base->pool, frames, (uint16_t)(n - n / 2));
    for (unsigned i = 0; i < q->socket_count && count < n; i++) {
        struct xdp_socket *socket = q->sockets[q->socket_next];
        if (++q->socket_next == q->socket_count)
            q->socket_next = 0;
        count += xdp_socket_receive(socket, base->pool, frames + count, (uint16_t)(n - count));
    }
    capture_rx(&q->stage.capture, frames, count);
    return count;
}

struct send_batch {
    struct mmsghdr messages[SEND_FRAMES_MAX];
    struct iovec parts[SEND_PARTS_MAX];
};

/* Puts the virtio-net header into the headroom, because the kernel copies a single part faster. */
static struct iovec first_part(struct rte_mbuf *frame)
{
    struct virtio_net_hdr header;
    CHECK(rte_pktmbuf_headroom(frame) >= sizeof(header)); /* the stack's headers leave room */
    char *start = rte_pktmbuf_mtod(frame, char *) - sizeof(header);
    virtio_header_fill(&header, frame);
    memcpy(start, &header, sizeof(header));
    return (struct iovec){start, sizeof(header) + frame->data_len};
}

/* Describes as many frames as fit, and returns their number. */
static unsigned batch_fill(struct send_batch *batch, struct rte_mbuf **frames, unsigned count)
{
    struct iovec *part = batch->parts;
    unsigned i = 0;
    for (; i < count && i < SEND_FRAMES_MAX; i++) {
        size_t parts = frames[i]->nb_segs;
        if (parts > (size_t)(batch->parts + SEND_PARTS_MAX - part))
            break;
        batch->messages[i].msg_hdr = (struct msghdr){.msg_iov = part, .msg_iovlen = parts};
        *part++ = first_part(frames[i]);
        for (const struct rte_mbuf *m = frames[i]->next; m != NULL; m = m->next)
            *part++ = (struct iovec){rte_pktmbuf_mtod(m, void *), m->data_len};
    }
    return i;
}

static void counter_add(uint64_t *counter, uint64_t value)
{
    __atomic_store_n(counter, *counter + value, __ATOMIC_RELAXED);
}

/* Stops at a full send buffer. A frame that the kernel refuses for another reason is dropped. */
static uint16_t frames_send(void *queue, struct rte_mbuf **frames, uint16_t count)
{
    struct shared_queue *q = queue;
    struct send_batch batch;
    unsigned done = 0;
    while (done < count) {
        unsigned ready = batch_fill(&batch, frames + done, count - done);
        int sent = sendmmsg(q->sender, batch.messages, ready, 0);
        if (sent < 0 && errno == EAGAIN)
            break;
        if (sent <= 0) {
            counter_add(&q->tx_errors, 1);
            done++;
            continue;
        }
        counter_add(&q->tx_packets, (unsigned)sent);
        for (int i = 0; i < sent; i++)
            counter_add(&q->tx_bytes, frames[done++]->pkt_len);
    }
    rte_pktmbuf_free_bulk(frames, done);
    return (uint16_t)done;
}

static uint16_t queue_tx(struct port_queue *base, struct rte_mbuf **frames, uint16_t n)
{
    return tx_stage_take(&queue_of(base)->stage, frames, n);
}

static void queue_tx_flush(struct port_queue *base)
{
    tx_stage_retry(&queue_of(base)->stage);
}

static bool queue_wake_arm(struct port_queue *base)
{
    return queue_of(base)->stage.count == 0;
}

static void queue_wake_disarm(struct port_queue *base)
{
}

/* ---- on other threads ---- */

/* A capture shows frames of the MTU with complete checksums. */
static void capture_follow(void *queue, bool capturing)
{
    struct shared_queue *q = queue;
    __atomic_store_n(&q->stage.offload.hardware, capturing ? 0 : KERNEL_OFFLOADS, __ATOMIC_RELAXED);
}

static bool queue_init(struct shared_port *port, unsigned index, const struct eal_lcore *lcore)
{
    struct shared_queue *q = &port->queues[index];
    const struct shared_interface *interface = port->interface;
    char name[RTE_MEMPOOL_NAMESIZE];
    snprintf(name, sizeof(name), "indirect.%u", index);
    q->base = (struct port_queue){.rx = queue_rx,
                                  .tx = queue_tx,
                                  .tx_flush = queue_tx_flush,
                                  .wake_arm = queue_wake_arm,
                                  .wake_disarm = queue_wake_disarm,
                                  .wake_fd = epoll_create1(EPOLL_CLOEXEC),
                                  .idle_max_us = BLOCKED_SLEEP_US,
                                  .info = &port->info,
                                  .pool = lcore->pool,
                                  .id = (uint16_t)index};
    q->sender = interface->senders[index];
    q->stage.send = frames_send;
    q->stage.arg = q;
    q->stage.capture = (struct capture_hook){.follow = capture_follow, .follow_arg = q};
    q->stage.offload = (struct offload){
        .hardware = KERNEL_OFFLOADS,
        .multi_seg = true,
        .frame_bytes = RTE_ETHER_HDR_LEN + XDP_SOCKET_MTU_MAX,
        .pool = lcore->pool,
        .indirect = rte_pktmbuf_pool_create(name, INDIRECT_BUFFERS, 0, 0, 0, lcore->numa_node)};
    if (q->base.wake_fd < 0 || q->stage.offload.indirect == NULL)
        return false;
    struct epoll_event readable = {.events = EPOLLIN};
    q->gate = index == 0 ? interface->gate : NULL;
    if (q->gate != NULL &&
        epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, xdp_gate_fd(q->gate), &readable) != 0)
        return false;
    for (unsigned i = index; i < interface->queue_count; i += interface->lcore_count) {
        q->sockets[q->socket_count++] = interface->queues[i];
        if (epoll_ctl(q->base.wake_fd, EPOLL_CTL_ADD, xdp_socket_fd(interface->queues[i]),
                      &readable) != 0)
            return false;
    }
    return true;
}

static void link_set(struct shared_port *port, bool up)
{
    __atomic_store_n(&port->link.up, up, __ATOMIC_RELAXED);
    for (unsigned i = 0; i < port->info.queue_count; i++)
        __atomic_store_n(&port->queues[i].base.link_up, up, __ATOMIC_RELAXED);
}

static bool port_init(struct shared_port *port, const struct eal *eal)
{
    struct shared_interface *interface = port->interface;
    struct port_info *info = &port->info;
    while (info->queue_count < interface->lcore_count) {
        unsigned index = info->queue_count++;
        if (!queue_init(port, index, &eal->lcore[index]))
            return false;
    }
    /* The node's other listeners are open by now, so the kernel cannot choose their ports. */
    xdp_endpoints_init(&interface->endpoints, &interface->program, interface->lcore_count,
                       interface->metrics_port);
    port->watch = host_watch_new(interface);
    if (port->watch == NULL)
        return false;
    struct host_link link;
    struct host_net *net = host_watch_net(port->watch, 0);
    net->link_get(net, &link);
    snprintf(info->name, sizeof(info->name), "af_xdp:%s,shared", interface->name);
    snprintf(info->driver, sizeof(info->driver), "xdp");
    memcpy(info->mac, link.mac, sizeof(info->mac));
    info->mtu = link.mtu;
    info->caps = PORT_TX_CHECKSUM | PORT_TX_TSO | PORT_TX_MULTI_SEG | PORT_TX_EXTBUF |
                 PORT_RX_SCATTER | PORT_RX_HALF_SUMMED;
    info->tx_segments = FRAME_SEGMENTS_MAX;
    info->rss_entries = RSS_ENTRIES_MAX;
    info->numa_node = -1;
    port->link.speed_mbps = port_device_speed_mbps(interface->name);
    link_set(port, host_watch_link_is_up(port->watch));
    return true;
}

struct shared_port *shared_port_open(struct shared_interface *interface, const struct eal *eal,
                                     char err[PORT_ERROR_SIZE])
{
    CHECK(interface->lcore_count == (unsigned)eal->lcore_count);
    size_t bytes =
        sizeof(struct shared_port) + interface->lcore_count * sizeof(struct shared_queue);
    struct shared_port *port = aligned_alloc(alignof(struct shared_port), bytes);
    if (port != NULL) {
        memset(port, 0, bytes);
        port->interface = interface;
        if (port_init(port, eal))
            return port;
    }
    snprintf(err, PORT_ERROR_SIZE, "nic af_xdp:%s,shared: cannot create the queues: %s",
             interface->name, strerror(errno));
    if (port != NULL)
        shared_port_close(port);
    return NULL;
}

void shared_port_close(struct shared_port *port)
{
    host_watch_free(port->watch);
    for (unsigned i = 0; i < port->info.queue_count; i++) {
        struct shared_queue *q = &port->queues[i];
        tx_stage_drop(&q->stage);
        for (unsigned j = 0; j < q->socket_count; j++)
            xdp_socket_drop_unfinished(q->sockets[j]);
        rte_mempool_free(q->stage.offload.indirect);
        if (q->base.wake_fd >= 0)
            close(q->base.wake_fd);
    }
    free(port);
}

struct port_queue *shared_port_queue(struct shared_port *port, int index)
{
    return &port->queues[index].base;
}

struct capture_hook *shared_port_capture_hook(struct shared_port *port, int index)
{
    return &port->queues[index].stage.capture;
}

struct host_watch *shared_port_watch(struct shared_port *port)
{
    return port->watch;
}

void shared_port_poll(struct shared_port *port)
{
    bool up = host_watch_link_is_up(port->watch);
    if (up == port->link.up)
        return;
    link_set(port, up);
    __atomic_fetch_add(&port->link.changes, 1, __ATOMIC_RELAXED);
    log_line(up ? LOG_LEVEL_NOTICE : LOG_LEVEL_WARNING, "port %s: link is %s", port->info.name,
             up ? "up" : "down");
}

struct port_link shared_port_link(const struct shared_port *port)
{
    struct port_link link = {.up = __atomic_load_n(&port->link.up, __ATOMIC_RELAXED),
                             .changes = __atomic_load_n(&port->link.changes, __ATOMIC_RELAXED)};
    if (link.up)
        link.speed_mbps = port->link.speed_mbps;
    return link;
}

void shared_port_stats(struct shared_port *port, struct port_stats *stats)
{
    const struct xdp_gate_stats syns = xdp_gate_stats(port->interface->gate);
    *stats = (struct port_stats){.rx_packets = syns.packets,
                                 .rx_bytes = syns.bytes,
                                 .rx_missed = syns.missed,
                                 .rx_no_buffer = syns.no_buffer};
    for (unsigned i = 0; i < port->interface->queue_count; i++) {
        const struct xdp_socket_stats rx = xdp_socket_stats(port->interface->queues[i]);
        stats->rx_packets += rx.packets;
        stats->rx_bytes += rx.bytes;
        stats->rx_missed += rx.missed;
        stats->rx_errors += rx.too_long;
        stats->rx_no_buffer += rx.no_buffer;
    }
    for (unsigned i = 0; i < port->info.queue_count; i++) {
        const struct shared_queue *q = &port->queues[i];
        stats->tx_packets += __atomic_load_n(&q->tx_packets, __ATOMIC_RELAXED);
        stats->tx_bytes += __atomic_load_n(&q->tx_bytes, __ATOMIC_RELAXED);
        stats->tx_errors += __atomic_load_n(&q->tx_errors, __ATOMIC_RELAXED);
        stats->tx_errors += __atomic_load_n(&q->stage.offload.dropped, __ATOMIC_RELAXED);
    }
    if (stats->rx_errors > 0 && !port->told_too_long) {
        port->told_too_long = true;
        log_warning("port %s: dropping received segments that exceed the MSS, so large requests "
                    "can stall. On a veth pair, run ip link set PEER gso_max_segs 1; on a NIC, run "
                    "ethtool -K %s rx-gro-hw off lro off; or use Linux 6.6 or nic kernel",
                    port->info.name, port->interface->name);
    }
}

struct port_bursts shared_port_bursts(const struct shared_port *port)
{
    struct port_bursts bursts = {.tx = "packet socket"};
    snprintf(bursts.rx, sizeof(bursts.rx), "AF_XDP copy on %u queues",
             port->interface->queue_count);
    return bursts;
}
