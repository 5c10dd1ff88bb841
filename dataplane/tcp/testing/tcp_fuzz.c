/* Stateful TCP fuzzer. The peer sends segments with sequence numbers near the connection's own, and
 * the application reads, writes and closes at any time. All invariants are checked in every loop
 * iteration; at the end, no mbuf or connection may have leaked. */
#include "tcp_fuzz.h"
#include <stdlib.h>
#include <string.h>
#include "tcp_fuzz_peer.h"
#include "tcp_fuzz_user.h"

#define FUZZ_PORT 6379
#define STEPS_MAX 300

static struct test_net net;
static struct tcp *engine;
static struct ip_addr served; /* destination address of new connections */

/* --- the peer --- */

/* Returns the application's connection, otherwise any open one, otherwise NULL. */
static const struct tcp_conn *current(void)
{
    if (user_stream)
        return tcp_conn_of(user_stream);
    for (uint32_t n = 1; n <= engine->conns_used; n++)
        if (conn_at(engine, n)->state != TCP_CLOSED)
            return conn_at(engine, n);
    return NULL;
}

/* Returns a number near one of the anchors, or an arbitrary one. */
static uint32_t near_number(struct fuzz_input *in, const uint32_t *anchors, uint32_t count)
{
    uint32_t how = take(in, 1);
    uint32_t anchor = anchors[how % count];
    switch (how / count % 4) {
    case 0:
        return anchor;
    case 1:
        return anchor + (uint32_t)(int8_t)take(in, 1);
    case 2:
        return anchor + (uint32_t)(int16_t)take(in, 2);
    default:
        return take(in, 4);
    }
}

static uint8_t peer_options(struct fuzz_input *in, const struct tcp_conn *c, uint8_t *p)
{
    uint32_t kind = take(in, 1);
    size_t len = 0;
    if (kind % 4 == 3) { /* arbitrary bytes */
        for (len = take(in, 1) % (TCP_OPTIONS_MAX + 1); kind & 64 && len % 4; len--)
            ;
        for (size_t i = 0; i < len; i++)
            p[i] = (uint8_t)take(in, 1);
        return (uint8_t)len;
    }
    if (kind & 4)
        len += tcp_options_put_mss(p + len, (uint16_t)take(in, 2));
    if (kind & 8)
        len += tcp_options_put_sack_permitted(p + len);
    if (kind & 16)
        len += tcp_options_put_scale(p + len, (uint8_t)(take(in, 1) % 20));
    if (kind & 32) {
        uint32_t base = c ? c->ts_recent : 1000;
        len += tcp_options_put_ts(p + len, base + (uint32_t)(int8_t)take(in, 1),
                                  c ? (uint32_t)engine->now_ms + c->ts_offset - take(in, 1) : 0);
    }
    if ((kind & 64) && c && len <= 16) {
        struct tcp_block blocks[2];
        const uint32_t anchors[] = {c->snd_una, c->snd_max};
        for (int i = 0; i < 2; i++)
            blocks[i] =
                (struct tcp_block){near_number(in, anchors, 2), near_number(in, anchors, 2)};
        len += tcp_options_put_sack(p + len, blocks, 2);
    }
    return (uint8_t)len;
}

/* Returns the destination address of the peer's segments. */
static struct ip_addr peer_dst(const struct tcp_conn *c)
{
    return c ? tcp_conn_addresses(engine, c).local : served;
}

static void peer_step(struct fuzz_input *in)
{
    static const uint8_t flags[] = {TEST_ACK,
                                    TEST_SYN,
                                    TEST_ACK | TEST_PSH,
                                    TEST_FIN | TEST_ACK,
                                    TEST_RST,
                                    TEST_SYN | TEST_ACK,
                                    TEST_RST | TEST_ACK,
                                    TEST_ACK};
    static uint8_t data[4096];
    uint8_t options[TCP_OPTIONS_MAX];
    const struct tcp_conn *c = current();
    const uint32_t here[] = {c ? c->rcv_nxt : 1000, c ? c->rcv_edge : 0, c ? c->last_ack_sent : 0};
    const uint32_t there[] = {c ? c->snd_max : 0, c ? c->snd_una : 0};
    uint32_t how = take(in, 1);
    struct test_tcp f = {.src = test_ip("10.77.0.2"),
                         .dst = peer_dst(c),
                         .src_port = c ? c->key.remote_port : (uint16_t)(40000 + how % 4),
                         .dst_port = c ? c->key.local_port : FUZZ_PORT,
                         .flags = how & 0x80 ? (uint8_t)take(in, 1) : flags[how % 8],
                         .options = options,
                         .data = data};
    if (how & 0x40) /* another flow */
        f.src_port = (uint16_t)(40000 + take(in, 1) % 16);
    f.seq = near_number(in, here, 3);
    f.ack = near_number(in, there, 2);
    f.window = (uint16_t)take(in, how & 0x20 ? 2 : 1);
    f.data_len = how & 0x10 ? take(in, 2) % sizeof(data) : how & 0x08 ? take(in, 1) : 0;
    f.ecn = f.window & 3;
    f.options_len = peer_options(in, c, options);
    struct rte_mbuf *m = test_frame_tcp(&net.port, &f);
    if ((how & 0x18) == 0x18 && m->data_len > 60)
        test_frame_split(&net.port, m, 60 + take(in, 1) % (m->data_len - 60u));
    test_net_input(&net, m);
}

/* Sends a valid ACK, sometimes an RTT later, with SACK blocks within and below the data in
 * flight. */
static void sack_step(struct fuzz_input *in)
{
    const struct tcp_conn *c = current();
    if (!c || c->state <= TCP_SYN_RECEIVED)
        return;
    struct tcp_block blocks[3];
    uint8_t options[TCP_OPTIONS_MAX];
    uint32_t how = take(in, 1), count = how % 4;
    if (how & 0x40) {
        net.nif->now_us += 20000;
        tcp_timers(engine, 64);
        if (c->state <= TCP_SYN_RECEIVED)
            return;
    }
    uint32_t flight = c->snd_max - c->snd_una;
    for (uint32_t i = 0; i < count; i++) {
        blocks[i].left = c->snd_una - 500 + take(in, 1) * 50;
        blocks[i].right = blocks[i].left + take(in, 1) * 20;
    }
    struct test_tcp f = {.src = test_ip("10.77.0.2"),
                         .dst = peer_dst(c),
                         .src_port = c->key.remote_port,
                         .dst_port = c->key.local_port,
                         .flags = (uint8_t)(TEST_ACK | (how & 0xc0)), /* ECE, CWR */
                         .seq = c->rcv_nxt,
                         .ack = c->snd_una + (how & 0x30 ? 0 : take(in, 2) % (flight + 1)),
                         .window = 65535,
                         .options = options};
    if (count)
        f.options_len = (uint8_t)tcp_options_put_sack(options, blocks, count);
    test_net_input(&net, test_frame_tcp(&net.port, &f));
}

static void icmp_step(struct fuzz_input *in)
{
    const struct tcp_conn *c = current();
    if (!c)
        return;
    const uint32_t there[] = {c->snd_una, c->snd_max};
    struct icmp_error e = {.kind = take(in, 1) % 3,
                           .remote_port = c->key.remote_port,
                           .local_port = c->key.local_port,
                           .seq = near_number(in, there, 2),
                           .mtu = take(in, 2)};
    struct tcp_addresses a = tcp_conn_addresses(engine, c);
    tcp_icmp_input(engine, &a.remote, &a.local, &e);
}

/* Changes settings and floating IPs while connections exist. One of the floating IPs is the peer's
 * address. */
static void operator_step(struct fuzz_input *in)
{
    static const char *const floats[] = {"10.77.0.9", "10.77.0.2"};
    uint32_t how = take(in, 1);
    if (how % 4 == 0) {
        tcp_cc_set(engine, how / 4 % 3);
        tcp_fast_paths_set(engine, how / 12 % 3 != 2);
        return;
    }
    if (how % 4 == 1) {
        tcp_keepalive_set(engine, how / 4);
        return;
    }
    struct ip_addr a = test_ip(floats[how / 4 % 2]);
    bool comes = how % 4 == 2;
    floating_set(net.nif, &a, comes, false);
    served = comes && how / 4 % 2 == 0 ? a : net.config.ip4;
    tcp_addresses_changed(engine);
}

static void time_step(struct fuzz_input *in)
{
    uint32_t how = take(in, 1);
    uint64_t ms = how % 4 == 3 ? take(in, 3) : take(in, 1);
    uint64_t at_us = tcp_deadline_us(engine);
    net.nif->now_us += ms * 1000;
    if ((how & 4) && at_us != UINT64_MAX && at_us > net.nif->now_us)
        net.nif->now_us = at_us;
    tcp_timers(engine, 1 + how % 64);
}

/* --- one run --- */

static void start(struct fuzz_input *in)
{
    static bool ready;
    if (!ready) {
        test_net_init(&net, PORT_TX_MULTI_SEG | PORT_TX_TSO, 1, tcp_l4_ops(), NULL);
        ready = true;
    }
    uint32_t how = take(in, 1), habits = take(in, 1);
    struct tcp_config config = {.conns_max = 6,
                                .backlog = how & 1 ? 3 : 0,
                                .keepalive_s = how & 2 ? 30 : 0,
                                .user_timeout_s = how & 4 ? 10 : 0,
                                .rx_memory_bytes = how & 8 ? 20000 : 1 << 20,
                                .cc = (how + habits) % 3,
                                .steering = &net.steering,
                                .secret = {1},
                                .seed = 1};
    net.nif->now_us = TEST_NOW_US;
    served = net.config.ip4;
    floating_set(net.nif, &served, 0, false);
    engine = tcp_new(net.nif, &config);
    net.nif->l4_arg = engine;
    struct ip_addr peer = test_ip("10.77.0.2");
    test_net_resolve(&net, &peer, test_mac_peer);
    struct ip_addr peer6 = test_ip("fd77::2");
    test_net_resolve(&net, &peer6, test_mac_peer);
    user_behaviour = habits & 15;
    CHECK(tcp_listen(engine, FUZZ_PORT, user_accept, NULL));
    if (how & 32)
        user_stream = tcp_connect(engine, &peer, 7000, 0, &user_ops, NULL);
}

static void stop(void)
{
    tcp_free(engine);
    CHECK(user_stream == NULL);
    test_port_drop_sent(&net.port);
    CHECK(test_port_buffers_used(&net.port) == 0);
}

static void loop_round(void)
{
    tcp_deliver(engine);
    tcp_validate(engine);
    tcp_flush(engine);
    netif_flush(net.nif);
    test_port_drop_sent(&net.port);
    tcp_validate(engine);
}

static struct fuzz_peer honest_peer(uint32_t how)
{
    bool ip6 = how & 32;
    return (struct fuzz_peer){.net = &net,
                              .engine = engine,
                              .address = test_ip(ip6 ? "fd77::2" : "10.77.0.2"),
                              .to = ip6 ? net.config.ip6 : served,
                              .port = 40000,
                              .to_port = FUZZ_PORT,
                              .ts = how & 1,
                              .sack = how & 2,
                              .scale = how & 4,
                              .ecn = how & 64,
                              .mss = how & 8 ? 216 : 1460,
                              .seq = 1000};
}

/* Opens a connection with a 20 ms RTT and puts data in flight. Loss detection needs this state,
 * which random steps rarely reach. */
static void open_step(uint32_t how)
{
    static struct fuzz_peer peer;
    peer = honest_peer(how);
    fuzz_peer_open(&peer);
    fuzz_peer_receive(&peer, 20000, 0);
    user_answer();
    loop_round();
}

/* Fills the backlog with half-open connections, so that the next SYN gets a cookie. */
static void backlog_fill(void)
{
    for (uint16_t i = 0; i < 4; i++) {
        struct test_tcp f = {.src = test_ip("10.77.0.2"),
                             .dst = served,
                             .src_port = (uint16_t)(41000 + i),
                             .dst_port = FUZZ_PORT,
                             .flags = TEST_SYN,
                             .seq = 1000};
        test_net_input(&net, test_frame_tcp(&net.port, &f));
    }
    loop_round();
}

static uint32_t losses(struct fuzz_input *in, struct fuzz_peer *peer)
{
    uint32_t how = take(in, 1);
    peer->dry = how & 128;
    return how % 4 == 0 ? 0xaaaaaaaa : take(in, 4) & take(in, 4);
}

/* Runs several RTTs of bidirectional traffic with a well-behaved peer. The input controls loss and
 * RTT growth. */
static void honest_rounds(struct fuzz_input *in, struct fuzz_peer *peer)
{
    static const uint32_t lengths[] = {1, 1400, 20000, 60000};
    uint32_t rounds = take(in, 1) % 24, rtt_us = (1 + take(in, 1)) * 1000;
    for (; rounds; rounds--) {
        uint32_t what = take(in, 1);
        peer->dry = false;
        fuzz_peer_receive(peer, rtt_us, what & 1 ? losses(in, peer) : 0);
        if (what & 2)
            user_answers(take(in, 1));
        if (what & 4) {
            uint32_t len = lengths[what >> 3 & 3], count = 1 + take(in, 1) % 16;
            /* Occasionally send more small segments than there are mbufs. */
            fuzz_peer_send(peer, what & 128 && len == 1 ? count * 200 : count, len, what & 32);
        }
        if (what & 64) /* a queue builds up */
            rtt_us += rtt_us / 4 + 1000;
        fuzz_engine_round(peer);
    }
}

/* Runs the well-behaved peer, optionally followed by a second one: on the same port after the first
 * has closed, or on another port while the first still has data pending. */
static void honest_phase(struct fuzz_input *in)
{
    static struct fuzz_peer peer, next;
    uint32_t how = take(in, 1), then = take(in, 1) % 4;
    peer = honest_peer(how);
    next = peer;
    next.seq = 1u << 30;
    next.port = then == 1 ? 40001 : peer.port;
    if (how & 16)
        backlog_fill();
    fuzz_peer_open(&peer);
    honest_rounds(in, &peer);
    if (then == 0)
        return;
    if (user_stream)
        user_leave(user_stream, false);
    for (int i = 0; i < 8 && then != 1; i++) {
        if (i == 4)
            fuzz_peer_close(&peer);
        fuzz_peer_receive(&peer, 20000, 0);
    }
    fuzz_peer_open(&next);
    honest_rounds(in, &next);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    start(&in);
    if (size && (data[0] & 0xc0) == 0x40) {
        open_step(2 | (data[0] & 1) | (data[0] & 2) << 5);
        /* Send valid ACKs for a while: recovery and pacing need several RTTs. */
        for (uint32_t acks = take(&in, 1) % 64; acks; acks--) {
            sack_step(&in);
            if (acks % 4 == 0)
                user_answer();
            loop_round();
        }
    } else if (size && (data[0] & 0xc0) == 0x80) {
        honest_phase(&in);
    }
    for (int step = 0; step < STEPS_MAX && in.left; step++) {
        uint32_t what = take(&in, 1);
        if (what % 8 < 5 && (what & 0x20))
            sack_step(&in);
        else if (what % 8 < 5)
            peer_step(&in);
        else if (what % 8 == 5)
            user_step(&in);
        else if (what % 8 == 6)
            time_step(&in);
        else if (what & 0x10)
            operator_step(&in);
        else
            icmp_step(&in);
        if (what & 0x40) /* otherwise the burst continues */
            loop_round();
    }
    loop_round();
    stop();
    return 0;
}
