#include "ethdev_tap.h"
#include <errno.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>

#define DRIVER_MTU_MAX 1500

int ethdev_tap_prepare(const struct ethdev_port *port)
{
    bool creates = if_nametoindex(port->spec.target) == 0;
    int fd = tap_open_detached(port->spec.target, !port->eal.capture_secondary);
    /* Any local user may attach a queue to a TAP interface that has no owner. */
    if (fd >= 0 && creates)
        (void)ioctl(fd, TUNSETOWNER, (unsigned long)geteuid());
    return fd;
}

static uint16_t frames_send(void *arg, struct rte_mbuf **frames, uint16_t count)
{
    struct ethdev_queue *q = arg;
    return tap_tx_burst(&q->tap, frames, count);
}

static bool offloads_set(struct ethdev_port *port, bool on)
{
    uint64_t hardware = on ? RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG : 0;
    for (int i = 0; i < port->queue_count; i++)
        __atomic_store_n(&port->queue[i].stage.offload.hardware, hardware, __ATOMIC_RELAXED);
    return tap_receive_offloads_set(port->queue[0].tap.fd, on);
}

/* A capture shows frames of the MTU with complete checksums. Runs on the capture's thread. */
static void capture_follow(void *arg, bool capturing)
{
    (void)offloads_set(arg, !capturing);
}

bool ethdev_tap_attach(struct ethdev_port *port)
{
    bool driver_sends = port->eal.capture_secondary && port->info.mtu <= DRIVER_MTU_MAX;
    for (int i = 0; i < port->queue_count; i++) {
        struct ethdev_queue *q = &port->queue[i];
        int fd = rte_eth_dev_rx_intr_ctl_q_get_fd(port->port_id, q->base.id);
        errno = EBADF;
        if (fd < 0 || !tap_queue_init(&q->tap, fd))
            return false;
        if (q->tap.header) /* now, so that packet_buffers_used is the same before the first poll */
            q->tap.ready = rte_pktmbuf_alloc(q->base.pool);
        if (q->tap.header || !driver_sends)
            q->stage.send = frames_send;
    }
    struct ethdev_queue *first = &port->queue[0];
    bool on = first->tap.header && port->large_segments;
    if (on) {
        port->info.caps |= PORT_TX_CHECKSUM | PORT_TX_TSO | PORT_RX_SCATTER;
        first->stage.capture.follow = capture_follow;
        first->stage.capture.follow_arg = port;
    }
    return offloads_set(port, on);
}

void ethdev_tap_detach(struct ethdev_port *port)
{
    if (port->queue[0].tap.header)
        (void)offloads_set(port, false);
    for (int i = 0; i < port->queue_count; i++)
        tap_queue_fini(&port->queue[i].tap);
}
