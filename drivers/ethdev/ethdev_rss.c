#include "ethdev_rss.h"
#include <string.h>
#include <rte_mbuf.h>
#include "log.h"
#include "rss_hash.h"

#define RSS_TCP (RTE_ETH_RSS_NONFRAG_IPV4_TCP | RTE_ETH_RSS_NONFRAG_IPV6_TCP)
/* frames needed to conclude that a queue's hashes match ours or are absent */
#define VERIFY_FRAMES 64

bool ethdev_rss_configure(struct ethdev_port *port, const struct rte_eth_dev_info *dev,
                          struct rte_eth_conf *conf)
{
    /* Drivers accept only the key length that they report. Key bytes after the first 40 do not
     * affect the hash of a 36-byte tuple. A driver that reports no length (vmxnet3) reads 40
     * bytes. */
    uint8_t key_len = dev->hash_key_size == 0 ? RSS_KEY_SIZE : dev->hash_key_size;
    uint64_t types = dev->flow_type_rss_offloads & RSS_TCP;
    if (types == 0 || key_len < RSS_KEY_SIZE)
        return false;
    conf->rxmode.mq_mode = RTE_ETH_MQ_RX_RSS;
    conf->rx_adv_conf.rss_conf = (struct rte_eth_rss_conf){
        .rss_key = port->rss_key, .rss_key_len = key_len, .rss_hf = types};
    return true;
}

/* The low bits of the hash select the RETA entry. If the device's table is longer than the stack's,
 * it repeats the stack's table; if it is shorter, the stack repeats it. */
bool ethdev_rss_set_reta(struct ethdev_port *port)
{
    struct rte_eth_rss_reta_entry64 reta[RSS_ENTRIES_MAX / RTE_ETH_RETA_GROUP_SIZE];
    struct rte_eth_dev_info dev; /* vmxnet3 reports its RETA size only after the start */
    if (rte_eth_dev_info_get(port->port_id, &dev) != 0)
        return false;
    unsigned size = dev.reta_size;
    unsigned entries = RTE_MIN(size, (unsigned)port->info.rss_entries);
    if (!rte_is_power_of_2(size) || size > RSS_ENTRIES_MAX || entries < (unsigned)port->queue_count)
        return false;
    memset(reta, 0, sizeof(reta));
    for (unsigned i = 0; i < size; i++) {
        struct rte_eth_rss_reta_entry64 *group = &reta[i / RTE_ETH_RETA_GROUP_SIZE];
        group->mask |= 1ull << (i % RTE_ETH_RETA_GROUP_SIZE);
        group->reta[i % RTE_ETH_RETA_GROUP_SIZE] =
            (uint16_t)(i % entries % (unsigned)port->queue_count);
    }
    if (rte_eth_dev_rss_reta_update(port->port_id, reta, (uint16_t)size) != 0)
        return false;
    if (port->info.rss_entries != entries) /* others read it during a reset */
        port->info.rss_entries = (uint16_t)entries;
    return true;
}

static void hashes_refuse(struct ethdev_queue *q)
{
    struct ethdev_port *port = q->port;
    const uint32_t ours = PORT_RX_HASH | PORT_RX_STEERED;
    q->hashes = ETHDEV_HASHES_FOREIGN;
    if (__atomic_fetch_and(&port->info.caps, ~ours, __ATOMIC_RELAXED) & PORT_RX_HASH)
        log_notice("port %s: the device ignores the node's RSS key; falling back to software "
                   "flow hashing and steering",
                   port->info.name);
}

/* One mismatch disproves the key for the whole device, because the key does not vary by address
 * family or flow. A 32-bit hash does not match by chance. */
static void hash_check(struct ethdev_queue *q, const struct rte_mbuf *frame)
{
    uint32_t hash;
    bool hashed = (frame->ol_flags & RTE_MBUF_F_RX_RSS_HASH) != 0;
    if (!rss_hash_of(frame, q->port->rss_key, &hash))
        return;
    if (hashed && frame->hash.rss != hash) {
        hashes_refuse(q);
    } else if (hashed && ++q->frames_hashed == VERIFY_FRAMES) {
        q->hashes = ETHDEV_HASHES_KNOWN;
    } else if (!hashed && q->frames_hashed == 0 && ++q->frames_bare == VERIFY_FRAMES) {
        /* The driver advertised a hash but delivers none (vmxnet3 with one queue). */
        __atomic_fetch_and(&q->port->info.caps, ~(uint32_t)PORT_RX_HASH, __ATOMIC_RELAXED);
        q->hashes = ETHDEV_HASHES_KNOWN;
    }
}

bool ethdev_rss_verify(struct ethdev_queue *q, struct rte_mbuf **frames, uint16_t count)
{
    for (uint16_t i = 0; i < count && q->hashes == ETHDEV_HASHES_UNKNOWN; i++)
        hash_check(q, frames[i]);
    for (uint16_t i = 0; i < count && q->hashes == ETHDEV_HASHES_FOREIGN; i++)
        frames[i]->ol_flags &= ~(uint64_t)RTE_MBUF_F_RX_RSS_HASH;
    return q->hashes != ETHDEV_HASHES_KNOWN;
}
