#include <string.h>
#include <sys/eventfd.h>
#include "clock.h"
#include "mock_nic.h"

#define BURST_WINDOW_US 10000

/* Like vector RX functions, this takes raw buffers and relies on their state in the pool. */
void mock_rx_refill(struct mock_queue *q)
{
    void *buffer;
    while (q->posted_count + q->rx_buffers < q->rx_size && rte_mempool_get(q->pool, &buffer) == 0) {
        struct rte_mbuf *m = buffer;
        MOCK_REQUIRE(q->nic, m->next == NULL && m->nb_segs == 1 && rte_mbuf_refcnt_read(m) == 1,
                     "a buffer in the pool is still chained or referenced");
        q->posted[q->posted_count++] = m;
    }
}

void mock_rx_release(struct mock_queue *q)
{
    while (q->rx_head != q->rx_tail)
        rte_pktmbuf_free(q->received[q->rx_head++ % MOCK_RING_MAX]);
    while (q->posted_count > 0)
        rte_mempool_put(q->pool, q->posted[--q->posted_count]);
    q->rx_buffers = 0;
    q->armed = false;
}

uint16_t mock_rx_burst(void *queue, struct rte_mbuf **mbufs, uint16_t count)
{
    struct mock_queue *q = queue;
    uint16_t done = 0;
    pthread_mutex_lock(&mock_lock);
    mock_queue_check(q, "rx_burst");
    mock_tx_run(q);
    for (; done < count && q->rx_head != q->rx_tail; done++) {
        mbufs[done] = q->received[q->rx_head++ % MOCK_RING_MAX];
        q->rx_buffers -= mbufs[done]->nb_segs;
    }
    mock_rx_refill(q);
    pthread_mutex_unlock(&mock_lock);
    return done;
}

static bool filters_pass(const struct mock_nic *nic, const uint8_t *frame)
{
    static const uint8_t broadcast[] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    if (mock_get16(frame + 12) == RTE_ETHER_TYPE_VLAN &&
        (nic->conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER) &&
        !nic->vlan[mock_get16(frame + 14) & 0xfff])
        return false;
    if (nic->promiscuous || memcmp(frame, broadcast, sizeof(broadcast)) == 0)
        return true;
    if (frame[0] & 1)
        return nic->all_multicast || !nic->is.has_filters;
    return memcmp(frame, &nic->mac, sizeof(nic->mac)) == 0;
}

static bool exceeds_burst(struct mock_nic *nic)
{
    if (nic->is.burst == 0)
        return false;
    uint64_t now_us = clock_now_us();
    if (now_us - nic->burst_start_us >= BURST_WINDOW_US) {
        nic->burst_start_us = now_us;
        nic->burst_frames = 0;
    }
    return ++nic->burst_frames > nic->is.burst;
}

static uint64_t checksum_flags(const struct mock_nic *nic, const uint8_t *frame,
                               const struct mock_headers *h)
{
    uint64_t flags = 0, offloads = nic->conf.rxmode.offloads;
    if (h->tcp == 0)
        return 0;
    if (h->ip4 && (offloads & RTE_ETH_RX_OFFLOAD_IPV4_CKSUM))
        flags |= mock_sum(frame + h->l3, h->tcp - h->l3, 0) == 0xffff ? RTE_MBUF_F_RX_IP_CKSUM_GOOD
                                                                      : RTE_MBUF_F_RX_IP_CKSUM_BAD;
    uint32_t len = h->end - h->tcp;
    if (offloads & RTE_ETH_RX_OFFLOAD_TCP_CKSUM)
        flags |= mock_sum(frame + h->tcp, len, mock_pseudo_sum(frame, h) + len) == 0xffff
                     ? RTE_MBUF_F_RX_L4_CKSUM_GOOD
                     : RTE_MBUF_F_RX_L4_CKSUM_BAD;
    return flags;
}

/* Returns NULL, and counts the loss, if the queue cannot take the frame. */
static struct rte_mbuf *frame_store(struct mock_queue *q, const uint8_t *frame, uint32_t len)
{
    struct mock_nic *nic = q->nic;
    uint32_t room = (uint32_t)rte_pktmbuf_data_room_size(q->pool) - RTE_PKTMBUF_HEADROOM;
    uint32_t buffers = (len + room - 1) / room;
    bool scatters =
        nic->is.scatters_unasked || (nic->conf.rxmode.offloads & RTE_ETH_RX_OFFLOAD_SCATTER);
    if (len > nic->mtu + 18u || (buffers > 1 && !scatters)) {
        nic->stats.ierrors++;
        return NULL;
    }
    if (buffers > q->posted_count || q->rx_tail - q->rx_head == q->rx_frames_max ||
        exceeds_burst(nic)) {
        nic->stats.imissed++;
        return NULL;
    }
    struct rte_mbuf *head = NULL;
    uint32_t i = buffers;
    do {
        i--;
        struct rte_mbuf *m = q->posted[--q->posted_count];
        m->data_off = RTE_PKTMBUF_HEADROOM;
        m->data_len = (uint16_t)RTE_MIN(room, len - i * room);
        m->ol_flags = 0;
        m->next = head;
        memcpy(rte_pktmbuf_mtod(m, void *), frame + i * room, m->data_len);
        head = m;
    } while (i > 0);
    head->nb_segs = (uint16_t)buffers;
    head->pkt_len = len;
    head->port = nic->port_id;
    head->packet_type = 0;
    q->rx_buffers += buffers;
    q->received[q->rx_tail++ % MOCK_RING_MAX] = head;
    nic->stats.ipackets++;
    nic->stats.ibytes += len;
    return head;
}

static void interrupt_raise(struct mock_queue *q)
{
    struct mock_nic *nic = q->nic;
    if (!q->armed || (nic->is.silent_queues >> q->id & 1))
        return;
    q->armed = false;
    if (nic->is.lost_interrupts == 0 || ++nic->interrupts % nic->is.lost_interrupts != 0)
        (void)eventfd_write(q->interrupt_fd, 1);
}

void mock_rx_frame(struct mock_nic *nic, uint8_t *frame, uint32_t len)
{
    if (!nic->started || mock_wire_loses(nic, frame, len) || !filters_pass(nic, frame))
        return;
    uint64_t flags = 0, offloads = nic->conf.rxmode.offloads;
    uint16_t tci = mock_get16(frame + 14);
    if (mock_get16(frame + 12) == RTE_ETHER_TYPE_VLAN &&
        (offloads & RTE_ETH_RX_OFFLOAD_VLAN_STRIP)) {
        flags = RTE_MBUF_F_RX_VLAN | RTE_MBUF_F_RX_VLAN_STRIPPED;
        frame = memmove(frame + 4, frame, 12);
        len -= 4;
    }
    const struct mock_headers h = mock_headers_parse(frame, len);
    bool hashed = h.tcp != 0 && (nic->conf.rxmode.mq_mode & RTE_ETH_MQ_RX_RSS_FLAG);
    uint32_t hash = hashed ? mock_toeplitz(frame, &h, nic->key) : 0;
    struct mock_queue *q = &nic->queue[hashed ? nic->reta[hash % nic->is.reta_size] : 0];
    if (h.tcp != 0 && (nic->is.dead_queues >> q->id & 1))
        return;
    struct rte_mbuf *m = frame_store(q, frame, len);
    if (m == NULL)
        return;
    if (hashed && (offloads & RTE_ETH_RX_OFFLOAD_RSS_HASH))
        flags |= RTE_MBUF_F_RX_RSS_HASH;
    m->ol_flags = flags | checksum_flags(nic, frame, &h);
    m->hash.rss = hash;
    m->vlan_tci = flags & RTE_MBUF_F_RX_VLAN ? tci : 0;
    interrupt_raise(q);
}
