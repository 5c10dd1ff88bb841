/* The control functions of a mock NIC. They replace those of rte_ethdev.h at link time, also for
 * the bonding driver, and pass other ports on to DPDK. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include "check.h"
#include "mock_nic.h"

#define LINK_MBPS 25000
#define BLOCKED_POLL_US 10000
#define RSS_TYPES (RTE_ETH_RSS_NONFRAG_IPV4_TCP | RTE_ETH_RSS_NONFRAG_IPV6_TCP)
#define CHECKSUM_OFFLOADS (RTE_ETH_TX_OFFLOAD_IPV4_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_CKSUM)

/* Defines the wrapper of rte_eth_NAME(), given its arguments and its parameters. The function body
 * that follows runs under the lock, with `nic` set to the NIC of the port `id`. */
#define OPERATION(name, can_block, arguments, ...)     \
    int __real_rte_eth_##name(__VA_ARGS__);            \
    int __wrap_rte_eth_##name(__VA_ARGS__);            \
    static int op_##name(__VA_ARGS__);                 \
    int __wrap_rte_eth_##name(__VA_ARGS__)             \
    {                                                  \
        if (mock_nic_find(id) == NULL)                 \
            return __real_rte_eth_##name arguments;    \
        nic = mock_nic_find(id);                       \
        pthread_mutex_lock(&mock_lock);                \
        freed_check("rte_eth_" #name);                 \
        if (can_block)                                 \
            mock_control_check(nic, "rte_eth_" #name); \
        int code = op_##name arguments;                \
        pthread_mutex_unlock(&mock_lock);              \
        return code;                                   \
    }                                                  \
    static int op_##name(__VA_ARGS__)

static thread_local struct mock_nic *nic;

static void freed_check(const char *call)
{
    MOCK_REQUIRE(nic, !nic->reset_failed || !nic->is.reset_frees_twice,
                 "%s after a failed reset, which has freed the driver's state", call);
}

/* ---- setup ---- */

static uint64_t tx_offloads(const struct mock_profile *is)
{
    return is->tx_offloads | (is->fast_free ? RTE_ETH_TX_OFFLOAD_MBUF_FAST_FREE : 0);
}

OPERATION(dev_info_get, true, (id, info), uint16_t id, struct rte_eth_dev_info *info)
{
    const struct mock_profile *is = &nic->is;
    int code = __real_rte_eth_dev_info_get(nic->port_id, info);
    if (is->has_removal_event && !(*info->dev_flags & RTE_ETH_DEV_INTR_RMV))
        *(uint32_t *)(uintptr_t)info->dev_flags |= RTE_ETH_DEV_INTR_RMV; /* DPDK checks it too */
    if (is->has_link_interrupt && !(*info->dev_flags & RTE_ETH_DEV_INTR_LSC))
        *(uint32_t *)(uintptr_t)info->dev_flags |= RTE_ETH_DEV_INTR_LSC;
    info->driver_name = is->driver;
    info->if_index = is->shares_mtu ? nic->wire_index : 0;
    info->max_rx_queues = info->max_tx_queues = MOCK_QUEUES_MAX;
    info->rx_offload_capa = is->rx_offloads;
    info->tx_offload_capa = tx_offloads(is);
    info->flow_type_rss_offloads = is->key_size != 0 ? RSS_TYPES : 0;
    info->hash_key_size = (uint8_t)is->key_size;
    info->reta_size = (uint16_t)is->reta_size;
    info->max_mtu = (uint16_t)is->max_mtu;
    info->max_rx_pktlen = (uint32_t)is->max_mtu + 18;
    info->rx_desc_lim.nb_min = info->tx_desc_lim.nb_min = (uint16_t)is->ring_min;
    info->rx_desc_lim.nb_max = info->tx_desc_lim.nb_max = (uint16_t)is->ring_max;
    if (is->seg_max != 0) {
        info->tx_desc_lim.nb_seg_max = (uint16_t)is->seg_max;
        info->tx_desc_lim.nb_mtu_seg_max = (uint16_t)is->mtu_seg_max;
    }
    return code;
}

OPERATION(dev_configure, true, (id, rx, tx, conf), uint16_t id, uint16_t rx, uint16_t tx,
          const struct rte_eth_conf *conf)
{
    const struct mock_profile *is = &nic->is;
    const struct rte_eth_conf plain = {.intr_conf = conf->intr_conf};
    const struct rte_eth_rss_conf *rss = &conf->rx_adv_conf.rss_conf;
    bool has_rss = (conf->rxmode.mq_mode & RTE_ETH_MQ_RX_RSS_FLAG) != 0;
    MOCK_REQUIRE(nic, !nic->started, "configuration of a started device");
    MOCK_REQUIRE(nic, rx == tx && rx <= MOCK_QUEUES_MAX, "too many queues");
    MOCK_REQUIRE(nic,
                 (conf->rxmode.offloads & ~is->rx_offloads) == 0 &&
                     (conf->txmode.offloads & ~tx_offloads(is)) == 0,
                 "configuration of an offload that is not advertised");
    MOCK_REQUIRE(nic, has_rss || !(conf->rxmode.offloads & RTE_ETH_RX_OFFLOAD_RSS_HASH),
                 "RSS_HASH without RSS");
    MOCK_REQUIRE(nic, !has_rss || (rss->rss_key_len == is->key_size && !(rss->rss_hf & ~RSS_TYPES)),
                 "an RSS key or hash type that is not advertised");
    MOCK_REQUIRE(nic, conf->rxmode.mtu <= is->max_mtu, "an MTU above the maximum");
    if (is->usable_queues != 0 && rx > is->usable_queues)
        return -EPERM;
    nic->conf = *conf;
    if (conf->rxmode.mtu == 0)
        nic->conf.rxmode.mtu = RTE_ETHER_MTU;
    if (!is->needs_set_mtu)
        nic->mtu = (uint16_t)nic->conf.rxmode.mtu;
    if (is->configure_sets_mtu && !mock_wire_mtu_set(nic, nic->mtu))
        return -EINVAL;
    nic->queue_count = rx;
    nic->configured = true;
    uint16_t visible = rx < MOCK_RING_PORT_QUEUES ? rx : MOCK_RING_PORT_QUEUES;
    return __real_rte_eth_dev_configure(nic->port_id, visible, visible, &plain);
}

OPERATION(dev_set_mtu, true, (id, mtu), uint16_t id, uint16_t mtu)
{
    MOCK_REQUIRE(nic, !nic->is.set_mtu_corrupts, "set_mtu, which uses freed memory");
    if (!nic->is.has_set_mtu)
        return -ENOTSUP;
    MOCK_REQUIRE(nic, nic->configured && !nic->started, "set_mtu before configure or after start");
    if (mtu > nic->is.max_mtu || (nic->is.shares_mtu && !mock_wire_mtu_set(nic, mtu)))
        return -EINVAL;
    nic->conf.rxmode.mtu = nic->mtu = mtu;
    return 0;
}

OPERATION(dev_adjust_nb_rx_tx_desc, true, (id, rx, tx), uint16_t id, uint16_t *rx, uint16_t *tx)
{
    uint16_t *const sizes[] = {rx, tx};
    for (size_t i = 0; i < count_of(sizes); i++) {
        uint64_t size = RTE_MAX((uint64_t)*sizes[i], nic->is.ring_min);
        *sizes[i] = (uint16_t)RTE_MIN(size, nic->is.ring_max);
    }
    return 0;
}

static struct mock_queue *queue_to_set_up(uint16_t queue, uint16_t size)
{
    MOCK_REQUIRE(nic, nic->configured && !nic->started && queue < nic->queue_count,
                 "setup of an unknown or started queue");
    MOCK_REQUIRE(nic, size >= nic->is.ring_min && size <= nic->is.ring_max && size <= MOCK_RING_MAX,
                 "a ring of %u descriptors", size);
    return &nic->queue[queue];
}

OPERATION(rx_queue_setup, true, (id, queue, size, node, conf, pool), uint16_t id, uint16_t queue,
          uint16_t size, unsigned node, const struct rte_eth_rxconf *conf, struct rte_mempool *pool)
{
    struct mock_queue *q = queue_to_set_up(queue, size);
    uint32_t room = (uint32_t)rte_pktmbuf_data_room_size(pool) - RTE_PKTMBUF_HEADROOM;
    uint32_t chain = rte_align32pow2((nic->conf.rxmode.mtu + 18 + room - 1) / room);
    if ((nic->conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_SCATTER) &&
        size * (1 + nic->is.aggregation_ring) > pool->size)
        return -ENOMEM;
    q->pool = pool;
    q->rx_size = size;
    q->rx_frames_max = nic->is.fixed_chains ? size / chain : size;
    if (queue >= MOCK_RING_PORT_QUEUES)
        return 0;
    return __real_rte_eth_rx_queue_setup(nic->port_id, queue, size, node, NULL, pool);
}

OPERATION(tx_queue_setup, true, (id, queue, size, node, conf), uint16_t id, uint16_t queue,
          uint16_t size, unsigned node, const struct rte_eth_txconf *conf)
{
    queue_to_set_up(queue, size)->tx_size = size;
    if (queue >= MOCK_RING_PORT_QUEUES)
        return 0;
    return __real_rte_eth_tx_queue_setup(nic->port_id, queue, size, node, NULL);
}

/* DPDK replaces the functions at each start and stop. Ours also detect a call on a stopped port. */
static void bursts_install(void)
{
    struct rte_eth_fp_ops *ops = &rte_eth_fp_ops[nic->port_id];
    ops->rx_pkt_burst = mock_rx_burst;
    ops->tx_pkt_prepare = mock_tx_prepare;
    ops->tx_pkt_burst = mock_tx_burst;
    ops->rxq.data = ops->txq.data = nic->queue_data;
}

OPERATION(dev_start, true, (id), uint16_t id)
{
    MOCK_REQUIRE(nic, nic->configured && !nic->started, "start of an unconfigured or started port");
    if (nic->is.failing_starts > 0) {
        nic->is.failing_starts--;
        return -EIO;
    }
    if ((nic->is.start_refuses_interrupts && mock_has_interrupts(nic)) ||
        (nic->is.start_refuses_offloads && (nic->conf.txmode.offloads & CHECKSUM_OFFLOADS)))
        return -EIO;
    CHECK(__real_rte_eth_dev_start(nic->port_id) == 0);
    bursts_install();
    if (nic->conf.rxmode.mq_mode & RTE_ETH_MQ_RX_RSS_FLAG)
        memcpy(nic->key, nic->conf.rx_adv_conf.rss_conf.rss_key, nic->is.key_size);
    memset(nic->reta, 0, sizeof(nic->reta));
    for (uint16_t i = 0; i < nic->queue_count; i++) {
        struct mock_queue *q = &nic->queue[i];
        MOCK_REQUIRE(nic, q->rx_size > 0 && q->tx_size > 0, "start without a queue's setup");
        mock_rx_refill(q);
        if (nic->conf.intr_conf.rxq && i < nic->is.interrupt_queues)
            q->interrupt_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    }
    nic->started = true;
    nic->starts++;
    return 0;
}

OPERATION(dev_stop, true, (id), uint16_t id)
{
    if (!nic->started)
        return 0;
    MOCK_REQUIRE(nic, !nic->is.stop_frees_twice || !mock_lcores_run(),
                 "a stop that corrupts the mbuf pool while it is in use");
    nic->started = false;
    nic->is.hung -= nic->is.hung > 0;
    for (uint16_t i = 0; i < nic->queue_count; i++) {
        struct mock_queue *q = &nic->queue[i];
        mock_rx_release(q);
        mock_tx_release(q);
        if (q->interrupt_fd >= 0)
            close(q->interrupt_fd);
        q->interrupt_fd = -1;
    }
    int code = __real_rte_eth_dev_stop(nic->port_id);
    bursts_install();
    return code;
}

OPERATION(dev_reset, true, (id), uint16_t id)
{
    if (!nic->is.has_reset)
        return -ENOTSUP;
    nic->configured = nic->promiscuous = nic->all_multicast = false;
    nic->mtu = RTE_ETHER_MTU;
    memset(nic->vlan, 0, sizeof(nic->vlan));
    int code = op_dev_stop(id);
    nic->reset_failed = nic->is.failing_resets > 0;
    nic->is.failing_resets -= nic->reset_failed;
    return nic->reset_failed ? -EIO : code;
}

/* ---- RSS and filters ---- */

OPERATION(dev_rss_reta_update, true, (id, reta, size), uint16_t id,
          struct rte_eth_rss_reta_entry64 *reta, uint16_t size)
{
    if (size == 0 || size != nic->is.reta_size)
        return -EINVAL;
    for (unsigned i = 0; i < size; i++) {
        const struct rte_eth_rss_reta_entry64 *group = &reta[i / RTE_ETH_RETA_GROUP_SIZE];
        if (!(group->mask >> i % RTE_ETH_RETA_GROUP_SIZE & 1))
            continue;
        /* No violation: the bonding driver passes undefined entries beyond the first 512. */
        if (group->reta[i % RTE_ETH_RETA_GROUP_SIZE] >= nic->queue_count)
            return -EINVAL;
        nic->reta[i] = group->reta[i % RTE_ETH_RETA_GROUP_SIZE];
    }
    return 0;
}

OPERATION(dev_default_mac_addr_set, true, (id, mac), uint16_t id, struct rte_ether_addr *mac)
{
    if (!nic->is.has_filters)
        return -ENOTSUP;
    nic->mac = *mac;
    return 0;
}

OPERATION(macaddr_get, false, (id, mac), uint16_t id, struct rte_ether_addr *mac)
{
    *mac = nic->mac;
    return 0;
}

OPERATION(promiscuous_enable, true, (id), uint16_t id)
{
    nic->promiscuous = nic->is.has_filters;
    return nic->is.has_filters ? 0 : -ENOTSUP;
}

OPERATION(allmulticast_enable, true, (id), uint16_t id)
{
    nic->all_multicast = nic->is.has_filters;
    return nic->is.has_filters ? 0 : -ENOTSUP;
}

OPERATION(dev_set_mc_addr_list, true, (id, list, count), uint16_t id, struct rte_ether_addr *list,
          uint32_t count)
{
    return nic->is.has_filters ? 0 : -ENOTSUP;
}

OPERATION(dev_vlan_filter, true, (id, vlan, on), uint16_t id, uint16_t vlan, int on)
{
    if (!(nic->conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER))
        return -ENOSYS;
    nic->vlan[vlan & 0xfff] = on;
    return 0;
}

/* ---- calls of the lcores ---- */

OPERATION(dev_rx_intr_ctl_q_get_fd, false, (id, queue), uint16_t id, uint16_t queue)
{
    return queue < nic->queue_count ? nic->queue[queue].interrupt_fd : -1;
}

static int interrupt_arm(struct mock_queue *q, bool armed)
{
    mock_queue_check(q, "an interrupt call");
    q->armed = armed && q->interrupt_fd >= 0;
    return q->interrupt_fd >= 0 ? 0 : -ENOTSUP;
}

OPERATION(dev_rx_intr_enable, false, (id, queue), uint16_t id, uint16_t queue)
{
    return interrupt_arm(&nic->queue[queue], true);
}

OPERATION(dev_rx_intr_disable, false, (id, queue), uint16_t id, uint16_t queue)
{
    return interrupt_arm(&nic->queue[queue], false);
}

OPERATION(tx_done_cleanup, false, (id, queue, count), uint16_t id, uint16_t queue, uint32_t count)
{
    mock_queue_check(&nic->queue[queue], "tx_done_cleanup");
    if (!nic->is.has_cleanup)
        return -ENOTSUP;
    mock_tx_reclaim(&nic->queue[queue]);
    return 0;
}

/* ---- queries ---- */

static int burst_mode_get(struct rte_eth_burst_mode *mode, const char *name)
{
    MOCK_REQUIRE(nic, nic->started, "a query of the burst mode before the start, which selects it");
    if (!nic->is.has_burst_mode)
        return -ENOTSUP;
    snprintf(mode->info, sizeof(mode->info), "%s", name);
    return 0;
}

OPERATION(rx_burst_mode_get, true, (id, queue, mode), uint16_t id, uint16_t queue,
          struct rte_eth_burst_mode *mode)
{
    if (!(nic->conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_SCATTER))
        return burst_mode_get(mode, "Vector");
    return burst_mode_get(mode, nic->is.scalar_scatter ? "Scalar" : "Vector Scattered");
}

OPERATION(tx_burst_mode_get, true, (id, queue, mode), uint16_t id, uint16_t queue,
          struct rte_eth_burst_mode *mode)
{
    return burst_mode_get(mode, "Scalar");
}

static void firmware_await(void)
{
    while (nic->is.blocked) {
        pthread_mutex_unlock(&mock_lock);
        usleep(BLOCKED_POLL_US);
        pthread_mutex_lock(&mock_lock);
    }
}

int __real_rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link);

int mock_link_get(uint16_t port_id, struct rte_eth_link *link)
{
    nic = mock_nic_find(port_id);
    if (nic == NULL)
        return __real_rte_eth_link_get_nowait(port_id, link);
    pthread_mutex_lock(&mock_lock);
    freed_check("rte_eth_link_get_nowait");
    mock_control_check(nic, "rte_eth_link_get_nowait");
    firmware_await();
    memset(link, 0, sizeof(*link));
    link->link_speed = LINK_MBPS;
    link->link_duplex = RTE_ETH_LINK_FULL_DUPLEX;
    link->link_status = nic->started && !nic->is.link_down;
    pthread_mutex_unlock(&mock_lock);
    return 0;
}

OPERATION(stats_get, true, (id, stats), uint16_t id, struct rte_eth_stats *stats)
{
    firmware_await();
    /* The bonding driver ignores the result, and relies on ethdev to clear the counters. */
    *stats = nic->is.has_stats ? nic->stats : (struct rte_eth_stats){0};
    return nic->is.has_stats ? 0 : -ENOTSUP;
}

/* The first two let tests see the state of the device. */
static const char *const xstat_names[] = {"mock_starts", "mock_rx_ring_frames", "rx_xoff_packets"};

static unsigned xstat_count(void)
{
    return (unsigned)count_of(xstat_names) - (nic->is.has_pause_counter ? 0 : 1);
}

OPERATION(xstats_get_names, true, (id, names, size), uint16_t id, struct rte_eth_xstat_name *names,
          unsigned size)
{
    for (unsigned i = 0; i < xstat_count() && i < size; i++)
        snprintf(names[i].name, sizeof(names[i].name), "%s", xstat_names[i]);
    return (int)xstat_count();
}

OPERATION(xstats_get, true, (id, xstats, size), uint16_t id, struct rte_eth_xstat *xstats,
          unsigned size)
{
    firmware_await();
    nic->pause_frames += nic->is.paused != 0;
    const uint64_t values[] = {nic->starts, nic->queue[0].rx_frames_max, nic->pause_frames};
    for (unsigned i = 0; i < xstat_count() && i < size; i++)
        xstats[i] = (struct rte_eth_xstat){.id = i, .value = values[i]};
    return (int)xstat_count();
}
