#include "test_nic.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <netinet/in.h>
#include <rte_eth_ring.h>
#include <rte_ethdev.h>
#include <rte_ether.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include <rte_thash.h>
#include "check.h"
#include "port_probe.h"

#define RING_FRAMES 4096
#define RETA_MAX 2048
#define RX_VLAN_OFFLOADS (RTE_ETH_RX_OFFLOAD_VLAN_STRIP | RTE_ETH_RX_OFFLOAD_VLAN_FILTER)
#define RX_LRO_OFFLOADS \
    (RTE_ETH_RX_OFFLOAD_TCP_LRO | RTE_ETH_RX_OFFLOAD_TCP_CKSUM | RTE_ETH_RX_OFFLOAD_SCATTER)
#define TX_TSO_OFFLOADS (RTE_ETH_TX_OFFLOAD_TCP_TSO | RTE_ETH_TX_OFFLOAD_TCP_CKSUM)
#define TCP_HASHES (RTE_ETH_RSS_NONFRAG_IPV4_TCP | RTE_ETH_RSS_NONFRAG_IPV6_TCP)

static struct {
    struct test_nic is;
    uint16_t port_id;
    bool inserted;
    struct rte_ring *arriving[TEST_NIC_QUEUES_MAX];
    struct rte_ring *leaving;
    uint16_t queue_count;
    struct rte_eth_rss_conf rss; /* like real drivers, keeps a pointer to the caller's key */
    bool spreads, started, broken, was_reset;
    bool drops; /* rx_drop_en */
    uint64_t rx_offloads, tx_offloads;
    uint32_t lro_bytes;
    bool vlan[4096]; /* the configured VLAN filters */
    struct rte_ether_addr group[32];
    uint32_t group_count;
    unsigned group_updates, callbacks;
    rte_eth_dev_cb_fn on_reset;
    void *on_reset_arg;
    alignas(4) uint8_t key[UINT8_MAX];
    uint16_t reta[RETA_MAX];
} nic;

static const alignas(4) uint8_t own_key[RSS_KEY_SIZE] = {0x6d, 0x5a, 0x56, 0xda,
                                                         0x25, 0x5b, 0x0e, 0xc2};

uint32_t test_nic_hash(const struct rte_mbuf *frame, const uint8_t key[RSS_KEY_SIZE])
{
    union rte_thash_tuple tuple;
    const struct rte_ether_hdr *ether = rte_pktmbuf_mtod(frame, const struct rte_ether_hdr *);
    if (ether->ether_type == rte_cpu_to_be_16(RTE_ETHER_TYPE_IPV4)) {
        const struct rte_ipv4_hdr *ip = (const void *)(ether + 1);
        const uint16_t *ports = (const void *)(ip + 1);
        tuple.v4.src_addr = rte_be_to_cpu_32(ip->src_addr);
        tuple.v4.dst_addr = rte_be_to_cpu_32(ip->dst_addr);
        tuple.v4.sport = rte_be_to_cpu_16(ports[0]);
        tuple.v4.dport = rte_be_to_cpu_16(ports[1]);
        return rte_softrss((uint32_t *)&tuple, RTE_THASH_V4_L4_LEN, key);
    }
    const struct rte_ipv6_hdr *ip = (const void *)(ether + 1);
    const uint16_t *ports = (const void *)(ip + 1);
    rte_thash_load_v6_addrs(ip, &tuple);
    tuple.v6.sport = rte_be_to_cpu_16(ports[0]);
    tuple.v6.dport = rte_be_to_cpu_16(ports[1]);
    return rte_softrss((uint32_t *)&tuple, RTE_THASH_V6_L4_LEN, key);
}

static bool is_hashed(const struct rte_mbuf *frame)
{
    const uint8_t *bytes = rte_pktmbuf_mtod(frame, const uint8_t *);
    bool ip4 = bytes[12] == 0x08 && bytes[13] == 0x00 && bytes[23] == IPPROTO_TCP;
    bool ip6 = bytes[12] == 0x86 && bytes[13] == 0xdd && bytes[20] == IPPROTO_TCP;
    return ip4 || (ip6 && !nic.is.ip4_only);
}

/* Applies the multicast and VLAN filters. The tag is in the mbuf's fields. */
static bool passes(const struct rte_mbuf *frame)
{
    const struct rte_ether_addr *to = rte_pktmbuf_mtod(frame, const struct rte_ether_addr *);
    bool tagged = (frame->ol_flags & RTE_MBUF_F_RX_VLAN) != 0;
    bool known =
        !nic.is.untrusted || !rte_is_multicast_ether_addr(to) || rte_is_broadcast_ether_addr(to);
    for (uint32_t i = 0; i < nic.group_count; i++)
        known |= rte_is_same_ether_addr(to, &nic.group[i]);
    if (tagged && nic.rx_offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER)
        known &= nic.vlan[frame->vlan_tci & 0xfff];
    return known && !nic.broken;
}

static bool has_capacity(uint16_t queue)
{
    unsigned most = nic.is.queue_frames == 0 ? RING_FRAMES : nic.is.queue_frames;
    bool held_up = false;
    for (uint16_t i = 0; i < nic.queue_count; i++)
        held_up |= rte_ring_count(nic.arriving[i]) >= most;
    return nic.drops ? rte_ring_count(nic.arriving[queue]) < most : !held_up;
}

void test_nic_receive(struct rte_mbuf *frame)
{
    uint16_t queue = 0;
    frame->ol_flags = 0;
    frame->tx_offload = 0;
    bool tagged = rte_vlan_strip(frame) == 0;
    if (!passes(frame)) {
        rte_pktmbuf_free(frame);
        return;
    }
    if (is_hashed(frame) && (nic.spreads || nic.is.hashes_without_rss)) {
        bool own = nic.is.own_key || (nic.is.own_key_later && nic.was_reset) || !nic.spreads;
        uint32_t hash = test_nic_hash(frame, own ? own_key : nic.key);
        if (!nic.is.no_hash_in_frames) {
            frame->hash.rss = hash;
            frame->ol_flags |= RTE_MBUF_F_RX_RSS_HASH;
        }
        if (nic.spreads)
            queue = nic.reta[hash % (nic.is.reta_size == 0 ? RETA_MAX : nic.is.reta_size)];
    }
    CHECK(queue < nic.queue_count);
    if (tagged && !(nic.rx_offloads & RTE_ETH_RX_OFFLOAD_VLAN_STRIP)) {
        CHECK(rte_vlan_insert(&frame) == 0);
        frame->ol_flags &= ~(uint64_t)RTE_MBUF_F_RX_VLAN;
        frame->tx_offload = 0;
    }
    if (!has_capacity(queue) || rte_ring_enqueue(nic.arriving[queue], frame) != 0)
        rte_pktmbuf_free(frame);
}

void test_nic_break(void)
{
    nic.broken = true;
    if (nic.on_reset != NULL)
        nic.on_reset(nic.port_id, RTE_ETH_EVENT_INTR_RESET, nic.on_reset_arg, NULL);
}

unsigned test_nic_callback_count(void)
{
    return nic.callbacks;
}

unsigned test_nic_multicast_updates(void)
{
    return nic.group_updates;
}

int64_t test_nic_lro_bytes(void)
{
    return (nic.rx_offloads & RX_LRO_OFFLOADS) == RX_LRO_OFFLOADS ? (int64_t)nic.lro_bytes : -1;
}

struct rte_mbuf *test_nic_sent(void)
{
    struct rte_mbuf *frame = NULL;
    if (rte_ring_dequeue(nic.leaving, (void **)&frame) != 0)
        return NULL;
    if (frame->ol_flags & RTE_MBUF_F_TX_VLAN) {
        CHECK(nic.tx_offloads & RTE_ETH_TX_OFFLOAD_VLAN_INSERT);
        CHECK(rte_vlan_insert(&frame) == 0);
    }
    return frame;
}

static struct rte_ring *ring_new(const char *name, int number)
{
    char text[RTE_RING_NAMESIZE];
    snprintf(text, sizeof(text), "%s%d", name, number);
    struct rte_ring *ring = rte_ring_create(text, RING_FRAMES, SOCKET_ID_ANY, 0);
    CHECK(ring != NULL);
    return ring;
}

void test_nic_insert(const struct test_nic *is)
{
    static int number;
    char name[16];
    struct rte_ring *leaving[TEST_NIC_QUEUES_MAX];
    CHECK(!nic.inserted && is->reta_size <= RETA_MAX);
    memset(&nic, 0, sizeof(nic));
    nic.is = *is;
    nic.inserted = true;
    nic.leaving = ring_new("nic-leaving", 0);
    for (int i = 0; i < TEST_NIC_QUEUES_MAX; i++) {
        nic.arriving[i] = ring_new("nic-arriving", i);
        leaving[i] = nic.leaving;
    }
    snprintf(name, sizeof(name), "nic%d", number++);
    int id = rte_eth_from_rings(name, nic.arriving, TEST_NIC_QUEUES_MAX, leaving,
                                TEST_NIC_QUEUES_MAX, 0);
    CHECK(id >= 0);
    nic.port_id = (uint16_t)id;
}

void test_nic_remove(void)
{
    struct rte_mbuf *frame;
    if (!nic.inserted)
        return;
    while ((frame = test_nic_sent()) != NULL)
        rte_pktmbuf_free(frame);
    for (int i = 0; i < TEST_NIC_QUEUES_MAX; i++) {
        while (rte_ring_dequeue(nic.arriving[i], (void **)&frame) == 0)
            rte_pktmbuf_free(frame);
        rte_ring_free(nic.arriving[i]);
    }
    rte_ring_free(nic.leaving);
    nic.inserted = false;
}

/* ---- wrapped functions ---- */

bool __wrap_port_probe(const struct port_spec *spec, uint16_t mtu, char err[PROBE_ERROR_SIZE]);
int __real_rte_eth_dev_get_port_by_name(const char *name, uint16_t *id);
int __wrap_rte_eth_dev_get_port_by_name(const char *name, uint16_t *id);
int __real_rte_eth_dev_info_get(uint16_t id, struct rte_eth_dev_info *info);
int __wrap_rte_eth_dev_info_get(uint16_t id, struct rte_eth_dev_info *info);
int __real_rte_eth_dev_configure(uint16_t id, uint16_t rx, uint16_t tx,
                                 const struct rte_eth_conf *conf);
int __wrap_rte_eth_dev_configure(uint16_t id, uint16_t rx, uint16_t tx,
                                 const struct rte_eth_conf *conf);
int __real_rte_eth_dev_start(uint16_t id);
int __wrap_rte_eth_dev_start(uint16_t id);
int __wrap_rte_eth_dev_rss_reta_update(uint16_t id, struct rte_eth_rss_reta_entry64 *reta,
                                       uint16_t size);
int __real_rte_eth_rx_queue_setup(uint16_t id, uint16_t queue, uint16_t descriptors, unsigned node,
                                  const struct rte_eth_rxconf *conf, struct rte_mempool *pool);
int __wrap_rte_eth_rx_queue_setup(uint16_t id, uint16_t queue, uint16_t descriptors, unsigned node,
                                  const struct rte_eth_rxconf *conf, struct rte_mempool *pool);
int __real_rte_eth_dev_callback_register(uint16_t id, enum rte_eth_event_type type,
                                         rte_eth_dev_cb_fn call, void *arg);
int __wrap_rte_eth_dev_callback_register(uint16_t id, enum rte_eth_event_type type,
                                         rte_eth_dev_cb_fn call, void *arg);
int __real_rte_eth_dev_callback_unregister(uint16_t id, enum rte_eth_event_type type,
                                           rte_eth_dev_cb_fn call, void *arg);
int __wrap_rte_eth_dev_callback_unregister(uint16_t id, enum rte_eth_event_type type,
                                           rte_eth_dev_cb_fn call, void *arg);
int __wrap_rte_eth_dev_reset(uint16_t id);
int __wrap_rte_eth_dev_vlan_filter(uint16_t id, uint16_t vlan, int on);
int __wrap_rte_eth_dev_set_mc_addr_list(uint16_t id, struct rte_ether_addr *groups, uint32_t count);
int __wrap_rte_eth_allmulticast_enable(uint16_t id);

bool __wrap_port_probe(const struct port_spec *spec, uint16_t mtu, char err[PROBE_ERROR_SIZE])
{
    return true;
}

int __wrap_rte_eth_dev_get_port_by_name(const char *name, uint16_t *id)
{
    if (!nic.inserted || strcmp(name, strchr(TEST_NIC_NIC, ':') + 1) != 0)
        return __real_rte_eth_dev_get_port_by_name(name, id);
    *id = nic.port_id;
    return 0;
}

int __wrap_rte_eth_dev_info_get(uint16_t id, struct rte_eth_dev_info *info)
{
    int code = __real_rte_eth_dev_info_get(id, info);
    info->flow_type_rss_offloads =
        RTE_ETH_RSS_IPV4 | (nic.is.ip4_only ? RTE_ETH_RSS_NONFRAG_IPV4_TCP : TCP_HASHES);
    info->hash_key_size = nic.is.key_size;
    info->reta_size = nic.is.reta_late && !nic.started ? 0 : nic.is.reta_size;
    if (!nic.is.no_hash_in_frames || nic.is.hash_promised)
        info->rx_offload_capa |= RTE_ETH_RX_OFFLOAD_RSS_HASH;
    if (nic.is.vlans) {
        info->rx_offload_capa |= RX_VLAN_OFFLOADS;
        info->tx_offload_capa |= RTE_ETH_TX_OFFLOAD_VLAN_INSERT;
    }
    if (nic.is.tso_at_first && !nic.was_reset)
        info->tx_offload_capa |= TX_TSO_OFFLOADS;
    if (nic.is.driver != NULL)
        info->driver_name = nic.is.driver;
    if (nic.is.lro) {
        info->rx_offload_capa |= RX_LRO_OFFLOADS;
        info->max_lro_pkt_size = nic.is.lro_bytes_max;
    }
    if (nic.is.mtu_max != 0)
        info->max_mtu = nic.is.mtu_max;
    if (nic.is.segments_max != 0)
        info->tx_desc_lim.nb_seg_max = nic.is.segments_max;
    return code;
}

/* Mimics the checks of rte_eth_dev_configure() and the drivers. */
int __wrap_rte_eth_dev_configure(uint16_t id, uint16_t rx, uint16_t tx,
                                 const struct rte_eth_conf *conf)
{
    struct rte_eth_dev_info info;
    struct rte_eth_conf plain = *conf;
    bool rss = (conf->rxmode.mq_mode & RTE_ETH_MQ_RX_RSS_FLAG) != 0;
    const struct rte_eth_rss_conf *wanted = &conf->rx_adv_conf.rss_conf;
    CHECK(__wrap_rte_eth_dev_info_get(id, &info) == 0);
    if ((wanted->rss_hf & ~info.flow_type_rss_offloads) != 0 ||
        (conf->rxmode.offloads & ~info.rx_offload_capa) != 0 ||
        (!rss && (conf->rxmode.offloads & RTE_ETH_RX_OFFLOAD_RSS_HASH) != 0))
        return -EINVAL;
    if (rss && nic.is.key_size != 0 && wanted->rss_key_len != nic.is.key_size)
        return -EINVAL;
    if (rss && nic.is.rss == TEST_NIC_RSS_REFUSED_EARLY)
        return -ENOTSUP;
    if (conf->rxmode.max_lro_pkt_size > info.max_lro_pkt_size)
        return -EINVAL;
    nic.lro_bytes = conf->rxmode.max_lro_pkt_size;
    nic.queue_count = rx;
    nic.spreads = rss && wanted->rss_hf != 0;
    nic.rss = *wanted;
    nic.rx_offloads = conf->rxmode.offloads;
    nic.tx_offloads = conf->txmode.offloads;
    plain.rxmode.mq_mode = RTE_ETH_MQ_RX_NONE;
    plain.rxmode.offloads &= ~(RTE_ETH_RX_OFFLOAD_RSS_HASH | RX_VLAN_OFFLOADS | RX_LRO_OFFLOADS);
    plain.txmode.offloads &= ~(RTE_ETH_TX_OFFLOAD_VLAN_INSERT | TX_TSO_OFFLOADS);
    memset(&plain.rx_adv_conf, 0, sizeof(plain.rx_adv_conf));
    return __real_rte_eth_dev_configure(id, rx, tx, &plain);
}

/* Drivers read the key at this point and start with a round-robin RETA. */
int __wrap_rte_eth_dev_start(uint16_t id)
{
    if (nic.spreads && nic.is.rss == TEST_NIC_RSS_REFUSED_LATE)
        return -EIO;
    if (nic.spreads)
        memcpy(nic.key, nic.rss.rss_key, nic.is.key_size == 0 ? RSS_KEY_SIZE : nic.is.key_size);
    for (unsigned i = 0; i < RETA_MAX; i++)
        nic.reta[i] = (uint16_t)(i % nic.queue_count);
    nic.started = true;
    return __real_rte_eth_dev_start(id);
}

int __wrap_rte_eth_rx_queue_setup(uint16_t id, uint16_t queue, uint16_t descriptors, unsigned node,
                                  const struct rte_eth_rxconf *conf, struct rte_mempool *pool)
{
    nic.drops = conf != NULL && conf->rx_drop_en != 0;
    return __real_rte_eth_rx_queue_setup(id, queue, descriptors, node, conf, pool);
}

int __wrap_rte_eth_dev_callback_register(uint16_t id, enum rte_eth_event_type type,
                                         rte_eth_dev_cb_fn call, void *arg)
{
    if (type == RTE_ETH_EVENT_INTR_RESET) {
        nic.on_reset = call;
        nic.on_reset_arg = arg;
    }
    nic.callbacks++;
    return __real_rte_eth_dev_callback_register(id, type, call, arg);
}

/* DPDK refuses to unregister a running callback. */
int __wrap_rte_eth_dev_callback_unregister(uint16_t id, enum rte_eth_event_type type,
                                           rte_eth_dev_cb_fn call, void *arg)
{
    if (nic.is.busy_events > 0) {
        nic.is.busy_events--;
        return -EAGAIN;
    }
    nic.callbacks--;
    return __real_rte_eth_dev_callback_unregister(id, type, call, arg);
}

/* A reset clears the configuration. */
int __wrap_rte_eth_dev_reset(uint16_t id)
{
    if (nic.is.failing_resets > 0) {
        nic.is.failing_resets--;
        return -EIO;
    }
    nic.broken = nic.started = nic.spreads = false;
    nic.was_reset = true;
    memset(nic.vlan, 0, sizeof(nic.vlan));
    nic.rx_offloads = 0;
    nic.group_count = 0;
    memset(nic.key, 0, sizeof(nic.key));
    return rte_eth_dev_stop(id);
}

int __wrap_rte_eth_dev_vlan_filter(uint16_t id, uint16_t vlan, int on)
{
    CHECK(nic.started && on);
    nic.vlan[vlan] = on;
    return nic.rx_offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER ? 0 : -ENOSYS;
}

int __wrap_rte_eth_dev_set_mc_addr_list(uint16_t id, struct rte_ether_addr *groups, uint32_t count)
{
    CHECK(nic.started && count <= RTE_DIM(nic.group));
    memcpy(nic.group, groups, count * sizeof(groups[0]));
    nic.group_count = count;
    nic.group_updates++;
    return 0;
}

int __wrap_rte_eth_allmulticast_enable(uint16_t id)
{
    return nic.is.untrusted ? -EPERM : 0;
}

int __wrap_rte_eth_dev_rss_reta_update(uint16_t id, struct rte_eth_rss_reta_entry64 *reta,
                                       uint16_t size)
{
    if (!nic.started || !nic.spreads || nic.is.reta_refused)
        return -ENOTSUP;
    if (size == 0 || size != nic.is.reta_size)
        return -EINVAL;
    for (unsigned i = 0; i < size; i++) {
        const struct rte_eth_rss_reta_entry64 *group = &reta[i / RTE_ETH_RETA_GROUP_SIZE];
        if (group->mask >> i % RTE_ETH_RETA_GROUP_SIZE & 1)
            nic.reta[i] = group->reta[i % RTE_ETH_RETA_GROUP_SIZE];
        if (nic.reta[i] >= nic.queue_count)
            return -EINVAL;
    }
    return 0;
}
