/* Whole lcores in process, over the memory port: a client with a stack of its own on the other
 * side. What the loop, the batch and the steering must do, seen from a client's end of the wire. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <pthread.h>
#include <rte_mbuf.h>
#include "addresses.h"
#include "barrier.h"
#include "batch_private.h"
#include "claim.h"
#include "clock.h"
#include "config.h"
#include "job.h"
#include "lcore.h"
#include "node_fixture.h"
#include "qsbr.h"
#include "snapshot.h"
#include "test_eal.h"

/* Returns true if input from before the lcore's last poll may be unserved. The worker's own time is
 * later than that poll. */
static bool is_behind(struct worker *w)
{
    return lag_horizon_us(&w->lag) < container_from(w, struct lcore, worker)->net->now_us;
}

static void test_ping(void **state)
{
    struct peer *p = peer_open(*state);
    PEER_SAYS(p, "PING\r\n", "+PONG\r\n");
    peer_close(p);
}

/* A protocol error answers what came before it, says why, and ends the connection. */
static void test_protocol_error_after_good_commands(void **state)
{
    struct peer *p = peer_open(*state);
    PEER_SAYS(p, "SET k v\r\nGET k\r\n*1\r\n:5\r\nPING\r\n",
              "+OK\r\n$1\r\nv\r\n-ERR Protocol error: expected '$', got ':'\r\n");
    peer_expect_end(p);
    peer_close(p);
}

/* Commands behind one that parks are taken back and executed after it, in order. */
static void test_commands_behind_a_parked_one(void **state)
{
    struct peer *p = peer_open(*state);
    PEER_SAYS(p, "SET n 1\r\nDEBUG SLEEP 0.02\r\nINCR n\r\nDEBUG SLEEP 0.01\r\nINCR n\r\nGET n\r\n",
              "+OK\r\n+OK\r\n:2\r\n+OK\r\n:3\r\n$1\r\n3\r\n");
    peer_close(p);
}

static void test_a_client_that_ends_itself_in_a_burst(void **state)
{
    struct peer *p = peer_open(*state);
    PEER_SAYS(p, "SET x before\r\nQUIT\r\nSET x after\r\n", "+OK\r\n+OK\r\n");
    peer_expect_end(p);
    peer_close(p);
    p = peer_open(*state);
    PEER_SAYS(p, "GET x\r\n", "$6\r\nbefore\r\n");
    peer_close(p);
}

/* One byte per segment and all at once lead to the same. */
static void test_bytes_one_by_one(void **state)
{
    struct peer *p = peer_open(*state);
    static const char request[] =
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\na\r\n\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
    for (size_t i = 0; i < sizeof(request) - 1; i++) {
        peer_send(p, request + i, 1);
        peer_rounds(p, 2);
    }
    peer_expect(p, "+OK\r\n$3\r\na\r\n\r\n");
    peer_close(p);
}

/* A pipeline of many packets: every command, in order, and the neighbour gets its turns meanwhile.
 */
static void test_long_pipeline_is_fair(void **state)
{
    struct peer *busy = peer_open(*state), *neighbour = peer_open(*state);
    enum { COUNT = 20000 };
    char *request = malloc(COUNT * 20), *reply = malloc(COUNT * 20);
    size_t request_len = 0, reply_len = 0;
    for (int i = 0; i < COUNT; i++) {
        request_len += (size_t)sprintf(request + request_len, "ECHO %d\r\n", i);
        char digits[12];
        int n = sprintf(digits, "%d", i);
        reply_len += (size_t)sprintf(reply + reply_len, "$%d\r\n%s\r\n", n, digits);
    }
    peer_send(busy, request, request_len);
    PEER_SAYS(neighbour, "PING\r\n", "+PONG\r\n");
    assert_true(peer_received(busy) < reply_len);
    peer_expect(busy, reply);
    free(request);
    free(reply);
    peer_close(busy);
    peer_close(neighbour);
}

/* More commands than a round has: publishers on other lcores are to know that somebody waits. */
static void test_who_had_no_turn_is_told_of(void **state)
{
    enum { PEERS = 3, COUNT = BATCH_SESSION_COMMANDS };
    struct worker *w = node_worker(*state, 0);
    struct peer *peers[PEERS];
    char request[COUNT * 6 + 1] = "", reply[COUNT * 7 + 1] = "";
    bool told = false;
    for (int i = 0; i < COUNT; i++) {
        memcpy(request + 6 * i, "PING\r\n", 7);
        memcpy(reply + 7 * i, "+PONG\r\n", 8);
    }
    for (int i = 0; i < PEERS; i++)
        peers[i] = peer_open(*state);
    assert_false(is_behind(w));
    for (int i = 0; i < PEERS; i++)
        peer_send(peers[i], request, sizeof(request) - 1);
    for (int i = 0; i < 10; i++) {
        uint64_t before_us = clock_now_us();
        peer_rounds(peers[0], 1);
        assert_true(w->lag.served_us >= before_us); /* the lcore is busy, not stalled */
        told |= is_behind(w);
    }
    assert_true(told);
    for (int i = 0; i < PEERS; i++)
        peer_expect(peers[i], reply);
    assert_false(is_behind(w));
    for (int i = 0; i < PEERS; i++)
        peer_close(peers[i]);
}

static struct peer *peer_open_on(struct node_fixture *f, unsigned lcore)
{
    for (;;) {
        uint64_t before = node_accepted(f, lcore);
        struct peer *p = peer_open(f);
        PEER_SAYS(p, "PING\r\n", "+PONG\r\n");
        if (node_accepted(f, lcore) > before)
            return p;
        peer_close(p);
    }
}

/* The SUBSCRIBE waits in the stalled lcore's ring. */
static void test_publishers_do_not_wait_for_a_stalled_lcore(void **state)
{
    struct peer *publisher = peer_open_on(*state, 0), *subscriber = peer_open_on(*state, 1);
    PEER_SAYS(publisher, "PUBLISH x early\r\n", ":0\r\n");
    peer_rounds(publisher, 2);
    node_stall(*state, 1, true);
    peer_send(subscriber, "SUBSCRIBE x\r\n", 13);
    peer_rounds(publisher, 2);
    PEER_SAYS(publisher, "PUBLISH x 1\r\nEVAL \"return redis.call('PUBLISH', 'x', 2)\" 0\r\n",
              ":0\r\n:0\r\n");
    node_stall(*state, 1, false);
    peer_expect(subscriber, "*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n"
                            "*3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$1\r\n1\r\n"
                            "*3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$1\r\n2\r\n");
    peer_close(publisher);
    peer_close(subscriber);
}

/* Values larger than any window, both ways. */
static void test_large_values(void **state)
{
    struct peer *p = peer_open(*state);
    enum { SIZE = 3000000 };
    char *value = malloc(SIZE + 1), *reply = malloc(SIZE + 64);
    for (int i = 0; i < SIZE; i++)
        value[i] = (char)('a' + i % 23);
    value[SIZE] = 0;
    char head[64];
    int n = sprintf(head, "*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$%d\r\n", SIZE);
    peer_send(p, head, (size_t)n);
    peer_send(p, value, SIZE);
    PEER_SAYS(p, "\r\n", "+OK\r\n");
    sprintf(reply, "$%d\r\n%s\r\n", SIZE, value);
    PEER_SAYS(p, "GET large\r\n", reply);
    free(value);
    free(reply);
    peer_close(p);
}

static void test_bursts_shrink_while_a_pipeline_parks(void **state)
{
    static const char ping[] = "*1\r\n$4\r\nPING\r\n";
    char request[1200] = "*3\r\n$5\r\nBLPOP\r\n$1\r\nq\r\n$1\r\n0\r\n";
    char replies[600] = "*2\r\n$1\r\nq\r\n$1\r\nx\r\n";
    const struct batch *b = container_from(node_worker(*state, 0), struct lcore, worker)->batch;
    struct peer *waiter = peer_open(*state), *pusher = peer_open(*state);
    for (int i = 0; i < BATCH_COMMANDS; i++) {
        strcat(request, ping);
        strcat(replies, "+PONG\r\n");
    }
    peer_send(waiter, request, strlen(request));
    peer_rounds(waiter, 20);
    assert_int_equal(b->ahead, BATCH_AHEAD_MIN);
    PEER_SAYS(pusher, "LPUSH q x\r\n", ":1\r\n");
    peer_expect(waiter, replies);
    assert_int_equal(b->ahead_max, BATCH_COMMANDS);
    peer_close(waiter);
    peer_close(pusher);
}

/* CLIENT KILL of others while their commands are in the same burst. */
static void test_kill_a_neighbour_in_the_same_burst(void **state)
{
    struct peer *killer = peer_open(*state), *victim = peer_open(*state);
    PEER_SAYS(victim, "CLIENT SETNAME victim\r\n", "+OK\r\n");
    peer_send(killer, "CLIENT KILL TYPE normal SKIPME yes\r\n", 36);
    peer_send(victim, "PING\r\nPING\r\nPING\r\n", 18);
    peer_expect(killer, ":1\r\n");
    peer_expect_end(victim);
    PEER_SAYS(killer, "PING\r\n", "+PONG\r\n");
    peer_close(killer);
    peer_close(victim);
}

/* Many connections come and go; nothing of them stays. The fixture's teardown counts. */
static void test_connections_come_and_go(void **state)
{
    for (int round = 0; round < 20; round++) {
        struct peer *p[16];
        for (int i = 0; i < 16; i++)
            p[i] = peer_open(*state);
        for (int i = 0; i < 16; i++)
            PEER_SAYS(p[i], "INCR visits\r\nDEL visits\r\n", ":1\r\n:1\r\n");
        for (int i = 0; i < 16; i++) {
            if (i % 3 == 0)
                peer_abort(p[i]);
            else
                peer_close(p[i]);
        }
    }
}

/* ---- a port that may block ---- */

/* The lcore is no reader then, so what it knew of the configuration may be gone. */
static void configuration_changes(void)
{
    config_publish(config_copy(config_get()));
}

static uint16_t blocking_rx(struct port_queue *q, struct rte_mbuf **frames, uint16_t n)
{
    configuration_changes();
    return 0;
}

static uint16_t blocking_tx(struct port_queue *q, struct rte_mbuf **frames, uint16_t n)
{
    configuration_changes();
    rte_pktmbuf_free_bulk(frames, n);
    return n;
}

static void blocking_tx_flush(struct port_queue *q)
{
}

static int configurations_seen;

static void configuration_look(struct mail *mail, void *receiver)
{
    const struct worker *w = receiver;
    assert_ptr_equal(w->config, config_get());
    configurations_seen++;
}

static void test_configuration_behind_a_wait(void **state)
{
    static const struct port_info info = {.caps = PORT_RX_MAY_BLOCK | PORT_TX_MAY_BLOCK,
                                          .queue_count = 1,
                                          .rss_entries = 1,
                                          .mtu = 1500};
    struct port_queue queue = {.rx = blocking_rx,
                               .tx = blocking_tx,
                               .tx_flush = blocking_tx_flush,
                               .wake_fd = -1,
                               .info = &info,
                               .pool = test_eal(2, 8192)->lcore[0].pool,
                               .link_up = true}; /* which is announced: frames are sent */
    const struct node_port port = {.lcore_count = 1, .queue = {&queue}};
    struct mail mail = {.run = configuration_look};
    void *node;
    node_setup_behind(&node, &port);
    struct worker *w = node_worker(node, 0);
    uint64_t before = config_get()->version;
    mail_post(&w->mailbox, &mail);
    (void)lcore_round(container_from(w, struct lcore, worker));
    assert_int_equal(configurations_seen, 1);
    assert_int_equal(config_get()->version, before + 2);
    assert_ptr_equal(w->config, config_get());
    node_teardown(&node);
}

static void stands(void *arg, uint64_t log_end)
{
    ++*(int *)arg;
}

/* No barrier, and no long command, has them. */
static bool keys_are_free(struct worker *w)
{
    struct claim *all = claim_new(1);
    claim_add_all(all, true);
    bool free = ks_claim(w->ks, all, NULL, NULL);
    if (free)
        ks_claim_release(w->ks, all);
    else
        (void)ks_claim_cancel(w->ks, all);
    claim_free(all);
    return free;
}

/* A write barrier asks every lcore twice, and one has left. The last answer frees it, with its
 * claim. */
static void test_mail_to_an_lcore_that_has_left(void **state)
{
    struct worker *w = node_worker(*state, 0);
    int stood = 0;
    write_barrier(w, stands, &stood);
    (void)lcore_round(container_from(w, struct lcore, worker));
    assert_int_equal(stood, 0);
    assert_false(keys_are_free(w));
    node_read_last_mail(*state);
    assert_int_equal(stood, 1);
    assert_true(keys_are_free(w));
}

/* Other lcores may wait for its keys, or have clients that are to hear of what it changes: it ends
 * before the first lcore is freed. */
static void test_a_command_outlives_its_lcore(void **state)
{
    static const char *const endless[] = {"EVAL \"while true do end\" 1 k\r\n",
                                          "MIGRATE 10.77.0.99 1 k 0 1000000\r\n"};
    struct peer *p = peer_open(*state);
    struct worker *w = node_worker(*state, 0);
    PEER_SAYS(p, "SET k v\r\n", "+OK\r\n");
    for (size_t i = 0; i < count_of(endless); i++) {
        peer_send(p, endless[i], strlen(endless[i]));
        while (!jobs_any(w))
            peer_rounds(p, 1);
        assert_false(keys_are_free(w));
        node_read_last_mail(*state);
        assert_false(jobs_any(w));
        assert_true(keys_are_free(w));
    }
    peer_close(p);
}

static void snapshot_cut(void *arg, uint64_t log_end)
{
}

static void snapshot_ended(void *failures, bool ok)
{
    *(int *)failures += !ok;
}

/* The lcore leaves its loop before the snapshot point, and after it. */
static void test_a_snapshot_ends_with_its_lcore(void **state)
{
    struct worker *w = node_worker(*state, 0);
    for (unsigned mails = 0; mails < 8; mails++) {
        int failures = 0;
        const struct snapshot_options options = {
            .on_cut = snapshot_cut, .on_end = snapshot_ended, .arg = &failures};
        assert_non_null(snapshot_start(w, &options));
        for (unsigned i = 0; i < mails; i++)
            (void)mailbox_run(&w->mailbox, w, 1);
        node_read_last_mail(*state);
        assert_int_equal(failures, 1);
        assert_false(snapshot_runs(w->node));
        assert_true(keys_are_free(w));
    }
}

/* Frames for two owners alternate, and exceed their rings. The teardown checks for leaks. */
static void test_forwarding_in_batches(void **state)
{
    enum { CAPACITY = STEER_BATCH - 1, EACH = CAPACITY + 4 };
    struct lcore *l = container_from(node_worker(*state, 0), struct lcore, worker);
    struct rte_ring *rings[2];
    struct rte_mbuf *sent[2 * EACH], *received[EACH];
    uint64_t drops = metric_sum(METRIC_rx_steer_drops), steered = metric_sum(METRIC_rx_steered);
    for (unsigned owner = 0; owner < 2; owner++) {
        rings[owner] = l->peers[owner]->steered;
        l->peers[owner]->steered =
            rte_ring_create(owner ? "small1" : "small0", CAPACITY + 1, SOCKET_ID_ANY, 0);
        assert_non_null(l->peers[owner]->steered);
    }
    assert_int_equal(rte_pktmbuf_alloc_bulk(l->config.queue->pool, sent, 2 * EACH), 0);
    for (unsigned i = 0; i < 2 * EACH; i++) {
        assert_int_equal(rte_ring_empty(l->peers[1]->steered), i < STEER_BATCH);
        steer_foreign(l, (uint16_t)(i % 2), sent[i]);
    }
    steer_flush(l);
    assert_int_equal(metric_sum(METRIC_rx_steered) - steered, 2 * CAPACITY);
    assert_int_equal(metric_sum(METRIC_rx_steer_drops) - drops, 2 * (EACH - CAPACITY));
    for (unsigned owner = 0; owner < 2; owner++) {
        assert_int_equal(steer_receive(l->peers[owner], received, EACH), CAPACITY);
        for (unsigned i = 0; i < CAPACITY; i++)
            assert_ptr_equal(received[i], sent[2 * i + owner]);
        rte_pktmbuf_free_bulk(received, CAPACITY);
        rte_ring_free(l->peers[owner]->steered);
        l->peers[owner]->steered = rings[owner];
    }
}

/* The ring of a stalled lcore is larger than what the forwarding lcore's pool can spare. */
static void test_a_stalled_lcore_leaves_a_reserve(void **state)
{
    struct lcore *l = container_from(node_worker(*state, 0), struct lcore, worker);
    struct rte_mempool *pool = l->config.queue->pool;
    unsigned held_count = rte_mempool_avail_count(pool) - STEER_RING_SIZE * 3 / 4;
    struct rte_mbuf **held = calloc(held_count, sizeof(*held));
    struct rte_mbuf *frames[STEER_BATCH];
    assert_int_equal(rte_pktmbuf_alloc_bulk(pool, held, held_count), 0);
    for (unsigned i = 0; i < STEER_RING_SIZE; i++) {
        struct rte_mbuf *frame = rte_pktmbuf_alloc(pool);
        assert_non_null(frame);
        steer_foreign(l, 1, frame);
    }
    /* The backlog has used what the pool could spare, and an lcore that keeps up loses nothing. */
    assert_true(rte_ring_count(l->peers[1]->steered) > pool->size / STEER_GUARANTEED_SHARE);
    assert_true(rte_mempool_avail_count(pool) > pool->size / STEER_RESERVE_SHARE / 2);
    steer_foreign(l, 0, rte_pktmbuf_alloc(pool));
    steer_flush(l);
    assert_int_equal(rte_ring_count(l->steered), 1);
    for (unsigned owner = 0; owner < 2; owner++)
        while (!rte_ring_empty(l->peers[owner]->steered))
            rte_pktmbuf_free_bulk(frames, steer_receive(l->peers[owner], frames, STEER_BATCH));
    rte_pktmbuf_free_bulk(held, held_count);
    free(held);
}

/* A large segment is one frame in the ring, but occupies many mbufs. */
static void test_forwarded_chains_leave_a_reserve(void **state)
{
    enum { CHAIN_MBUFS = 40 };
    struct lcore *l = container_from(node_worker(*state, 0), struct lcore, worker);
    struct rte_mempool *pool = l->config.queue->pool;
    struct rte_mbuf *parts[CHAIN_MBUFS], *frames[STEER_BATCH];
    for (unsigned i = 0; i < pool->size / CHAIN_MBUFS; i++) {
        assert_int_equal(rte_pktmbuf_alloc_bulk(pool, parts, CHAIN_MBUFS), 0);
        for (unsigned j = 1; j < CHAIN_MBUFS; j++)
            assert_int_equal(rte_pktmbuf_chain(parts[0], parts[j]), 0);
        steer_foreign(l, 1, parts[0]);
        steer_flush(l);
    }
    assert_true(rte_mempool_avail_count(pool) > pool->size / STEER_RESERVE_SHARE / 2);
    while (!rte_ring_empty(l->peers[1]->steered))
        rte_pktmbuf_free_bulk(frames, steer_receive(l->peers[1], frames, STEER_BATCH));
}

static void *lcore_end(void *lcore)
{
    lcore_stop(lcore);
    (void)lcore_run(lcore);
    return NULL;
}

/* Whose resets may be lost: nobody answers on the wire until the lcore has left. */
static void test_a_silent_client_is_reset_more_than_once(void **state)
{
    struct peer *p = peer_open(*state);
    struct lcore *l = container_from(node_worker(*state, 0), struct lcore, worker);
    uint64_t before = tcp_stats(l->tcp)->resets_out;
    pthread_t thread;
    qsbr_offline();
    assert_int_equal(pthread_create(&thread, NULL, lcore_end, l), 0);
    pthread_join(thread, NULL);
    qsbr_online();
    assert_true(tcp_stats(l->tcp)->resets_out >= before + 2);
    peer_expect_end(p);
    peer_close(p);
}

/* The control thread removes the addresses that another host has claimed, so it must have its turn
 * before any probed address is used. */
static void test_probed_addresses_wait_for_the_control_thread(void **state)
{
    struct worker *w = node_worker(*state, 0);
    struct lcore *l = container_from(w, struct lcore, worker);
    struct ip_addr floating;
    assert_true(ip_addr_parse("10.77.0.100", &floating, NULL));
    floating_probe(l->net, &floating, 1, true);
    l->link_up = true;
    for (unsigned i = 0; i < 4 * FLOATING_PROBES; i++) {
        l->net->now_us += FLOATING_PROBE_WAIT_US;
        addresses_cron(l);
        (void)mailbox_run(&w->mailbox, w, UINT32_MAX);
    }
    assert_false(floating_holds(l->net, &floating));
    assert_int_equal(mailbox_run(w->node->control, NULL, UINT32_MAX), 1);
    (void)mailbox_run(&w->mailbox, w, UINT32_MAX);
    assert_true(floating_holds(l->net, &floating));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_ping, node_setup_one, node_teardown),
        cmocka_unit_test_setup_teardown(test_protocol_error_after_good_commands, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_commands_behind_a_parked_one, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_a_client_that_ends_itself_in_a_burst, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_bytes_one_by_one, node_setup_one, node_teardown),
        cmocka_unit_test_setup_teardown(test_long_pipeline_is_fair, node_setup_one, node_teardown),
        cmocka_unit_test_setup_teardown(test_bursts_shrink_while_a_pipeline_parks, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_who_had_no_turn_is_told_of, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_large_values, node_setup_one, node_teardown),
        cmocka_unit_test_setup_teardown(test_kill_a_neighbour_in_the_same_burst, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_connections_come_and_go, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_a_command_outlives_its_lcore, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_a_snapshot_ends_with_its_lcore, node_setup_one,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_a_silent_client_is_reset_more_than_once,
                                        node_setup_one, node_teardown),
        cmocka_unit_test_setup_teardown(test_probed_addresses_wait_for_the_control_thread,
                                        node_setup_one, node_teardown),
        cmocka_unit_test(test_configuration_behind_a_wait),
        /* Two lcores behind one queue that steers nothing: half of the flows go over the ring. */
        cmocka_unit_test_setup_teardown(test_ping, node_setup_two, node_teardown),
        cmocka_unit_test_setup_teardown(test_forwarding_in_batches, node_setup_two, node_teardown),
        cmocka_unit_test_setup_teardown(test_a_stalled_lcore_leaves_a_reserve, node_setup_two,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_forwarded_chains_leave_a_reserve, node_setup_two,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_publishers_do_not_wait_for_a_stalled_lcore,
                                        node_setup_two, node_teardown),
        cmocka_unit_test_setup_teardown(test_large_values, node_setup_two, node_teardown),
        cmocka_unit_test_setup_teardown(test_mail_to_an_lcore_that_has_left, node_setup_two,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_kill_a_neighbour_in_the_same_burst, node_setup_two,
                                        node_teardown),
        cmocka_unit_test_setup_teardown(test_connections_come_and_go, node_setup_two,
                                        node_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
