#include "ethdev_setup.h"
#include <errno.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "check.h"
#include "dpdk_log.h"
#include "ethdev_bond.h"
#include "ethdev_error.h"
#include "ethdev_filters.h"
#include "ethdev_rss.h"
#include "log.h"
#include "port_device.h"

#define DESCRIPTORS 1024
#define TAP_SEGMENTS 8          /* mbufs per frame: 9600 bytes in 2 KB mbufs, plus a margin */
#define AF_XDP_BUFFERS_MIN 8000 /* twice what the fill, RX and TX rings hold */
#define INDIRECT_BUFFERS 2047
#define FRAME_OVERHEAD_BYTES 18 /* Ethernet header and one VLAN tag */
#define RX_PREFIX_BYTES 64      /* some NICs store metadata before the frame */
/* For a NIC that reports no limit. net_bnxt has 32 descriptors per packet, and uses one itself. */
#define TX_SEGMENTS_DEFAULT 31
#define TX_CHECKSUMS (RTE_ETH_TX_OFFLOAD_IPV4_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_CKSUM)
#define RESTARTS_PER_FALLBACK 20
#define LRO_BYTES_MAX 65535u
/* mlx5 reserves the descriptors of the largest packet for every packet: four mbufs at this size. */
#define LRO_FIXED_BYTES_MAX 8000u

static uint64_t rx_offloads_wanted(const struct ethdev_port *port)
{
    uint64_t wanted = RTE_ETH_RX_OFFLOAD_RSS_HASH;
    /* The TAP driver would only verify checksums in software, which the stack does itself. */
    if (!port->kind->software_tx)
        wanted |= RTE_ETH_RX_OFFLOAD_IPV4_CKSUM | RTE_ETH_RX_OFFLOAD_TCP_CKSUM;
    if (port_vlan_used(&port->vlan) && port->kind->vdev == NULL)
        wanted |= RTE_ETH_RX_OFFLOAD_VLAN_STRIP | RTE_ETH_RX_OFFLOAD_VLAN_FILTER;
    uint32_t prefix = port->kind->vdev == NULL ? RX_PREFIX_BYTES : 0;
    if (prefix + port->info.mtu + FRAME_OVERHEAD_BYTES > port->eal.data_room_bytes)
        wanted |= RTE_ETH_RX_OFFLOAD_SCATTER;
    return wanted;
}

/* virtio reports scattered RX if the host has mergeable receive buffers, without which a large
 * segment would not fit into an mbuf. Other NICs get LRO only on request, because some drivers
 * then handle small packets more slowly. */
static uint64_t rx_offloads_large(const struct ethdev_port *port, uint64_t offered)
{
    const uint64_t all =
        RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_TCP_CKSUM | RTE_ETH_RX_OFFLOAD_SCATTER;
    bool by_default = port->spec.kind == PORT_KIND_VIRTIO_USER ||
                      (strcmp(port->info.driver, "net_virtio") == 0 && !port->offloads_refused);
    bool wanted = port->large_segments && !port->spec.no_lro && (by_default || port->spec.lro);
    return wanted && (offered & all) == all ? all : 0;
}

/* The limit for LRO also applies to a frame that is not merged. */
static uint32_t lro_fixed_bytes(const struct ethdev_port *port)
{
    return RTE_MAX(LRO_FIXED_BYTES_MAX, (uint32_t)port->info.mtu + FRAME_OVERHEAD_BYTES);
}

/* A driver that reports no limit accepts only the default, which is 0. */
static uint32_t lro_bytes_max(const struct ethdev_port *port, const struct rte_eth_dev_info *dev)
{
    return RTE_MIN(dev->max_lro_pkt_size,
                   port->quirks.fixed_rx_chains ? lro_fixed_bytes(port) : LRO_BYTES_MAX);
}

/* MBUF_FAST_FREE is not among them, because it excludes chains. */
static uint64_t tx_offloads_choose(const struct ethdev_port *port, uint64_t offered)
{
    uint64_t wanted = RTE_ETH_TX_OFFLOAD_MULTI_SEGS;
    if (!port->kind->software_tx && !port->offloads_refused)
        wanted |= TX_CHECKSUMS | RTE_ETH_TX_OFFLOAD_TCP_TSO;
    if (port_vlan_used(&port->vlan) && port->kind->vdev == NULL)
        wanted |= RTE_ETH_TX_OFFLOAD_VLAN_INSERT;
    if (!(offered & RTE_ETH_TX_OFFLOAD_TCP_CKSUM)) /* net_ice in safe mode still offers TSO */
        wanted &= ~RTE_ETH_TX_OFFLOAD_TCP_TSO;
    return wanted & offered & ~port->quirks.broken_tx_offloads;
}

/* Lowers the MTU to the device's limit. Drivers report the maximum frame length, the maximum MTU,
 * or both. Without chains, a frame must also fit into one mbuf. */
static void mtu_bound(struct ethdev_port *port, const struct rte_eth_dev_info *dev)
{
    uint32_t most = dev->max_mtu;
    if (most == UINT16_MAX && dev->max_rx_pktlen > FRAME_OVERHEAD_BYTES)
        most = dev->max_rx_pktlen - FRAME_OVERHEAD_BYTES;
    bool chains = (dev->rx_offload_capa & RTE_ETH_RX_OFFLOAD_SCATTER) &&
                  (tx_offloads_choose(port, dev->tx_offload_capa) & RTE_ETH_TX_OFFLOAD_MULTI_SEGS);
    if (!chains)
        most = RTE_MIN(most, (uint32_t)port->eal.data_room_bytes - FRAME_OVERHEAD_BYTES);
    if (port->info.mtu <= most)
        return;
    log_warning("port %s: using the device's maximum MTU of %u instead of the configured %u",
                port->info.name, most, port->info.mtu);
    port->info.mtu = (uint16_t)most;
}

/* Returns the maximum number of mbufs per TX packet. A driver that reports no limit gives 0 or
 * UINT16_MAX. The bonding driver reports the lower value of its members, which hides that.
 * net_netvsc reports the limit of its VF, although its own is lower. */
static uint16_t tx_segments(const struct ethdev_port *port, const struct rte_eth_dev_info *dev)
{
    uint16_t most = port->quirks.tx_segments != 0 ? port->quirks.tx_segments : TX_SEGMENTS_DEFAULT;
    uint16_t reported = dev->tx_desc_lim.nb_seg_max;
    bool is_known = reported != 0 && reported != UINT16_MAX && port->bond == NULL;
    if (port->kind->vdev != NULL || (is_known && port->quirks.tx_segments == 0))
        return reported;
    return reported != 0 && reported < most ? reported : most;
}

/* Returns the MTU of the kernel interface that shares the device, or 0 if there is none. */
static int host_mtu(const struct rte_eth_dev_info *dev)
{
    struct ifreq request = {.ifr_ifindex = (int)dev->if_index};
    int fd = dev->if_index != 0 ? socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0)
        return 0;
    bool known = ioctl(fd, SIOCGIFNAME, &request) == 0 && ioctl(fd, SIOCGIFMTU, &request) == 0;
    close(fd);
    return known ? request.ifr_mtu : 0;
}

/* Returns 0 or a negative errno. */
static int interface_mtu_set(const char name[IFNAMSIZ], int mtu)
{
    struct ifreq request = {.ifr_mtu = mtu};
    memcpy(request.ifr_name, name, IFNAMSIZ);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int code = fd < 0 || ioctl(fd, SIOCSIFMTU, &request) != 0 ? -errno : 0;
    if (fd >= 0)
        close(fd);
    return code;
}

/* Since DPDK 22.11.6, configuring an mlx5 device gives the node's MTU to the host's interface. This
 * bypasses the driver, which would otherwise size its RX buffers for the host's frames. */
static void host_mtu_restore(const struct ethdev_port *port, const struct rte_eth_dev_info *dev,
                             int mtu)
{
    char name[IFNAMSIZ] = "";
    if (host_mtu(dev) >= mtu || if_indextoname(dev->if_index, name) == NULL)
        return;
    int code = interface_mtu_set(name, mtu);
    if (code != 0)
        log_warning("port %s: cannot restore the MTU of %s, which the driver has lowered: %s. Run "
                    "ip link set %s mtu %d",
                    port->info.name, name, strerror(-code), name, mtu);
}

/* Some drivers (net_ena, net_gve, older mlx5) ignore the MTU of the configuration. The bonding
 * driver sets its members' MTU itself. A larger MTU of the host's interface (mlx5) is kept. */
static void mtu_set(const struct ethdev_port *port, const struct rte_eth_dev_info *dev)
{
    if (port->kind->vdev != NULL || port->bond != NULL || port->quirks.unsafe_set_mtu ||
        host_mtu(dev) >= port->info.mtu)
        return;
    int code = rte_eth_dev_set_mtu(port->port_id, port->info.mtu);
    if (code != 0 && code != -ENOTSUP)
        log_warning("port %s: cannot set the device's MTU to %u: %s", port->info.name,
                    port->info.mtu, strerror(-code));
}

/* Clears the request for RX interrupts in conf if the driver refuses it. */
static bool configuration_apply(const struct ethdev_port *port, const struct rte_eth_dev_info *dev,
                                struct rte_eth_conf *conf, char *err)
{
    uint16_t queues = (uint16_t)port->queue_count, assured = port->quirks.assured_queues;
    char why[96];
    int mtu_before = host_mtu(dev);
    int code = rte_eth_dev_configure(port->port_id, queues, queues, conf);
    if (code != 0 && conf->intr_conf.rxq) {
        conf->intr_conf.rxq = 0;
        code = rte_eth_dev_configure(port->port_id, queues, queues, conf);
    }
    host_mtu_restore(port, dev, mtu_before);
    if (code == 0)
        return true;
    if (assured == 0 || queues <= assured || port->has_started)
        return ethdev_fail_code(port, err, "cannot configure the device", code);
    snprintf(why, sizeof(why), "set lcores to at most %u, unless the host supports large VFs",
             assured);
    return ethdev_fail_driver(port, err, "cannot configure one queue for each lcore", why);
}

/* virtio needs an interrupt to announce the node after a live migration (dpdk_announce.h), and has
 * no RX interrupts under UIO. The link of every other device is polled. */
static bool wants_link_interrupt(const struct ethdev_port *port, const struct rte_eth_dev_info *dev)
{
    return strcmp(dev->driver_name, "net_virtio") == 0 && !port->interrupts_refused &&
           (*dev->dev_flags & RTE_ETH_DEV_INTR_LSC) != 0;
}

static bool configure(struct ethdev_port *port, char *err)
{
    struct rte_eth_dev_info dev;
    struct rte_eth_conf conf = {0};
    uint16_t queues = (uint16_t)port->queue_count;
    char why[96];
    int code = rte_eth_dev_info_get(port->port_id, &dev);
    if (code != 0)
        return ethdev_fail_code(port, err, "cannot query the device's capabilities", code);
    if (!port->has_started) {
        snprintf(port->info.driver, sizeof(port->info.driver), "%s", dev.driver_name);
        port->info.tx_segments = tx_segments(port, &dev);
    }
    if (port->spec.kind == PORT_KIND_TAP)
        dev.max_rx_queues = (uint16_t)RTE_MIN(dev.max_rx_queues, PORT_TAP_QUEUES_MAX);
    if (queues > dev.max_rx_queues || queues > dev.max_tx_queues) {
        snprintf(why, sizeof(why), "the device has %u queues: set lcores to at most that many",
                 RTE_MIN(dev.max_rx_queues, dev.max_tx_queues));
        return ethdev_fail(port, err, "too many lcores", why);
    }
    conf.rxmode.offloads = rx_offloads_wanted(port) & dev.rx_offload_capa;
    conf.rxmode.offloads |= rx_offloads_large(port, dev.rx_offload_capa);
    if (port->spec.lro && (conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO))
        conf.rxmode.max_lro_pkt_size = lro_bytes_max(port, &dev);
    conf.txmode.offloads = tx_offloads_choose(port, dev.tx_offload_capa);
    port->rss =
        !port->kind->software_tx && !port->rss_refused && ethdev_rss_configure(port, &dev, &conf);
    if (!port->rss)
        conf.rxmode.offloads &= ~RTE_ETH_RX_OFFLOAD_RSS_HASH;
    /* Other virtual devices carry frames of any length, and a kernel interface keeps its own
     * MTU. */
    if (port->spec.kind == PORT_KIND_VIRTIO_USER || port->kind->vdev == NULL) {
        mtu_bound(port, &dev);
        conf.rxmode.mtu = port->info.mtu;
    }
    if (port->spec.kind == PORT_KIND_AF_XDP && port->info.mtu > dev.max_mtu) {
        snprintf(why, sizeof(why), "set mtu to at most %u", dev.max_mtu);
        return ethdev_fail(port, err, "af_xdp limits a frame to one page", why);
    }
    if (port->spec.kind == PORT_KIND_AF_XDP && port->eal.packet_buffers < AF_XDP_BUFFERS_MIN) {
        snprintf(why, sizeof(why), "set packet-buffers to at least %d", AF_XDP_BUFFERS_MIN);
        return ethdev_fail(port, err, "too few packet buffers (af_xdp reserves 2048 for RX)", why);
    }
    conf.intr_conf.rmv = ethdev_reports_removal(&dev);
    conf.intr_conf.lsc = wants_link_interrupt(port, &dev);
    conf.intr_conf.rxq = port->kind->wake != PORT_WAKE_NONE &&
                         port->kind->wake != PORT_WAKE_SOCKET && !port->interrupts_refused &&
                         !port->quirks.unreliable_interrupts && port_device_wakes(&port->spec);
    if (!configuration_apply(port, &dev, &conf, err))
        return false;
    mtu_set(port, &dev);
    port->wakes = conf.intr_conf.rxq != 0;
    port->rx_offloads = conf.rxmode.offloads;
    port->tx_offloads = conf.txmode.offloads;
    port->vlan.inserts = (port->tx_offloads & RTE_ETH_TX_OFFLOAD_VLAN_INSERT) != 0;
    return true;
}

/* Returns the descriptors that each received packet occupies, whatever its length. */
static uint32_t rx_descriptors_per_packet(const struct ethdev_port *port)
{
    uint32_t bytes = (uint32_t)port->info.mtu + FRAME_OVERHEAD_BYTES;
    uint32_t room = port->eal.data_room_bytes;
    if (port->rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO)
        bytes = lro_fixed_bytes(port);
    return port->quirks.fixed_rx_chains ? rte_align32pow2((bytes + room - 1) / room) : 1;
}

static uint16_t descriptors(const struct ethdev_port *port, uint32_t per_packet)
{
    uint32_t count = DESCRIPTORS * per_packet;
    if (port->spec.kind == PORT_KIND_TAP)
        return TAP_SEGMENTS;
    /* The mbufs in a ring are unavailable for other uses, so limit a ring to a quarter of the
     * pool. */
    while (count * (uint32_t)port_spec_member_count(&port->spec) > port->eal.packet_buffers / 4)
        count /= 2;
    return (uint16_t)count;
}

/* Together with an aggregation ring, the RX ring may take half of the pool. */
static uint16_t rx_descriptors(const struct ethdev_port *port)
{
    uint16_t count = descriptors(port, rx_descriptors_per_packet(port));
    uint32_t mbufs_each = (uint32_t)port_spec_member_count(&port->spec);
    if (port->rx_offloads & RTE_ETH_RX_OFFLOAD_SCATTER)
        mbufs_each *= 1u + port->quirks.aggregation_ring;
    while (count * mbufs_each > port->eal.packet_buffers / 2)
        count /= 2;
    return count;
}

static bool queue_setup(struct ethdev_port *port, int index, char *err)
{
    uint16_t id = (uint16_t)index;
    struct ethdev_queue *q = &port->queue[index];
    const struct eal_lcore *lcore = &port->eal.lcore[index];
    unsigned node = (unsigned)lcore->numa_node;
    uint16_t rx_count = rx_descriptors(port);
    uint16_t tx_count = descriptors(port, 1);
    char name[RTE_MEMPOOL_NAMESIZE];
    q->base.pool = lcore->pool;
    q->stage.offload.pool = lcore->pool;
    snprintf(name, sizeof(name), "indirect%u.%d", port->port_id, index);
    if (q->stage.offload.indirect == NULL)
        q->stage.offload.indirect =
            rte_pktmbuf_pool_create(name, INDIRECT_BUFFERS, 128, 0, 0, lcore->numa_node);
    if (q->stage.offload.indirect == NULL)
        return ethdev_fail(port, err, "cannot allocate the indirect mbuf pool",
                           "lower packet-buffers");
    struct rte_eth_dev_info dev;
    int code = rte_eth_dev_info_get(port->port_id, &dev);
    if (code == 0)
        code = rte_eth_dev_adjust_nb_rx_tx_desc(port->port_id, &rx_count, &tx_count);
    if (code == 0 && index == 0 && (uint32_t)rx_count + tx_count > port->eal.packet_buffers / 2)
        log_warning("port %s: the device's rings can hold %u of an lcore's %u packet buffers: "
                    "raise packet-buffers",
                    port->info.name, rx_count + tx_count, port->eal.packet_buffers);
    /* Without rx_drop_en, one full RX ring blocks all other queues. */
    dev.default_rxconf.rx_drop_en = port->kind->vdev == NULL;
    if (code == 0)
        code = rte_eth_rx_queue_setup(port->port_id, id, rx_count, node, &dev.default_rxconf,
                                      lcore->pool);
    if (code == 0)
        code = rte_eth_tx_queue_setup(port->port_id, id, tx_count, node, NULL);
    return code == 0 || ethdev_fail_code(port, err, "cannot set up the RX and TX queues", code);
}

static void caps_set(struct ethdev_port *port)
{
    uint32_t caps = port->kind->caps;
    if (port->tx_offloads & RTE_ETH_TX_OFFLOAD_TCP_CKSUM)
        caps |= PORT_TX_CHECKSUM;
    if (port->tx_offloads & RTE_ETH_TX_OFFLOAD_TCP_TSO)
        caps |= PORT_TX_TSO;
    if (port->tx_offloads & RTE_ETH_TX_OFFLOAD_MULTI_SEGS)
        caps |= PORT_TX_MULTI_SEG;
    if (port->kind->extbuf)
        caps |= PORT_TX_EXTBUF;
    if (port->rx_offloads & RTE_ETH_RX_OFFLOAD_RSS_HASH)
        caps |= PORT_RX_HASH;
    if (port->rx_offloads & RTE_ETH_RX_OFFLOAD_SCATTER || port->spec.kind == PORT_KIND_MEMIF ||
        port->spec.kind == PORT_KIND_VHOST)
        caps |= PORT_RX_SCATTER;
    if (port->rss && (port->bond != NULL ? ethdev_bond_set_reta(port) : ethdev_rss_set_reta(port)))
        caps |= PORT_RX_STEERED;
    /* On vhost, TSO follows the peer, which may have connected already. */
    if (port->spec.kind == PORT_KIND_VHOST)
        __atomic_fetch_or(&port->info.caps, caps, __ATOMIC_RELAXED);
    else if (caps != __atomic_load_n(&port->info.caps, __ATOMIC_RELAXED))
        __atomic_store_n(&port->info.caps, caps, __ATOMIC_RELAXED);
}

static void burst_name_read(const struct ethdev_port *port,
                            int (*get)(uint16_t, uint16_t, struct rte_eth_burst_mode *),
                            char name[PORT_BURST_NAME_SIZE])
{
    struct rte_eth_burst_mode modes[PORT_BOND_MEMBERS] = {0};
    for (int i = 0; i < port_spec_member_count(&port->spec); i++) {
        const struct ethdev_port *device = port->bond != NULL ? port->bond->member[i].port : port;
        if (get(device->port_id, 0, &modes[i]) != 0)
            strcpy(modes[i].info, "unknown");
    }
    snprintf(name, PORT_BURST_NAME_SIZE, "%.120s%s%.120s", modes[0].info,
             port->bond != NULL ? " / " : "", modes[1].info);
}

static void bursts_read(struct ethdev_port *port)
{
    struct port_bursts bursts = {0};
    burst_name_read(port, rte_eth_rx_burst_mode_get, bursts.rx);
    burst_name_read(port, rte_eth_tx_burst_mode_get, bursts.tx);
    pthread_mutex_lock(&port->bursts_lock);
    port->bursts = bursts;
    pthread_mutex_unlock(&port->bursts_lock);
}

static void offload_init(struct ethdev_port *port, struct offload *offload)
{
    uint64_t tx = port->tx_offloads;
    offload->frame_bytes = (uint32_t)port->info.mtu + FRAME_OVERHEAD_BYTES;
    offload->multi_seg = (tx & RTE_ETH_TX_OFFLOAD_MULTI_SEGS) != 0;
    /* A reset may have removed offloads. */
    if (port->spec.kind != PORT_KIND_VHOST)
        offload->hardware = 0;
    if (tx & RTE_ETH_TX_OFFLOAD_IPV4_CKSUM)
        offload->hardware |= RTE_MBUF_F_TX_IP_CKSUM;
    offload->refused |= port->quirks.refused;
    /* On vhost, checksum offload depends on the features that the peer negotiates. */
    if ((tx & RTE_ETH_TX_OFFLOAD_TCP_CKSUM) && port->spec.kind != PORT_KIND_VHOST)
        offload->hardware |= RTE_MBUF_F_TX_TCP_CKSUM;
    if (tx & RTE_ETH_TX_OFFLOAD_TCP_TSO)
        offload->hardware |= RTE_MBUF_F_TX_TCP_SEG;
    /* vhost passes the offload flags on, but has no tx_prepare function. */
    offload->prepare = port->spec.kind == PORT_KIND_VHOST;
}

static bool tap_mtu_set(const struct ethdev_port *port, char *err)
{
    int code = interface_mtu_set(port->spec.target, port->info.mtu);
    return code == 0 || ethdev_fail_code(port, err, "cannot set the MTU", code);
}

static bool start(struct ethdev_port *port, char *err)
{
    if (!configure(port, err))
        return false;
    for (int i = 0; i < port->queue_count; i++)
        if (!queue_setup(port, i, err))
            return false;
    if (port->spec.kind == PORT_KIND_TAP && !tap_mtu_set(port, err))
        return false;
    ethdev_callbacks_set(port, port->bond == NULL); /* a bond's link follows from its members */
    int code = rte_eth_dev_start(port->port_id);
    return code == 0 || ethdev_fail_code(port, err, "cannot start the device", code);
}

/* A device or its hypervisor may reject a feature although the driver advertises it. */
static const struct start_fallback {
    bool rss, interrupts, offloads;
    const char *text;
} start_fallbacks[] = {
    {.rss = true, .text = "RSS instead, with software flow steering"},
    {.interrupts = true, .text = "RX interrupts instead"},
    {.offloads = true, .text = "checksum offload and TSO instead"},
    {true, true, true, "RSS, RX interrupts, checksum offload and TSO instead"},
};

static bool start_without(struct ethdev_port *port, const struct start_fallback *without, char *err)
{
    const struct start_fallback before = {port->rss_refused, port->interrupts_refused,
                                          port->offloads_refused, NULL};
    port->rss_refused |= without->rss;
    port->interrupts_refused |= without->interrupts;
    port->offloads_refused |= without->offloads;
    dpdk_log_collect();
    if (start(port, err))
        return true;
    port->rss_refused = before.rss;
    port->interrupts_refused = before.interrupts;
    port->offloads_refused = before.offloads;
    return false;
}

static bool start_with_less(struct ethdev_port *port, char *err)
{
    char why[PORT_ERROR_SIZE];
    size_t count = port->kind->vdev == NULL ? count_of(start_fallbacks) : 1;
    bool had_interrupts = port->wakes;
    memcpy(why, err, sizeof(why));
    for (size_t i = port->rss ? 0 : 1; i < count; i++) {
        const struct start_fallback *without = &start_fallbacks[i];
        if (!start_without(port, without, err))
            continue;
        log_notice("%s; started without %s", why, without->text);
        if (without->interrupts && had_interrupts && port->link < 0) /* later, the lcores count */
            port->interrupt_fallbacks = (uint32_t)port->queue_count;
        if (without->offloads)
            __atomic_fetch_or(&port->refused, OFFLOAD_TSO | OFFLOAD_CHECKSUMS, __ATOMIC_RELAXED);
        return true;
    }
    return false;
}

/* A device that has worked usually fails only for a while, like a VF whose PF is down. If it came
 * back during the fallbacks, it would lose features for good, so they are tried rarely. */
static bool fallbacks_are_due(struct ethdev_port *port)
{
    return !port->has_started || ++port->failed_restarts % RESTARTS_PER_FALLBACK == 0;
}

bool ethdev_start(struct ethdev_port *port, char *err)
{
    if (!start(port, err) && !(fallbacks_are_due(port) && start_with_less(port, err)))
        return false;
    port->has_started = true;
    port->failed_restarts = 0;
    if (!(port->bond != NULL ? ethdev_bond_started(port, err) : ethdev_filters_set(port, err)))
        return false;
    if (port->kind->vdev == NULL && (port->rx_offloads & RTE_ETH_RX_OFFLOAD_TCP_LRO))
        log_notice("port %s: LRO is on", port->info.name);
    else if (port->spec.lro)
        log_warning("port %s: ignoring the option lro, because %s", port->info.name,
                    port->large_segments
                        ? "the driver lacks LRO, RX checksum offload or scattered RX"
                        : "nic-fault is set");
    caps_set(port);
    bursts_read(port);
    for (int i = 0; i < port->queue_count; i++)
        offload_init(port, &port->queue[i].stage.offload);
    return true;
}
