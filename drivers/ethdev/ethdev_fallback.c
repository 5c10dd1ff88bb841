#include "ethdev_fallback.h"
#include <stdio.h>
#include <rte_ethdev.h>
#include <rte_mbuf.h>
#include "log.h"

bool ethdev_fallback_set(struct ethdev_port *port, uint32_t kinds, const char *cause)
{
    char names[OFFLOAD_NAMES_SIZE];
    kinds &= ~port->quirks.refused;
    kinds &= ~__atomic_fetch_or(&port->refused, kinds, __ATOMIC_RELAXED);
    if (kinds == 0)
        return false;
    for (int i = 0; i < port->queue_count; i++)
        __atomic_fetch_or(&port->queue[i].stage.offload.refused, kinds, __ATOMIC_RELAXED);
    offload_kinds_format(kinds, names);
    log_warning("port %s: %s. These offloads now run in software: %s", port->info.name, cause,
                names);
    return true;
}

/* TSO needs checksum offload and chains, so it goes with either. */
static uint32_t suspects(const struct rte_mbuf *packet)
{
    uint64_t flags = packet->ol_flags;
    bool ip6 = (flags & RTE_MBUF_F_TX_IPV6) != 0;
    uint32_t tso = ip6 ? OFFLOAD_TSO6 : OFFLOAD_TSO4;
    if (flags & RTE_MBUF_F_TX_TCP_SEG)
        return tso;
    if (flags & (RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_L4_MASK))
        return tso | (ip6 ? OFFLOAD_CHECKSUM6 : OFFLOAD_CHECKSUM4);
    if (flags & RTE_MBUF_F_TX_VLAN)
        return OFFLOAD_VLAN;
    return packet->nb_segs > 1 ? OFFLOAD_MULTI_SEGMENT | OFFLOAD_TSO : 0;
}

void ethdev_packet_describe(const struct rte_mbuf *packet, char text[ETHDEV_SHAPE_SIZE])
{
    uint64_t flags = packet->ol_flags;
    snprintf(text, ETHDEV_SHAPE_SIZE, "%u bytes in %u mbufs, headers %u+%u+%u, MSS %u, flags 0x%lx",
             packet->pkt_len, packet->nb_segs, (unsigned)packet->l2_len, (unsigned)packet->l3_len,
             (unsigned)packet->l4_len,
             flags & RTE_MBUF_F_TX_TCP_SEG ? (unsigned)packet->tso_segsz : 0, flags);
}

bool ethdev_fallback_blame(struct ethdev_queue *q, const struct rte_mbuf *packet)
{
    char shape[ETHDEV_SHAPE_SIZE], cause[ETHDEV_SHAPE_SIZE + 64];
    ethdev_packet_describe(packet, shape);
    snprintf(cause, sizeof(cause), "the driver refuses a packet on queue %u (%s)", q->base.id,
             shape);
    (void)ethdev_fallback_set(q->port, suspects(packet), cause);
    return suspects(packet) != 0;
}

bool ethdev_fallback_covers(const struct ethdev_queue *q, const struct rte_mbuf *packet)
{
    uint32_t kinds = suspects(packet);
    /* A jumbo frame remains a chain in any case. */
    return kinds != 0 && !(kinds & OFFLOAD_MULTI_SEGMENT) &&
           (kinds & ~__atomic_load_n(&q->stage.offload.refused, __ATOMIC_RELAXED)) == 0;
}

bool ethdev_plain_send(struct ethdev_queue *q, uint16_t device, const struct rte_mbuf *packet,
                       unsigned *mbufs)
{
    struct rte_mbuf *frames[OFFLOAD_FRAMES_MAX + 4] = {0}; /* net_ena reads four entries ahead */
    struct rte_mbuf *copy = rte_pktmbuf_copy(packet, q->base.pool, 0, UINT32_MAX);
    if (copy == NULL)
        return false;
    uint16_t count = offload_frame_without(&q->stage.offload, OFFLOAD_ALL, copy, frames);
    for (uint16_t i = 0; i < count; i++)
        *mbufs += frames[i]->nb_segs;
    uint16_t ready = rte_eth_tx_prepare(device, q->base.id, frames, count);
    uint16_t sent = rte_eth_tx_burst(device, q->base.id, frames, ready);
    for (uint16_t i = sent; i < count; i++) {
        *mbufs -= frames[i]->nb_segs;
        rte_pktmbuf_free(frames[i]);
    }
    return count > 0 && sent == count;
}

void ethdev_fallback_resend(struct ethdev_queue *q, struct rte_mbuf *packet)
{
    unsigned mbufs = 0;
    if (!ethdev_plain_send(q, q->port->port_id, packet, &mbufs))
        q->stage.offload.dropped++;
    if (mbufs > 0)
        (void)ethdev_fallback_blame(q, packet);
    rte_pktmbuf_free(packet);
}
