#include "tcp_fuzz_peer.h"

#define RECEIVED_MAX 1024
#define ACK_GAP_US 50
#define RTT_STEPS 16
#define FEW 7 /* mbufs in the small pool */
#define SEGMENT_MAX 60000u

struct received {
    uint32_t seq, len; /* len counts SYN and FIN */
    uint32_t ts_val;
    bool syn;
};

static void engine_run(struct fuzz_peer *p)
{
    static struct rte_mempool *few;
    struct rte_mempool **pool = &p->net->port.queue.pool, *all = *pool;
    if (!few)
        few = rte_pktmbuf_pool_create("few", FEW, 0, 0, RTE_MBUF_DEFAULT_BUF_SIZE, SOCKET_ID_ANY);
    CHECK(few);
    if (p->dry)
        *pool = few;
    tcp_timers(p->engine, 64);
    tcp_deliver(p->engine);
    tcp_flush(p->engine);
    netif_flush(p->net->nif);
    *pool = all;
}

void fuzz_engine_round(struct fuzz_peer *p)
{
    engine_run(p);
    tcp_validate(p->engine);
}

/* --- sending --- */

static void send_segment(struct fuzz_peer *p, struct test_tcp *f, const struct tcp_block *blocks,
                         size_t count)
{
    static const uint8_t data[SEGMENT_MAX];
    uint8_t options[TCP_OPTIONS_MAX];
    size_t len = 0;
    if (f->flags & TEST_SYN) {
        len += tcp_options_put_mss(options, p->mss);
        len += p->sack ? tcp_options_put_sack_permitted(options + len) : 0;
        len += p->scale ? tcp_options_put_scale(options + len, 7) : 0;
    }
    if (p->ts)
        len += tcp_options_put_ts(options + len, (uint32_t)(p->net->nif->now_us / 1000), p->ts_val);
    if (count)
        len += tcp_options_put_sack(options + len, blocks, count);
    f->src = p->address;
    f->dst = p->to;
    f->src_port = p->port;
    f->dst_port = p->to_port;
    f->ack = p->next;
    f->window = UINT16_MAX;
    f->options = options;
    f->options_len = (uint8_t)len;
    f->data = data;
    test_net_input(p->net, test_frame_tcp(&p->net->port, f));
}

void fuzz_peer_open(struct fuzz_peer *p)
{
    uint8_t flags = (uint8_t)(TEST_SYN | (p->ecn ? FLAG_ECE | FLAG_CWR : 0));
    send_segment(p, &(struct test_tcp){.flags = flags, .seq = p->seq++}, NULL, 0);
    fuzz_engine_round(p);
}

void fuzz_peer_close(struct fuzz_peer *p)
{
    send_segment(p, &(struct test_tcp){.flags = TEST_FIN | TEST_ACK, .seq = p->seq++}, NULL, 0);
    fuzz_engine_round(p);
}

void fuzz_peer_send(struct fuzz_peer *p, uint32_t segments, uint32_t len, bool mixed)
{
    uint32_t first = p->seq;
    len = len < SEGMENT_MAX ? len : SEGMENT_MAX;
    if (!p->next || (int32_t)(p->edge - first) <= 0)
        return;
    if (segments > (p->edge - first) / len)
        segments = (p->edge - first) / len;
    p->seq += segments * len;
    for (uint32_t i = 0; i < segments; i++) {
        uint32_t half = segments / 2, at = i;
        if (mixed)
            at = i < half ? 2 * i + 1 : 2 * (i - half);
        struct test_tcp f = {.flags = TEST_ACK, .seq = first + at * len, .data_len = len};
        send_segment(p, &f, NULL, 0);
        if (i % 8 == 7)
            engine_run(p);
    }
    fuzz_engine_round(p);
}

/* --- receiving --- */

/* Advances next over out-of-order runs that have become contiguous. */
static void runs_join(struct fuzz_peer *p)
{
    for (uint32_t i = 0; i < p->run_count;) {
        if (seq_lt(p->next, p->runs[i].left)) {
            i++;
            continue;
        }
        p->next = seq_max(p->next, p->runs[i].right);
        memmove(&p->runs[i], &p->runs[i + 1], (--p->run_count - i) * sizeof(p->runs[0]));
        i = 0;
    }
}

/* Adds out-of-order data; the run that it extends becomes the newest. Drops the data if the table
 * is full. */
static void run_add(struct fuzz_peer *p, struct tcp_block fresh)
{
    for (uint32_t i = 0; i < p->run_count; i++) {
        if (p->runs[i].right != fresh.left)
            continue;
        fresh.left = p->runs[i].left;
        memmove(&p->runs[i], &p->runs[i + 1], (--p->run_count - i) * sizeof(p->runs[0]));
        break;
    }
    if (p->run_count < FUZZ_PEER_RUNS)
        p->runs[p->run_count++] = fresh;
}

static void answer(struct fuzz_peer *p, const struct received *h)
{
    struct tcp_block blocks[4], chunk = {h->seq, h->seq + h->len};
    size_t count = 0, most = p->ts ? 3 : 4;
    if (h->syn && !p->next)
        p->next = h->seq;
    p->ts_val = h->ts_val;
    if (seq_leq(chunk.right, p->next))
        blocks[count++] = chunk; /* D-SACK (RFC 2883) */
    else if (seq_leq(chunk.left, p->next))
        p->next = chunk.right;
    else
        run_add(p, chunk);
    runs_join(p);
    for (uint32_t i = p->run_count; i > 0 && count < most; i--)
        blocks[count++] = p->runs[i - 1];
    send_segment(p, &(struct test_tcp){.flags = TEST_ACK, .seq = p->seq}, blocks,
                 p->sack ? count : 0);
}

/* Collects the engine's segments and returns their number. Pure ACKs only update the window
 * edge. */
static uint32_t take_sent(struct fuzz_peer *p, struct received *received)
{
    static struct test_segment s;
    uint32_t count = 0;
    while (count < RECEIVED_MAX && test_port_take_segment(&p->net->port, &s)) {
        struct tcp_options o;
        if (s.dst_port != p->port || (s.flags & TEST_RST))
            continue;
        bool syn = s.flags & TEST_SYN;
        tcp_options_parse(s.options, s.options_len, syn, &o);
        uint32_t scale = p->scale && !syn ? TCP_RX_SCALE : 0;
        p->edge = s.ack + ((uint32_t)s.window << scale);
        uint32_t len = s.data_len + syn + ((s.flags & TEST_FIN) != 0);
        uint32_t most = s.tso_segsz ? s.tso_segsz : UINT32_MAX; /* emulate TSO */
        for (uint32_t at = 0, chunk; at < len && count < RECEIVED_MAX; at += chunk) {
            chunk = len - at < most ? len - at : most;
            received[count++] = (struct received){s.seq + at, chunk, o.has_ts ? o.ts_val : 0, syn};
        }
    }
    test_port_drop_sent(&p->net->port);
    return count;
}

void fuzz_peer_receive(struct fuzz_peer *p, uint32_t rtt_us, uint32_t losses)
{
    static struct received received[RECEIVED_MAX];
    for (int i = 0; i < RTT_STEPS; i++) { /* the engine paces what it sends */
        p->net->nif->now_us += rtt_us / RTT_STEPS;
        engine_run(p);
    }
    uint32_t count = take_sent(p, received);
    for (uint32_t i = 0; i < count; i++) {
        if (losses >> i % 32 & 1)
            continue;
        p->net->nif->now_us += ACK_GAP_US;
        answer(p, &received[i]);
        if (i % 4 == 3)
            engine_run(p);
    }
    fuzz_engine_round(p);
}
