/* Tests the simulated clients against the node's TCP, with packet loss. The server treats every 32
 * bytes as a GET and replies with a value. */
#include "test_cmocka.h"
#include <rte_mbuf.h>
#include "clients.h"
#include "net_wire.h"
#include "tcp.h"
#include "test_port.h"

#define REQUEST_BYTES 32
#define CONNECTIONS 10

static struct {
    struct test_net net;
    struct tcp *tcp;
    struct clients *clients;
    uint32_t value_bytes;
    uint32_t lose_requests, lose_replies; /* data segments still to drop */
    struct rte_mbuf *first_reply;         /* the latest reply to the first client */
} t;

static void server_answer(struct stream *s)
{
    char head[16], value[1500];
    int len = snprintf(head, sizeof(head), "$%u\r\n", t.value_bytes);
    memset(value, 'v', t.value_bytes);
    outbuf_append(&s->out, head, (size_t)len);
    outbuf_append(&s->out, value, t.value_bytes);
    outbuf_append(&s->out, "\r\n", 2);
}

static void server_readable(struct stream *s)
{
    struct slice chunk;
    while ((chunk = s->ops->peek(s)).len > 0) {
        assert_int_equal(chunk.len % REQUEST_BYTES, 0);
        assert_memory_equal(chunk.data, "*2\r\n$3\r\nGET\r\n", 13);
        for (size_t at = 0; at < chunk.len; at += REQUEST_BYTES)
            server_answer(s);
        s->ops->consume(s, chunk.len);
    }
    s->ops->kick(s);
}

static void server_nothing(struct stream *s)
{
}

static void server_ended(struct stream *s, enum stream_end why)
{
}

static bool server_accept(void *arg, struct stream *s)
{
    static const struct stream_user_ops ops = {server_nothing, server_readable, server_nothing,
                                               server_nothing, server_ended};
    s->user_ops = &ops;
    return true;
}

static void begin(uint32_t value_bytes)
{
    struct tcp_config config = {.conns_max = 64,
                                .backlog = 64,
                                .rx_memory_bytes = 1 << 24,
                                .steering = &t.net.steering,
                                .seed = 1};
    struct clients_options options = {.connections = CONNECTIONS,
                                      .keys = 1000,
                                      .value_bytes = value_bytes,
                                      .node_ip = 0x0a4d0001,
                                      .ip = 0x0a4d0002,
                                      .node_port = 6379,
                                      .port = CLIENTS_PORT_MIN,
                                      .mac = {2, 0x77, 0, 0, 0, 2},
                                      .seed = 1};
    memset(&t, 0, sizeof(t));
    t.value_bytes = value_bytes;
    test_net_init(&t.net, PORT_TX_MULTI_SEG, 1, tcp_l4_ops(), NULL);
    t.tcp = tcp_new(t.net.nif, &config);
    t.net.nif->l4_arg = t.tcp;
    assert_true(tcp_listen(t.tcp, options.node_port, server_accept, NULL));
    memcpy(options.node_mac, t.net.config.mac, sizeof(options.node_mac));
    t.clients = clients_new(&options);
    assert_non_null(t.clients);
}

static void end(void)
{
    clients_disconnect(t.clients);
    while (clients_ready(t.clients) > 0) {
        struct rte_mbuf *m = rte_pktmbuf_alloc(t.net.port.queue.pool);
        clients_write(t.clients, m);
        test_net_input(&t.net, m);
    }
    clients_free(t.clients);
    tcp_free(t.tcp);
    rte_pktmbuf_free(t.first_reply);
    test_net_fini(&t.net);
}

static bool lost(const struct rte_mbuf *m, uint32_t *lose)
{
    bool data = m->pkt_len > 80; /* more than headers */
    bool gone = data && *lose > 0;
    *lose -= gone;
    return gone;
}

static void reply_put_away(struct rte_mbuf *m)
{
    const struct wire_tcp *tcp = rte_pktmbuf_mtod_offset(
        m, const struct wire_tcp *, sizeof(struct wire_eth) + sizeof(struct wire_ip4));
    if (tcp->dst == wire16(CLIENTS_PORT_MIN) && m->pkt_len > 80) {
        rte_pktmbuf_free(t.first_reply);
        t.first_reply = m;
    } else {
        rte_pktmbuf_free(m);
    }
}

/* Passes frames in both directions until neither side has any. */
static void exchange(void)
{
    struct rte_mbuf *m;
    for (bool more = true; more;) {
        more = false;
        for (uint32_t ready = clients_ready(t.clients); ready > 0; ready--, more = true) {
            m = rte_pktmbuf_alloc(t.net.port.queue.pool);
            clients_write(t.clients, m);
            if (lost(m, &t.lose_requests))
                rte_pktmbuf_free(m);
            else
                test_net_input(&t.net, m);
        }
        tcp_deliver(t.tcp);
        tcp_flush(t.tcp);
        netif_flush(t.net.nif);
        for (; (m = test_port_take(&t.net.port)) != NULL; more = true) {
            if (!lost(m, &t.lose_replies))
                assert_true(clients_take(t.clients, m));
            reply_put_away(m);
        }
    }
}

static void send_gets(unsigned pipeline, uint64_t requests)
{
    struct requests_plan plan = {.kind = REQUEST_GET, .pipeline = pipeline};
    assert_true(clients_plan(t.clients, &plan, requests));
    exchange();
}

static void all_are_answered(void **state)
{
    static const unsigned pipelines[] = {1, 16, 64}; /* the last one takes two segments each way */
    begin(32);
    for (unsigned i = 0; i < count_of(pipelines); i++) {
        uint64_t before = clients_answered(t.clients);
        send_gets(pipelines[i], 100 * pipelines[i]);
        assert_true(clients_are_idle(t.clients));
        assert_int_equal(clients_answered(t.clients) - before, 100 * pipelines[i]);
    }
    end();
}

/* The replies exceed the node's congestion window, so the clients must send ACKs. */
static void long_replies_come_whole(void **state)
{
    begin(1400);
    send_gets(64, 64 * CONNECTIONS);
    assert_true(clients_are_idle(t.clients));
    assert_int_equal(clients_answered(t.clients), 64 * CONNECTIONS);
    end();
}

/* A retransmission timeout leaves the node with a window of one segment. */
static void long_replies_come_whole_after_a_timeout(void **state)
{
    begin(1400);
    send_gets(1, CONNECTIONS);
    t.lose_replies = CONNECTIONS;
    send_gets(64, 64 * CONNECTIONS);
    for (unsigned i = 0; i < 4; i++) {
        t.net.nif->now_us += 5000000;
        tcp_timers(t.tcp, 100);
        exchange();
    }
    assert_true(clients_are_idle(t.clients));
    assert_int_equal(clients_answered(t.clients), 65 * CONNECTIONS);
    end();
}

static void lost_request_stalls_only_its_client(void **state)
{
    begin(32);
    send_gets(1, CONNECTIONS);
    t.lose_requests = 1;
    send_gets(1, 5 * CONNECTIONS);
    assert_false(clients_are_idle(t.clients));
    assert_int_equal(clients_answered(t.clients), 6 * CONNECTIONS - 1);
    end();
}

static void late_answer_brings_a_client_back(void **state)
{
    begin(32);
    send_gets(1, CONNECTIONS);
    t.lose_replies = 1;
    send_gets(1, CONNECTIONS);
    assert_false(clients_are_idle(t.clients));
    t.net.nif->now_us += 5000000; /* the node retransmits */
    tcp_timers(t.tcp, 100);
    exchange();
    assert_true(clients_are_idle(t.clients));
    assert_int_equal(clients_answered(t.clients), 2 * CONNECTIONS);
    end();
}

/* A descheduled generator receives retransmissions of the last replies. */
static void retransmitted_reply_does_not_answer_the_next_request(void **state)
{
    struct requests_plan set = {.kind = REQUEST_SET, .pipeline = 1};
    begin(32);
    send_gets(1, 14 * CONNECTIONS); /* makes the first client's next reply a sampled one */
    assert_true(clients_plan(t.clients, &set, CONNECTIONS));
    for (uint32_t i = 0; i < CONNECTIONS; i++) {
        struct rte_mbuf *m = rte_pktmbuf_alloc(t.net.port.queue.pool);
        clients_write(t.clients, m);
        rte_pktmbuf_free(m);
    }
    assert_true(clients_take(t.clients, t.first_reply));
    assert_false(clients_are_idle(t.clients));
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_are_answered),
        cmocka_unit_test(long_replies_come_whole),
        cmocka_unit_test(long_replies_come_whole_after_a_timeout),
        cmocka_unit_test(lost_request_stalls_only_its_client),
        cmocka_unit_test(late_answer_brings_a_client_back),
        cmocka_unit_test(retransmitted_reply_does_not_answer_the_next_request),
    };
    test_eal_init();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
