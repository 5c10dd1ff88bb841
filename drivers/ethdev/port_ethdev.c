#include "port_ethdev.h"
#include <errno.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_alarm.h>
#include <rte_cycles.h>
#include <rte_dev.h>
#include <rte_eth_vhost.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include <rte_timer.h>
#include <rte_vhost.h>
#include "check.h"
#include "ethdev_bond.h"
#include "ethdev_fallback.h"
#include "ethdev_reset.h"
#include "ethdev_rss.h"
#include "ethdev_setup.h"
#include "ethdev_tap.h"
#include "ethdev_watchdog.h"
#include "log.h"
#include "port_device.h"

#define ALARMS_RUN_OUT_US 20000
#define VHOST_LARGE_MBUFS 8 /* in a frame; more than a jumbo frame has */
#define VHOST_BURST_MBUFS 30
#define VHOST_SINGLY_FRAMES 64

static struct ethdev_queue *queue_of(struct port_queue *q)
{
    return container_from(q, struct ethdev_queue, base);
}

static uint16_t frames_send(void *arg, struct rte_mbuf **frames, uint16_t count)
{
    struct ethdev_queue *q = arg;
    uint16_t port = q->port->port_id;
    uint16_t id = q->base.id;
    uint16_t done = 0;
    while (done < count) {
        uint16_t ready = rte_eth_tx_prepare(port, id, frames + done, (uint16_t)(count - done));
        uint16_t sent = ready == 0 ? 0 : rte_eth_tx_burst(port, id, frames + done, ready);
        done = (uint16_t)(done + sent);
        ethdev_watchdog_sent(q, sent);
        if (likely(done == count))
            break;
        if (sent == ready)
            ethdev_fallback_resend(q, frames[done]);
        else if (!ethdev_watchdog_blocked(q, frames[done]))
            break;
        done++;
    }
    return done;
}

static uint16_t ethdev_tx(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    return tx_stage_take(&queue_of(base)->stage, pkts, n);
}

/* The vhost driver copies what it receives. A full burst of large segments would take as long as a
 * thousand frames, and leave the CPU cache before it is read. While such segments arrive, frames
 * are therefore taken one by one, up to a number of mbufs. */
static uint16_t vhost_rx_burst(struct ethdev_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = 0, port = q->port->port_id;
    if (likely(q->rx_singly == 0)) {
        count = rte_eth_rx_burst(port, q->base.id, pkts, n);
    } else {
        for (unsigned mbufs = 0; count < n && mbufs < VHOST_BURST_MBUFS &&
                                 rte_eth_rx_burst(port, q->base.id, pkts + count, 1) == 1;)
            mbufs += pkts[count++]->nb_segs;
        q->rx_singly = q->rx_singly > count ? (uint16_t)(q->rx_singly - count) : 0;
    }
    for (uint16_t i = 0; i < count; i++)
        if (unlikely(pkts[i]->nb_segs >= VHOST_LARGE_MBUFS))
            q->rx_singly = VHOST_SINGLY_FRAMES;
    return count;
}

static uint16_t ethdev_rx(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    struct ethdev_queue *q = queue_of(base);
    if (unlikely(q->stage.count > 0))
        tx_stage_retry(&q->stage);
    if (unlikely(q->port->bond != NULL))
        ethdev_bond_serve(q);
    uint16_t count = q->rx_large     ? vhost_rx_burst(q, pkts, n)
                     : q->tap.header ? tap_rx_burst(&q->tap, base->pool, pkts, n)
                                     : rte_eth_rx_burst(q->port->port_id, base->id, pkts, n);
    capture_rx(&q->stage.capture, pkts, count);
    return count;
}

/* Cards, until their first frames have shown whose hashes they carry; for good with foreign ones.
 */
static uint16_t ethdev_rx_watched(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = ethdev_rx(base, pkts, n);
    uint16_t (*now)(struct port_queue *, struct rte_mbuf **, uint16_t) = ethdev_rx_watched;
    /* Unless the control thread has put something else there (ethdev_reset.h). */
    if (!ethdev_rss_verify(queue_of(base), pkts, count))
        __atomic_compare_exchange_n(&base->rx, &now, ethdev_rx, false, __ATOMIC_RELAXED,
                                    __ATOMIC_RELAXED);
    return count;
}

void ethdev_queue_watch(struct ethdev_queue *q)
{
    q->hashes = ETHDEV_HASHES_UNKNOWN;
    q->frames_hashed = q->frames_bare = 0;
    if (q->before.rx == ethdev_rx)
        q->before.rx = ethdev_rx_watched;
}

/* af_packet's slots hold a frame of the MTU. The kernel's own connections and GRO make longer ones,
 * and the driver does not tell that it cut them. */
static uint16_t af_packet_rx(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    struct ethdev_queue *q = queue_of(base);
    uint16_t count = ethdev_rx(base, pkts, n);
    for (uint16_t i = 0; i < count; i++)
        if (unlikely(rte_pktmbuf_pkt_len(pkts[i]) > q->stage.offload.frame_bytes))
            __atomic_store_n(&q->port->cut, true, __ATOMIC_RELAXED);
    return count;
}

static uint16_t ethdev_rx_vlan(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    struct ethdev_queue *q = queue_of(base);
    const struct ethdev_port *port = q->port;
    uint16_t count = port->spec.kind == PORT_KIND_AF_PACKET ? af_packet_rx(base, pkts, n)
                                                            : ethdev_rx(base, pkts, n);
    port_vlan_strip(&port->vlan, pkts, count);
    if (port->kind->vdev == NULL && q->hashes != ETHDEV_HASHES_KNOWN)
        ethdev_rss_verify(q, pkts, count);
    return count;
}

static uint16_t ethdev_tx_vlan(struct port_queue *base, struct rte_mbuf **pkts, uint16_t n)
{
    const struct port_vlan *vlan = &queue_of(base)->port->vlan;
    port_vlan_insert(vlan, pkts, n);
    uint16_t taken = ethdev_tx(base, pkts, n);
    port_vlan_undo_insert(vlan, pkts + taken, (uint16_t)(n - taken));
    return taken;
}

/* Of the drivers that have no cleanup function, net_af_xdp and several NICs free sent mbufs in any
 * burst, and mlx5 when it is asked for the status of a descriptor. */
void ethdev_tx_reclaim(const struct ethdev_port *port, uint16_t queue)
{
    bool is_nic = port->kind->vdev == NULL;
    if (rte_eth_tx_done_cleanup(port->port_id, queue, 0) != -ENOTSUP)
        return;
    if (is_nic || port->spec.kind == PORT_KIND_AF_XDP)
        rte_eth_tx_burst(port->port_id, queue, NULL, 0);
    if (is_nic)
        rte_eth_tx_descriptor_status(port->port_id, queue, 0);
}

static void ethdev_tx_flush(struct port_queue *base)
{
    struct ethdev_queue *q = queue_of(base);
    tx_stage_retry(&q->stage);
    ethdev_tx_reclaim(q->port, base->id);
}

void ethdev_queue_init(struct ethdev_queue *q, struct ethdev_port *port, uint16_t id)
{
    memset(q, 0, sizeof(*q));
    q->port = port;
    q->poke_fd = -1;
    pthread_mutex_init(&q->arm_lock, NULL);
    q->stage.send = frames_send;
    q->stage.arg = q;
    q->base.rx = port->spec.kind == PORT_KIND_AF_PACKET ? af_packet_rx
                 : port->kind->vdev == NULL             ? ethdev_rx_watched
                                                        : ethdev_rx;
    q->base.tx = ethdev_tx;
    q->rx_large = port->spec.kind == PORT_KIND_VHOST && port->large_segments;
    if (port_vlan_used(&port->vlan)) {
        q->base.rx = ethdev_rx_vlan;
        q->base.tx = ethdev_tx_vlan;
    }
    q->base.tx_flush = ethdev_tx_flush;
    q->base.wake_fd = -1;
    q->base.info = &port->info;
    q->base.id = id;
}

/* Returns the index of an af_packet or af_xdp port's interface, or -1 once it has been deleted or
 * has left the network namespace. Its name cannot show this, because a new interface may have it.
 */
static int interface_index(const struct ethdev_port *port)
{
    struct sockaddr_ll at = {0};
    socklen_t len = sizeof(at);
    return getsockname(port->control_fd, (struct sockaddr *)&at, &len) == 0 ? at.sll_ifindex : -1;
}

static bool interface_is_gone(const struct ethdev_port *port)
{
    if (port->spec.kind != PORT_KIND_TAP)
        return port->kind->netdev && interface_index(port) < 0;
    struct pollfd queue = {.fd = port->queue[0].tap.fd};
    return poll(&queue, 1, 0) > 0 && (queue.revents & POLLERR) != 0;
}

void ethdev_removal_follow(struct ethdev_port *port)
{
    if (__atomic_load_n(&port->removed, __ATOMIC_RELAXED) || !interface_is_gone(port))
        return;
    __atomic_store_n(&port->removed, true, __ATOMIC_RELAXED);
    log_warning("port %s: the interface has been removed, and the node cannot attach to a new one. "
                "Restart the node to use an interface of that name again",
                port->info.name);
}

/* Kernel interfaces: their drivers report a link that is always up. */
bool ethdev_link_read(const struct ethdev_port *port)
{
    struct rte_eth_link link = {0};
    struct ifreq request = {0};
    if (__atomic_load_n(&port->reset_failed, __ATOMIC_RELAXED) ||
        __atomic_load_n(&port->recovering, __ATOMIC_RELAXED) ||
        __atomic_load_n(&port->removed, __ATOMIC_RELAXED))
        return false;
    if (!port->kind->netdev)
        return rte_eth_link_get_nowait(port->port_id, &link) == 0 && link.link_status != 0;
    request.ifr_ifindex = interface_index(port);
    if (ioctl(port->control_fd, SIOCGIFNAME, &request) != 0 ||
        ioctl(port->control_fd, SIOCGIFFLAGS, &request) != 0)
        return false;
    return (request.ifr_flags & IFF_UP) && (request.ifr_flags & IFF_RUNNING);
}

static bool speed_is_from_kernel(const struct ethdev_port *port)
{
    return port->spec.kind == PORT_KIND_AF_PACKET || port->spec.kind == PORT_KIND_AF_XDP;
}

/* Returns 0 if the speed is unknown. The drivers of virtual ports report a made-up one. */
uint32_t ethdev_link_speed_read(const struct ethdev_port *port)
{
    struct rte_eth_link link = {0};
    if (speed_is_from_kernel(port))
        return port_device_speed_mbps(port->spec.target);
    if (port->kind->vdev != NULL || rte_eth_link_get_nowait(port->port_id, &link) != 0)
        return 0;
    return link.link_speed == RTE_ETH_SPEED_NUM_UNKNOWN ? 0 : link.link_speed;
}

/* A vhost peer that takes no half-done checksums has the driver sum in software: with
 * rte_raw_cksum_mbuf, which is wrong for chains of odd lengths. Ours is right, and leaves nothing
 * to do. Large segments that are still queued for a previous peer are segmented in software. */
static void vhost_follow_peer(struct ethdev_port *port)
{
    const uint64_t large = 1ull << VIRTIO_NET_F_GUEST_TSO4 | 1ull << VIRTIO_NET_F_GUEST_TSO6 |
                           1ull << VIRTIO_NET_F_MRG_RXBUF;
    uint64_t features = 0;
    int vid = rte_eth_vhost_get_vid_from_port_id(port->port_id);
    bool takes = vid >= 0 && rte_vhost_get_negotiated_features(vid, &features) == 0 &&
                 (features & 1ull << VIRTIO_NET_F_GUEST_CSUM) != 0;
    uint64_t hardware = takes ? RTE_MBUF_F_TX_TCP_CKSUM : 0;
    if (takes && port->large_segments && (features & large) == large) {
        hardware |= RTE_MBUF_F_TX_TCP_SEG;
        __atomic_fetch_or(&port->info.caps, PORT_TX_TSO, __ATOMIC_RELAXED);
    } else {
        __atomic_fetch_and(&port->info.caps, ~(uint32_t)PORT_TX_TSO, __ATOMIC_RELAXED);
    }
    for (int i = 0; i < port->queue_count; i++)
        __atomic_store_n(&port->queue[i].stage.offload.hardware, hardware, __ATOMIC_RELAXED);
}

/* These drivers connect to their peer's socket when they start, and never again. */
static bool peer_is_lost(const struct port_spec *spec)
{
    return !spec->server && (spec->kind == PORT_KIND_VIRTIO_USER || spec->kind == PORT_KIND_MEMIF);
}

static void cut_frames_tell(struct ethdev_port *port)
{
    if (port->cut_told || !__atomic_load_n(&port->cut, __ATOMIC_RELAXED))
        return;
    port->cut_told = true;
    log_warning("port %s: dropping received frames that exceed the MTU. On a veth pair, run ip "
                "link set PEER gso_max_segs 1; on a NIC, run ethtool -K %s gro off lro off",
                port->info.name, port->spec.target);
}

static void link_follow(struct ethdev_port *port)
{
    bool up = port->bond != NULL ? ethdev_bond_is_up(port) : ethdev_link_read(port);
    int before = __atomic_exchange_n(&port->link, (int)up, __ATOMIC_RELAXED);
    if (before == (int)up)
        return;
    if (up && port->spec.kind == PORT_KIND_VHOST)
        vhost_follow_peer(port);
    for (int i = 0; i < port->queue_count; i++)
        __atomic_store_n(&port->queue[i].base.link_up, up, __ATOMIC_RELAXED);
    /* The kernel is asked only at startup: an ethtool request can wait for the RTNL lock, which
     * would delay the next poll. */
    if (port->bond == NULL && (speed_is_from_kernel(port) ? before < 0 : up))
        __atomic_store_n(&port->link_speed_mbps, ethdev_link_speed_read(port), __ATOMIC_RELAXED);
    if (before >= 0) {
        __atomic_fetch_add(&port->link_changes, 1, __ATOMIC_RELAXED);
        log_line(up ? LOG_LEVEL_NOTICE : LOG_LEVEL_WARNING, "port %s: link is %s", port->info.name,
                 up ? "up" : "down");
    }
    if (before > 0 && peer_is_lost(&port->spec))
        log_warning("port %s: the peer disconnected and the driver cannot reconnect: restart "
                    "this node once the peer is back",
                    port->info.name);
}

void ethdev_poll(struct ethdev_port *port)
{
    cut_frames_tell(port);
    if (port->kind->vdev == NULL) {
        rte_timer_manage(); /* of net_ena: without it nobody notices that the device has died */
        ethdev_reset_run(port);
    }
    if (port->bond != NULL)
        ethdev_bond_poll(port);
    else
        ethdev_removal_follow(port);
    link_follow(port);
    if (port->kind->vdev == NULL)
        ethdev_watchdog_poll(port);
}

/* A vhost peer came, went, or switched a queue on or off; on the driver's thread. Taking each
 * queue's lock lets an arming that saw the old connection end before the driver frees it; the poke
 * makes a sleeper arm the new one. A change of a queue frees nothing, and comes under the driver's
 * own lock of that queue, which an arming takes as well: waiting for it here would never end. */
static int link_event(uint16_t port_id, enum rte_eth_event_type type, void *arg, void *ret)
{
    struct ethdev_port *port = arg;
    const uint64_t one = 1;
    for (int i = 0; i < port->queue_count; i++) {
        struct ethdev_queue *q = &port->queue[i];
        if (type == RTE_ETH_EVENT_INTR_LSC) {
            pthread_mutex_lock(&q->arm_lock);
            pthread_mutex_unlock(&q->arm_lock);
        }
        if (q->poke_fd >= 0 && write(q->poke_fd, &one, sizeof(one)) < 0)
            continue;
    }
    if (type == RTE_ETH_EVENT_INTR_LSC)
        link_follow(port);
    return 0;
}

static int reset_event(uint16_t port_id, enum rte_eth_event_type type, void *arg, void *ret)
{
    ethdev_reset_request(arg);
    return 0;
}

static int recovery_event(uint16_t port_id, enum rte_eth_event_type type, void *arg, void *ret)
{
    struct ethdev_port *port = arg;
    __atomic_store_n(&port->recovering, type == RTE_ETH_EVENT_ERR_RECOVERING, __ATOMIC_RELAXED);
    return 0;
}

static int loss_event(uint16_t port_id, enum rte_eth_event_type type, void *arg, void *ret)
{
    struct ethdev_port *port = arg;
    if (!__atomic_exchange_n(&port->removed, true, __ATOMIC_RELAXED))
        log_warning("port %s: the device has been removed or has failed. Restart the node once it "
                    "works again",
                    port->info.name);
    return 0;
}

#define EVENT_ENDS_US 100

/* DPDK keeps a callback that is running on its own thread. Later ones would tell of a port that its
 * own end had taken down, or was freed. */
void ethdev_callback_remove(struct ethdev_port *port, enum rte_eth_event_type type,
                            rte_eth_dev_cb_fn call)
{
    while (rte_eth_dev_callback_unregister(port->port_id, type, call, port) == -EAGAIN)
        rte_delay_us_sleep(EVENT_ENDS_US);
}

void ethdev_callbacks_set(struct ethdev_port *port, bool on)
{
    static const struct {
        enum rte_eth_event_type type;
        rte_eth_dev_cb_fn call;
    } events[] = {{RTE_ETH_EVENT_INTR_LSC, link_event},
                  {RTE_ETH_EVENT_QUEUE_STATE, link_event},
                  {RTE_ETH_EVENT_INTR_RESET, reset_event},
                  {RTE_ETH_EVENT_ERR_RECOVERING, recovery_event},
                  {RTE_ETH_EVENT_RECOVERY_SUCCESS, recovery_event},
                  {RTE_ETH_EVENT_RECOVERY_FAILED, loss_event},
                  {RTE_ETH_EVENT_INTR_RMV, loss_event}};
    for (size_t i = 0; i < count_of(events); i++) {
        if (on)
            rte_eth_dev_callback_register(port->port_id, events[i].type, events[i].call, port);
        else
            ethdev_callback_remove(port, events[i].type, events[i].call);
    }
    port->callbacks = on;
}

bool ethdev_stats(struct ethdev_port *port, struct port_stats *stats)
{
    struct rte_eth_stats s;
    bool known = !port->reset_failed && rte_eth_stats_get(port->port_id, &s) == 0;
    if (known)
        port->driver_stats = (struct port_stats){.rx_packets = s.ipackets,
                                                 .rx_bytes = s.ibytes,
                                                 .rx_missed = s.imissed,
                                                 .rx_errors = s.ierrors,
                                                 .rx_no_buffer = s.rx_nombuf,
                                                 .tx_packets = s.opackets,
                                                 .tx_bytes = s.obytes,
                                                 .tx_errors = s.oerrors};
    *stats = port->driver_stats;
    for (int i = 0; i < port->queue_count; i++) {
        const struct ethdev_queue *q = &port->queue[i];
        stats->rx_packets += q->tap.rx.packets;
        stats->rx_bytes += q->tap.rx.bytes;
        stats->rx_errors += q->tap.rx.errors;
        stats->rx_no_buffer += q->tap.rx_no_buffer;
        stats->tx_packets += q->tap.tx.packets;
        stats->tx_bytes += q->tap.tx.bytes;
        stats->tx_errors += q->tap.tx.errors + q->stage.offload.dropped;
    }
    return known;
}

void ethdev_xstats_each(uint16_t port_id, void (*each)(void *arg, const char *name, uint64_t value),
                        void *arg)
{
    int size = rte_eth_xstats_get_names(port_id, NULL, 0);
    if (size <= 0)
        return;
    struct rte_eth_xstat_name *names = calloc((size_t)size, sizeof(*names));
    struct rte_eth_xstat *values = calloc((size_t)size, sizeof(*values));
    if (names != NULL && values != NULL &&
        rte_eth_xstats_get_names(port_id, names, (unsigned)size) == size) {
        int count = rte_eth_xstats_get(port_id, values, (unsigned)size);
        for (int i = 0; i < count && count <= size; i++) {
            if (values[i].id < (uint64_t)size)
                each(arg, names[values[i].id].name, values[i].value);
        }
    }
    free(names);
    free(values);
}

static void queue_close(struct ethdev_queue *q)
{
    tx_stage_drop(&q->stage);
    if (q->poke_fd >= 0) {
        close(q->poke_fd);
        if (q->base.wake_fd >= 0)
            close(q->base.wake_fd);
    }
    rte_mempool_free(q->stage.offload.indirect);
    pthread_mutex_destroy(&q->arm_lock);
}

/* Looking at the link of a virtio-user port whose peer has gone leaves alarms behind, due after 1
 * us, that the driver does not cancel when the port goes. */
static void alarms_run_out(const struct ethdev_port *port)
{
    if (port->spec.kind == PORT_KIND_VIRTIO_USER)
        rte_delay_us_sleep(ALARMS_RUN_OUT_US);
}

struct ending {
    uint16_t port_id;
    sem_t done;
};

static void end_there(void *arg)
{
    struct ending *ending = arg;
    rte_eth_dev_stop(ending->port_id);
    rte_eth_dev_close(ending->port_id);
    sem_post(&ending->done);
}

/* When its peer goes, memif frees what they had in common on EAL's interrupt thread, and has no
 * lock for that: our end of it happens there, too. */
static void memif_end(const struct ethdev_port *port)
{
    struct ending ending = {.port_id = port->port_id};
    sem_init(&ending.done, 0, 0);
    if (rte_eal_alarm_set(1, end_there, &ending) != 0)
        end_there(&ending); /* no memory for the alarm: the race is the lesser evil */
    while (sem_wait(&ending.done) != 0)
        continue;
    sem_destroy(&ending.done);
}

void ethdev_close(struct ethdev_port *port)
{
    if (port == NULL)
        return;
    if (port->callbacks)
        ethdev_callbacks_set(port, false);
    if (port->spec.kind == PORT_KIND_TAP)
        ethdev_tap_detach(port);
    if (port->bond != NULL)
        ethdev_bond_close(port);
    if (port->abandoned) {
        eal_cleanup_skip();
    } else if (port->plugged) {
        struct rte_eth_dev_info info;
        bool known = rte_eth_dev_info_get(port->port_id, &info) == 0;
        alarms_run_out(port);
        if (port->spec.kind == PORT_KIND_MEMIF)
            memif_end(port);
        else
            rte_eth_dev_stop(port->port_id);
        if (known)
            rte_dev_remove(info.device);
    }
    for (int i = 0; i < port->queue_count; i++)
        queue_close(&port->queue[i]);
    if (port->control_fd >= 0)
        close(port->control_fd);
    pthread_mutex_destroy(&port->bursts_lock);
    pthread_mutex_destroy(&port->watchdog.lock);
    pthread_mutex_destroy(&port->device_lock);
    free(port->queue);
    free(port);
}
