#include <string.h>
#include <unistd.h>
#include <rte_errno.h>
#include "check.h"
#include "clock.h"
#include "mock_nic.h"

#define PACKET_MAX (UINT16_MAX + 64)
#define TAG_BYTES 4
#define RECLAIM_FREE_MIN 32 /* every driver reclaims below this number of free descriptors */
#define FIFO_ALIGN 64u
#define CORRUPT_BYTES_MIN 256
#define TCP_FIN_PSH 0x09
#define CHECKSUM_FLAGS (RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_L4_MASK | RTE_MBUF_F_TX_TCP_SEG)

static bool is_tso(const struct rte_mbuf *m)
{
    return (m->ol_flags & RTE_MBUF_F_TX_TCP_SEG) != 0;
}

static uint32_t header_bytes(const struct rte_mbuf *m)
{
    return (uint32_t)m->l2_len + m->l3_len + m->l4_len;
}

static uint64_t kinds_of(const struct rte_mbuf *m)
{
    bool ip6 = (m->ol_flags & RTE_MBUF_F_TX_IPV6) != 0;
    uint64_t kinds = m->nb_segs > 1 ? MOCK_CHAIN : 0;
    if (is_tso(m))
        kinds |= ip6 ? MOCK_TSO6 : MOCK_TSO4;
    if (m->ol_flags & CHECKSUM_FLAGS)
        kinds |= ip6 ? MOCK_CHECKSUM6 : MOCK_CHECKSUM4;
    return kinds | (m->ol_flags & RTE_MBUF_F_TX_VLAN ? MOCK_VLAN : 0);
}

/* ---- the contract ---- */

static void chain_check(const struct mock_queue *q, const struct rte_mbuf *m)
{
    const struct mock_nic *nic = q->nic;
    uint64_t offloads = nic->conf.txmode.offloads;
    uint32_t segments = 0, bytes = 0;
    for (const struct rte_mbuf *seg = m; seg != NULL && segments <= m->nb_segs; seg = seg->next) {
        MOCK_REQUIRE(nic, rte_mbuf_refcnt_read(seg) > 0 && seg->data_len > 0, "an empty mbuf");
        MOCK_REQUIRE(nic, seg->data_off + seg->data_len <= seg->buf_len, "data beyond the buffer");
        MOCK_REQUIRE(nic, !RTE_MBUF_HAS_EXTBUF(seg), "an external buffer, not mapped for DMA");
        if (offloads & RTE_ETH_TX_OFFLOAD_MBUF_FAST_FREE)
            MOCK_REQUIRE(nic,
                         seg->pool == q->pool && RTE_MBUF_DIRECT(seg) &&
                             rte_mbuf_refcnt_read(seg) == 1 &&
                             (seg->next == NULL || nic->is.recycles_raw),
                         "MBUF_FAST_FREE with a shared, foreign or chained mbuf");
        segments++;
        bytes += seg->data_len;
    }
    MOCK_REQUIRE(nic, segments == m->nb_segs && bytes == m->pkt_len, "an inconsistent chain");
    MOCK_REQUIRE(nic, segments == 1 || (offloads & RTE_ETH_TX_OFFLOAD_MULTI_SEGS),
                 "a chain without MULTI_SEGS");
    uint64_t most = is_tso(m) ? nic->is.seg_max : nic->is.mtu_seg_max;
    MOCK_REQUIRE(nic, most == 0 || segments <= most, "%u mbufs exceed the reported limit",
                 segments);
    uint32_t longest = is_tso(m) ? header_bytes(m) + m->tso_segsz : bytes;
    MOCK_REQUIRE(nic, bytes >= 14 && bytes <= PACKET_MAX && longest <= nic->conf.rxmode.mtu + 18,
                 "a frame of %u bytes", longest);
}

static void flags_check(const struct mock_nic *nic, const struct rte_mbuf *m)
{
    static const struct {
        uint64_t offload, flag;
    } pairs[] = {{RTE_ETH_TX_OFFLOAD_IPV4_CKSUM, RTE_MBUF_F_TX_IP_CKSUM},
                 {RTE_ETH_TX_OFFLOAD_TCP_CKSUM, RTE_MBUF_F_TX_TCP_CKSUM},
                 {RTE_ETH_TX_OFFLOAD_TCP_TSO, RTE_MBUF_F_TX_TCP_SEG},
                 {RTE_ETH_TX_OFFLOAD_VLAN_INSERT, RTE_MBUF_F_TX_VLAN}};
    uint64_t flags = m->ol_flags & RTE_MBUF_F_TX_OFFLOAD_MASK;
    uint64_t allowed = RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IPV6;
    for (size_t i = 0; i < count_of(pairs); i++)
        allowed |= nic->conf.txmode.offloads & pairs[i].offload ? pairs[i].flag : 0;
    MOCK_REQUIRE(nic, (flags & ~allowed) == 0, "the offload flags 0x%lx are not configured",
                 flags & ~allowed);
    if ((flags & CHECKSUM_FLAGS) == 0)
        return;
    MOCK_REQUIRE(nic, header_bytes(m) <= m->data_len, "headers beyond the first mbuf");
    const struct mock_headers h = mock_headers_parse(rte_pktmbuf_mtod(m, uint8_t *), m->pkt_len);
    MOCK_REQUIRE(nic,
                 h.ip4 == !!(flags & RTE_MBUF_F_TX_IPV4) &&
                     h.ip6 == !!(flags & RTE_MBUF_F_TX_IPV6) && h.l3 == m->l2_len &&
                     (h.ip4 || !(flags & RTE_MBUF_F_TX_IP_CKSUM)),
                 "the IP flags or l2_len do not match the packet");
    if (flags & (RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG))
        MOCK_REQUIRE(nic, h.tcp == h.l3 + m->l3_len && h.end == m->pkt_len,
                     "l3_len or the IP length does not match the packet");
    if (is_tso(m))
        MOCK_REQUIRE(nic, h.payload == header_bytes(m) && m->tso_segsz > 0 && h.end > h.payload,
                     "TSO with a wrong l4_len, no MSS or no payload");
}

static bool prepare_refuses(const struct mock_nic *nic, const struct rte_mbuf *m)
{
    return nic->is.has_prepare && ((kinds_of(m) & nic->is.prepare_refuses) != 0 ||
                                   (is_tso(m) && m->tso_segsz < nic->is.prepare_mss_min));
}

/* ---- the device ---- */

static void checksums_finish(const struct mock_nic *nic, const struct rte_mbuf *m, uint8_t *frame,
                             const struct mock_headers *h)
{
    if (h->ip4 && (m->ol_flags & (RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_TCP_SEG))) {
        mock_put16(frame + h->l3 + 10, 0);
        mock_put16(frame + h->l3 + 10, ~(uint32_t)mock_sum(frame + h->l3, m->l3_len, 0));
    }
    if (!(m->ol_flags & (RTE_MBUF_F_TX_TCP_CKSUM | RTE_MBUF_F_TX_TCP_SEG)))
        return;
    /* The seed of a TSO packet lacks the length. */
    uint32_t len = h->end - h->tcp;
    uint32_t missing = is_tso(m) || !nic->is.needs_seed ? len : 0;
    if (!nic->is.needs_seed)
        mock_put16(frame + h->tcp + 16, mock_pseudo_sum(frame, h));
    mock_put16(frame + h->tcp + 16, ~(uint32_t)mock_sum(frame + h->tcp, len, missing));
}

/* Swaps two 16-bit words, which leaves the checksum valid. */
static void payload_corrupt(struct mock_nic *nic, uint8_t *frame, const struct mock_headers *h)
{
    if (nic->is.corrupt == 0 || h->tcp == 0 || h->end - h->payload < CORRUPT_BYTES_MIN ||
        ++nic->payloads % nic->is.corrupt != 0)
        return;
    uint8_t *at = frame + h->payload + CORRUPT_BYTES_MIN / 2;
    uint16_t first = mock_get16(at);
    mock_put16(at, mock_get16(at + 2));
    mock_put16(at + 2, first);
}

/* frame has room for a VLAN tag before it. */
static void frame_send(struct mock_nic *nic, const struct rte_mbuf *m, uint8_t *frame, uint32_t len)
{
    const struct mock_headers h = mock_headers_parse(frame, len);
    checksums_finish(nic, m, frame, &h);
    payload_corrupt(nic, frame, &h);
    if (m->ol_flags & RTE_MBUF_F_TX_VLAN) {
        frame = memmove(frame - TAG_BYTES, frame, 12);
        mock_put16(frame + 12, RTE_ETHER_TYPE_VLAN);
        mock_put16(frame + 14, m->vlan_tci);
        len += TAG_BYTES;
    }
    nic->stats.opackets++;
    nic->stats.obytes += len;
    if (len <= nic->mtu + 18u && !mock_wire_loses(nic, frame, len))
        (void)!write(nic->wire_fd, frame, len); /* fails while the interface is down */
}

static void packet_send(struct mock_nic *nic, const struct rte_mbuf *m)
{
    static uint8_t whole[TAG_BYTES + PACKET_MAX], segment[TAG_BYTES + MOCK_FRAME_MAX];
    uint8_t *packet = whole + TAG_BYTES, *frame = segment + TAG_BYTES;
    uint32_t len = 0, header = header_bytes(m);
    for (const struct rte_mbuf *seg = m; seg != NULL; len += seg->data_len, seg = seg->next)
        memcpy(packet + len, rte_pktmbuf_mtod(seg, void *), seg->data_len);
    if (!is_tso(m)) {
        frame_send(nic, m, packet, len);
        return;
    }
    uint8_t *ip = frame + m->l2_len, *tcp = ip + m->l3_len;
    for (uint32_t at = header, index = 0; at < len; at += m->tso_segsz, index++) {
        uint32_t payload = RTE_MIN((uint32_t)m->tso_segsz, len - at);
        memcpy(frame, packet, header);
        memcpy(frame + header, packet + at, payload);
        if (m->ol_flags & RTE_MBUF_F_TX_IPV4) {
            mock_put16(ip + 2, header - m->l2_len + payload);
            mock_put16(ip + 4, mock_get16(ip + 4) + index);
        } else {
            mock_put16(ip + 4, m->l4_len + payload);
        }
        uint32_t seq = ((uint32_t)mock_get16(tcp + 4) << 16 | mock_get16(tcp + 6)) + at - header;
        mock_put16(tcp + 4, seq >> 16);
        mock_put16(tcp + 6, seq);
        if (at + payload < len)
            tcp[13] &= (uint8_t)~TCP_FIN_PSH;
        frame_send(nic, m, frame, header + payload);
    }
}

/* A packet reaches the wire immediately. Only its completion takes the time of the link. */
void mock_tx_run(struct mock_queue *q)
{
    struct mock_nic *nic = q->nic;
    struct mock_profile *is = &nic->is;
    uint64_t now_us = q->tx_completed == q->tx_tail ? 0 : clock_now_us();
    while (q->tx_sent != q->tx_tail && !is->hung && !is->paused && !is->link_down) {
        struct mock_packet *p = &q->packet[q->tx_sent % MOCK_RING_MAX];
        if (kinds_of(p->mbuf) & is->hangs_on) {
            is->hung = 1;
            break;
        }
        chain_check(q, p->mbuf); /* again: the node must not touch a queued packet */
        uint64_t counted = nic->stats.opackets;
        packet_send(nic, p->mbuf);
        if (is->counted_queues != 0 && q->id >= is->counted_queues)
            nic->stats.opackets = counted;
        nic->wire_free_us = RTE_MAX(nic->wire_free_us, now_us);
        nic->wire_free_us += is->mbps == 0 ? 0 : p->mbuf->pkt_len * 8ull / is->mbps;
        p->done_us = nic->wire_free_us;
        q->tx_sent++;
    }
    for (; q->tx_completed != q->tx_sent; q->tx_completed++) {
        const struct mock_packet *p = &q->packet[q->tx_completed % MOCK_RING_MAX];
        if (p->done_us > now_us)
            break;
        q->fifo_used -= p->fifo_bytes;
    }
}

/* ---- the driver ---- */

static void packet_free(struct mock_queue *q)
{
    const struct mock_packet *p = &q->packet[q->tx_freed++ % MOCK_RING_MAX];
    q->tx_used -= p->descriptors;
    if (!(q->nic->conf.txmode.offloads & RTE_ETH_TX_OFFLOAD_MBUF_FAST_FREE)) {
        rte_pktmbuf_free(p->mbuf);
        return;
    }
    for (struct rte_mbuf *seg = p->mbuf, *next; seg != NULL; seg = next) {
        next = seg->next;
        rte_mempool_put(q->pool, seg);
    }
}

void mock_tx_reclaim(struct mock_queue *q)
{
    while (q->tx_freed != q->tx_completed)
        packet_free(q);
}

void mock_tx_release(struct mock_queue *q)
{
    while (q->tx_freed != q->tx_tail)
        packet_free(q);
    q->tx_completed = q->tx_sent = q->tx_tail;
    q->fifo_used = 0;
}

uint16_t mock_tx_prepare(void *queue, struct rte_mbuf **mbufs, uint16_t count)
{
    const struct mock_queue *q = queue;
    uint16_t done = 0;
    pthread_mutex_lock(&mock_lock);
    mock_queue_check(q, "tx_prepare");
    while (done < count && !prepare_refuses(q->nic, mbufs[done]))
        done++;
    pthread_mutex_unlock(&mock_lock);
    if (done < count)
        rte_errno = ENOTSUP;
    return done;
}

/* The header of a TSO packet is reserved first, and is not returned if the payload does not fit. */
static bool fifo_reserve(struct mock_queue *q, struct mock_packet *p)
{
    const struct rte_mbuf *m = p->mbuf;
    uint32_t first = is_tso(m) ? header_bytes(m) : m->pkt_len;
    const uint32_t parts[] = {first, m->pkt_len - first};
    for (size_t i = 0; i < count_of(parts) && q->nic->is.fifo_bytes != 0; i++) {
        uint32_t bytes = (parts[i] + FIFO_ALIGN - 1) & ~(FIFO_ALIGN - 1);
        if (q->fifo_used + bytes > q->nic->is.fifo_bytes)
            return false;
        q->fifo_used += bytes;
        p->fifo_bytes += bytes;
    }
    return true;
}

static bool packet_take(struct mock_queue *q, struct rte_mbuf *m)
{
    struct mock_nic *nic = q->nic;
    const struct mock_profile *is = &nic->is;
    uint64_t kinds = kinds_of(m);
    struct mock_packet p = {.mbuf = m};
    chain_check(q, m);
    flags_check(nic, m);
    MOCK_REQUIRE(nic, !prepare_refuses(nic, m), "tx_burst with a packet that tx_prepare refuses");
    p.descriptors = m->nb_segs + (kinds & ~(uint64_t)MOCK_CHAIN ? 1u : 0u);
    if ((kinds & is->burst_refuses) ||
        (is->burst_descriptors != 0 && p.descriptors > is->burst_descriptors))
        return false;
    if (kinds & is->burst_drops) {
        nic->stats.oerrors++;
        rte_pktmbuf_free(m);
        return true;
    }
    if (q->tx_used >= is->reclaim_at || q->tx_used + p.descriptors + RECLAIM_FREE_MIN > q->tx_size)
        mock_tx_reclaim(q);
    if (q->tx_used + p.descriptors > q->tx_size || !fifo_reserve(q, &p))
        return false;
    q->tx_used += p.descriptors;
    q->packet[q->tx_tail++ % MOCK_RING_MAX] = p;
    return true;
}

uint16_t mock_tx_burst(void *queue, struct rte_mbuf **mbufs, uint16_t count)
{
    struct mock_queue *q = queue;
    uint16_t done = 0;
    pthread_mutex_lock(&mock_lock);
    mock_queue_check(q, "tx_burst");
    mock_tx_run(q);
    while (done < count && packet_take(q, mbufs[done]))
        done++;
    mock_tx_run(q);
    pthread_mutex_unlock(&mock_lock);
    return done;
}
