/* The engine's storage, its lists, and the round of callbacks. */
#include "tcp_engine.h"
#include <stdlib.h>
#include <string.h>
#include <rte_mempool.h>
#include "tcp_orphan.h"
#include "tcp_zero_copy.h"

/* Twice the connections: compacting frees at least half of it. */
bool tcp_queue_init(struct tcp_queue *q, uint32_t conns_max)
{
    size_t size = 2 * (size_t)conns_max + 1;
    q->at = q->from = q->to = calloc(size, sizeof(q->at[0]));
    if (!q->at)
        return false;
    q->end = q->at + size;
    return true;
}

void tcp_queue_compact(struct tcp_queue *q)
{
    uint32_t count = tcp_queue_count(q);
    memmove(q->at, q->from, count * sizeof(q->at[0]));
    q->from = q->at;
    q->to = q->at + count;
}

/* A node without a port has no EAL and no packet buffers, and its engine never has a connection. */
static bool is_dormant(const struct tcp *t)
{
    return t->nif->queue->pool == NULL;
}

/* Everything that a peer can make the engine need. calloc() leaves pages non-resident until they
 * are used. Returns false if there is no memory; storage_free() releases what was allocated. */
static bool storage_init(struct tcp *t)
{
    uint32_t conns = t->config.conns_max, buckets = 64;
    while (buckets < conns)
        buckets *= 2;
    t->buckets = calloc(buckets, sizeof(t->buckets[0]));
    t->bucket_mask = buckets - 1;
    t->conns = t->config.pool != NULL ? t->config.pool : calloc(1, tcp_pool_bytes(conns));
    t->waits = calloc(conns / 2 + 1, sizeof(t->waits[0]));
    t->wait_addresses = calloc(conns / 2 + 1, sizeof(t->wait_addresses[0]));
    t->pmtus = calloc(conns, sizeof(t->pmtus[0]));
    return t->buckets && t->conns && t->waits && t->wait_addresses && t->pmtus &&
           tcp_queue_init(&t->deliver, conns) && tcp_queue_init(&t->flush, conns) &&
           (is_dormant(t) || tcp_copies_init(t));
}

static void storage_free(struct tcp *t)
{
    tcp_copies_end(t);
    tcp_zero_copy_free(t);
    free(t->deliver.at);
    free(t->flush.at);
    free(t->buckets);
    free(t->pmtus);
    free(t->waits);
    free(t->wait_addresses);
    if (t->config.pool == NULL)
        free(t->conns);
    free(t);
}

/* Payload of a large frame. Drivers drop one for good that has more mbufs than their device takes,
 * and some count its header as one of them. */
static uint32_t large_bytes(uint32_t mbufs_max, uint32_t room)
{
    uint32_t bytes = mbufs_max < 2 ? 0 : (mbufs_max - 2) * room;
    if (mbufs_max == 0 || bytes > TCP_TSO_BYTES_MAX)
        return TCP_TSO_BYTES_MAX;
    return bytes < TCP_TSO_BYTES_MIN ? 0 : bytes;
}

/* A pool of frame-sized mbufs may be so small that the port's rings take half of it. The usual
 * share would then leave nothing for replies and for refilling the RX ring. */
static uint32_t rx_pool_share(struct rte_mempool *pool)
{
    bool large = rte_pktmbuf_data_room_size(pool) > RTE_MBUF_DEFAULT_BUF_SIZE;
    return pool->size / (large ? 2 * TCP_RX_POOL_SHARE : TCP_RX_POOL_SHARE);
}

/* The pools of all lcores have the same size. The engine does not count its mbufs by pool, so it
 * compares all that it holds with the limit for the arriving segment. */
static void rx_mbuf_limits_init(struct tcp *t)
{
    uint32_t share = rx_pool_share(t->nif->queue->pool);
    uint32_t other_lcores = t->config.steering->lcore_count - 1u;
    if (other_lcores > 0)
        t->rx_forwarded_mbufs_max = share / TCP_RX_FORWARDED_SHARE / other_lcores;
    t->rx_mbufs_max = share - other_lcores * t->rx_forwarded_mbufs_max;
}

static void port_limits_init(struct tcp *t)
{
    const struct port_queue *q = t->nif->queue;
    uint32_t caps = q->info->caps;
    if (is_dormant(t))
        return;
    t->frame_room = (uint16_t)(rte_pktmbuf_data_room_size(q->pool) - RTE_PKTMBUF_HEADROOM);
    t->reply_bytes_max = t->frame_room - 60u;
    if (caps & PORT_TX_MULTI_SEG) {
        t->tso_bytes_max = large_bytes(q->info->tx_segments, t->frame_room);
        t->frame_room = UINT16_MAX;
    }
    t->flush_bytes_max = caps & PORT_SLOW ? TCP_FLUSH_SLOW_BYTES_MAX : TCP_FLUSH_ALL_BYTES_MAX;
    rx_mbuf_limits_init(t);
}

void tcp_forwarded_input(struct tcp *t, struct rte_mbuf **frames, uint16_t count)
{
    uint32_t own_max = t->rx_mbufs_max;
    t->rx_mbufs_max = t->rx_forwarded_mbufs_max;
    netif_input(t->nif, frames, count);
    t->rx_mbufs_max = own_max;
}

struct tcp *tcp_new(struct netif *nif, const struct tcp_config *config)
{
    CHECK(config->conns_max > 0);
    CHECK(config->conns_max < TCP_NUMBER_WAIT);
    CHECK(config->steering);
    struct tcp *t = calloc(1, sizeof(*t));
    if (!t)
        return NULL;
    t->nif = nif;
    t->config = *config;
    rng_seed(&t->rng, config->seed);
    tcp_clock(t);
    tcp_wheel_init(&t->wheel, t->now_ms);
    t->stream_ops = tcp_stream_ops;
    if (!storage_init(t)) {
        storage_free(t);
        return NULL;
    }
    t->conn_addresses = (struct tcp_addresses *)(t->conns + config->conns_max);
    port_limits_init(t);
    tcp_fast_paths_set(t, true);
    t->port_cursor = (uint16_t)rng_next(&t->rng);
    return t;
}

void tcp_free(struct tcp *t)
{
    tcp_clock(t);
    t->config.conns_max = 0; /* a callback may want to connect again */
    for (uint32_t number = 1; number <= t->conns_used; number++)
        if (conn_at(t, number)->state != TCP_CLOSED)
            tcp_conn_abort(t, conn_at(t, number), STREAM_END_ABORTED);
    tcp_deliver(t);
    tcp_flush(t);
    netif_flush(t->nif);
    CHECK(t->rx_bytes == 0);
    CHECK(t->rx_mbufs == 0);
    storage_free(t);
}

void tcp_cc_set(struct tcp *t, enum tcp_cc cc)
{
    t->config.cc = cc;
}

static const struct l4_ops l4_ops_tcp = {
    .tcp_frames = tcp_fast_path_input,
    .tcp_input = tcp_input_segment,
    .tcp_icmp_error = tcp_icmp_input,
};

static const struct l4_ops l4_ops_general = {
    .tcp_input = tcp_input_general,
    .tcp_icmp_error = tcp_icmp_input,
};

const struct l4_ops *tcp_l4_ops(void)
{
    return &l4_ops_tcp;
}

/* Bytes first, the end last; a user that leaves inside a callback gets no further ones. */
static void deliver_one(struct tcp_conn *c)
{
    uint8_t events = c->events;
    c->events = 0;
    struct stream *s = &c->stream;
    if ((c->flags & TCPF_ORPHAN) || !s->user_ops)
        return;
    if ((events & TCP_EV_CONNECTED) && s->user_ops->connected)
        s->user_ops->connected(s);
    if ((events & TCP_EV_DRAINED) && s->user_ops->drained && !(c->flags & TCPF_ORPHAN))
        s->user_ops->drained(s);
    if ((events & TCP_EV_READABLE) && s->user_ops->readable && !(c->flags & TCPF_ORPHAN) &&
        c->rx_bytes)
        s->user_ops->readable(s);
    if (likely_true(!(events & (TCP_EV_EOF | TCP_EV_ENDED))))
        return;
    if ((events & TCP_EV_EOF) && s->user_ops->eof && !(c->flags & TCPF_ORPHAN))
        s->user_ops->eof(s);
    if ((events & TCP_EV_ENDED) && !(c->flags & TCPF_ORPHAN)) {
        c->flags |= TCPF_ORPHAN;
        if (s->user_ops->ended)
            s->user_ops->ended(s, c->end_why);
    }
}

void tcp_deliver(struct tcp *t)
{
    tcp_clock(t);
    while (t->deliver.from != t->deliver.to) {
        struct tcp_conn *c = conn_at(t, *t->deliver.from++);
        c->flags &= ~(uint32_t)TCPF_IN_DELIVER;
        deliver_one(c);
    }
    tcp_queue_rewind(&t->deliver);
}

static inline __attribute__((always_inline)) void flush(struct tcp *t, bool fast_paths)
{
    tcp_clock(t);
    uint32_t waiting = tcp_queue_count(&t->flush); /* who comes back waits for the next one */
    uint64_t until = t->stats.bytes_out + t->flush_bytes_max;
    for (; waiting && t->stats.bytes_out < until; waiting--) {
        struct tcp_conn *c = conn_at(t, *t->flush.from++);
        c->flags &= ~(uint32_t)TCPF_IN_FLUSH;
        if ((fast_paths && tcp_fast_path_reply(t, c)) || c->state == TCP_CLOSED)
            continue;
        if (!(fast_paths ? tcp_output_conn(t, c) : tcp_output_general(t, c)))
            tcp_conn_flush_later(t, c);
    }
    tcp_queue_rewind(&t->flush);
    tcp_conn_reap(t);
    if (likely_false(t->spare_count))
        tcp_mbufs_return(t);
}

static void flush_fast(struct tcp *t)
{
    flush(t, true);
}

static void flush_general(struct tcp *t)
{
    flush(t, false);
}

void tcp_flush(struct tcp *t)
{
    t->flush_run(t);
}

void tcp_fast_paths_set(struct tcp *t, bool on)
{
    t->nif->l4 = on ? &l4_ops_tcp : &l4_ops_general;
    t->flush_run = on ? flush_fast : flush_general;
}

bool tcp_flush_pending(const struct tcp *t)
{
    return tcp_queue_count(&t->flush) != 0;
}

const struct tcp_stats *tcp_stats(const struct tcp *t)
{
    return &t->stats;
}
