#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "channels.h"
#include "cluster_mail.h"
#include "cluster_view.h"
#include "delivery.h"
#include "subscribe.h"
#include "test_node.h"

#define LCORES 3

static struct test_node *node;
static struct test_client *a, *b, *far;

static int setup(void **state)
{
    node = test_node_new(LCORES);
    a = test_connect(node, 0);
    b = test_connect(node, 0);
    far = test_connect(node, 2);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

#define MESSAGE(channel, text) "*3\r\n$7\r\nmessage\r\n$1\r\n" channel "\r\n$2\r\n" text "\r\n"

static void confirmations_count_both_kinds(void **state)
{
    TEST_SAYS(
        a, "SUBSCRIBE a b\r\nSUBSCRIBE a\r\nPSUBSCRIBE p*\r\nUNSUBSCRIBE a zz\r\n",
        "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"
        "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n*3\r\n$10\r\npsubscribe\r\n$2\r\np*\r\n:3\r\n"
        "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:2\r\n*3\r\n$11\r\nunsubscribe\r\n$2\r\nzz\r\n:"
        "2\r\n");
    TEST_SAYS(a, "PUNSUBSCRIBE\r\nUNSUBSCRIBE\r\nPING\r\n",
              "*3\r\n$12\r\npunsubscribe\r\n$2\r\np*\r\n:1\r\n*3\r\n$11\r\nunsubscribe\r\n$"
              "1\r\nb\r\n:0\r\n"
              "+PONG\r\n");
    TEST_SAYS(a, "UNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nUNSUBSCRIBE x\r\n",
              "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n*3\r\n$12\r\npunsubscribe\r\n$-1\r\n:0\r\n"
              "*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:0\r\n");
}

static void messages_reach_all_lcores(void **state)
{
    TEST_SEND(a, "SUBSCRIBE x\r\n");
    TEST_SEND(far, "HELLO 3\r\nSUBSCRIBE x\r\nPSUBSCRIBE ?\r\n");
    test_replies(a, NULL);
    test_replies(far, NULL);
    TEST_SAYS(b, "PUBLISH x hi\r\nPUBLISH y hi\r\nPUBLISH yy hi\r\n", ":3\r\n:1\r\n:0\r\n");
    assert_string_equal(test_replies(a, NULL), MESSAGE("x", "hi"));
    assert_string_equal(test_replies(far, NULL),
                        ">3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n"
                        ">4\r\n$8\r\npmessage\r\n$1\r\n?\r\n$1\r\nx\r\n$2\r\nhi\r\n"
                        ">4\r\n$8\r\npmessage\r\n$1\r\n?\r\n$1\r\ny\r\n$2\r\nhi\r\n");
    TEST_SAYS(b, "PUBSUB CHANNELS\r\nPUBSUB NUMPAT\r\nPUBSUB NUMSUB x y\r\n",
              "*1\r\n$1\r\nx\r\n:1\r\n*4\r\n$1\r\nx\r\n:2\r\n$1\r\ny\r\n:0\r\n");
    TEST_SAYS(b, "PUBSUB CHANNELS y*\r\n", "*0\r\n");
    /* From an lcore without subscribers, inside a transaction too. */
    struct test_client *middle = test_connect(node, 1);
    TEST_SAYS(middle, "MULTI\r\nPUBLISH x ho\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
    assert_string_equal(test_replies(a, NULL), MESSAGE("x", "ho"));
}

static void sharded_channels_are_apart(void **state)
{
    TEST_SAYS(
        a, "SUBSCRIBE x\r\nSSUBSCRIBE x y\r\nSSUBSCRIBE x\r\n",
        "*3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n*3\r\n$10\r\nssubscribe\r\n$1\r\nx\r\n:1\r\n"
        "*3\r\n$10\r\nssubscribe\r\n$1\r\ny\r\n:2\r\n*3\r\n$10\r\nssubscribe\r\n$1\r\nx\r\n:2\r\n");
    TEST_SEND(far, "HELLO 3\r\nPSUBSCRIBE *\r\nSSUBSCRIBE x\r\n");
    test_replies(far, NULL);
    TEST_SAYS(b, "SPUBLISH x hi\r\nSPUBLISH z hi\r\n", ":2\r\n:0\r\n");
    assert_string_equal(test_replies(a, NULL), "*3\r\n$8\r\nsmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n");
    assert_string_equal(test_replies(far, NULL), ">3\r\n$8\r\nsmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n");
    TEST_SAYS(b, "PUBSUB SHARDNUMSUB x y z\r\nPUBSUB NUMSUB x y\r\nPUBSUB SHARDCHANNELS x\r\n",
              "*6\r\n$1\r\nx\r\n:2\r\n$1\r\ny\r\n:1\r\n$1\r\nz\r\n:0\r\n*4\r\n$1\r\nx\r\n:1\r\n$"
              "1\r\ny\r\n:0"
              "\r\n*1\r\n$1\r\nx\r\n");
    TEST_SEND(b, "INFO stats\r\n");
    assert_non_null(strstr(test_replies(b, NULL), "\r\npubsubshard_channels:2\r\n"));
    TEST_SAYS(a, "UNSUBSCRIBE\r\nSUNSUBSCRIBE x y\r\nSUNSUBSCRIBE\r\nPING\r\n",
              "*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:0\r\n*3\r\n$12\r\nsunsubscribe\r\n$"
              "1\r\nx\r\n:1\r\n"
              "*3\r\n$12\r\nsunsubscribe\r\n$1\r\ny\r\n:0\r\n*3\r\n$12\r\nsunsubscribe\r\n$-1\r\n:"
              "0\r\n+PONG\r\n");
}

/* Its own messages stand behind the reply: not inside that of EXEC. */
static void a_resp3_publisher_hears_itself(void **state)
{
#define HEARS(text) ">3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$2\r\n" text "\r\n"
    TEST_SEND(a, "HELLO 3\r\nSUBSCRIBE x\r\n");
    test_replies(a, NULL);
    TEST_SAYS(a, "PUBLISH x hi\r\nPING\r\n", ":1\r\n+PONG\r\n" HEARS("hi"));
    TEST_SAYS(a, "MULTI\r\nPUBLISH x m1\r\nPING\r\nPUBLISH x m2\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:1\r\n+PONG\r\n:1\r\n" HEARS("m1")
                  HEARS("m2"));
    /* The same in pieces, and in order with what it publishes when it listens no more. */
    TEST_SAYS(a, "MULTI\r\nPUBLISH x m3\r\nKEYS none\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n*0\r\n" HEARS("m3"));
    TEST_SEND(b, "HELLO 3\r\nSUBSCRIBE x\r\n");
    test_replies(b, NULL);
    TEST_SEND(a, "PUBLISH x m4\r\nUNSUBSCRIBE\r\nPUBLISH x m5\r\nSUBSCRIBE x\r\n");
    test_replies(a, NULL);
    assert_string_equal(test_replies(b, NULL), HEARS("m4") HEARS("m5"));
    TEST_SAYS(
        a, "UNSUBSCRIBE\r\nUNSUBSCRIBE\r\n",
        ">3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:0\r\n>3\r\n$11\r\nunsubscribe\r\n_\r\n:0\r\n");
}

static void resp2_subscribers_may_do_little(void **state)
{
    TEST_SEND(a, "SUBSCRIBE a\r\n");
    test_replies(a, NULL);
    TEST_SAYS(a, "PING\r\nPING x\r\n",
              "*2\r\n$4\r\npong\r\n$0\r\n\r\n*2\r\n$4\r\npong\r\n$1\r\nx\r\n");
#define REFUSED(name)                                                                              \
    "-ERR Can't execute '" name "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET " \
    "are allowed in this context\r\n"
    TEST_SAYS(a, "GET x\r\nCLIENT ID\r\nMULTI\r\n",
              REFUSED("get") REFUSED("client|id") REFUSED("multi"));
    TEST_SAYS(a, "RESET\r\nPING\r\n", "+RESET\r\n+PONG\r\n");
    TEST_SAYS(b, "PUBSUB CHANNELS\r\n", "*0\r\n");
    TEST_SAYS(a, "SUBSCRIBE a\r\nQUIT\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n+OK\r\n");
    assert_true(a->stream->closed);
}

static void muted_clients_get_messages(void **state)
{
    TEST_SEND(a, "HELLO 3\r\nCLIENT REPLY OFF\r\n");
    test_replies(a, NULL);
    TEST_SAYS(a, "SUBSCRIBE x\r\nPING\r\n", ">3\r\n$9\r\nsubscribe\r\n$1\r\nx\r\n:1\r\n");
    TEST_SAYS(b, "PUBLISH x hi\r\n", ":1\r\n");
    assert_string_equal(test_replies(a, NULL), ">3\r\n$7\r\nmessage\r\n$1\r\nx\r\n$2\r\nhi\r\n");
}

static void slow_subscribers_are_cut(void **state)
{
    test_node_config(node, "client-output-buffer-limit", "pubsub 100kb 0 0");
    TEST_SEND(far, "SUBSCRIBE x\r\n");
    char text[1100] = "PUBLISH x ";
    memset(text + 10, 'm', 1000);
    memcpy(text + 1010, "\r\n", 2);
    for (int i = 0; i < 200; i++)
        test_send(b, text, 1012);
    assert_true(far->stream->aborted);
    test_replies(b, NULL);
    TEST_SAYS(b, "PUBLISH x y\r\n", ":0\r\n");
}

static void what_is_on_its_way_is_bounded(void **state)
{
    TEST_SEND(far, "SUBSCRIBE x\r\n");
    test_replies(far, NULL);
    size_t len = 4 * 1024 * 1024;
    char *text = malloc(len + 64);
    int head = sprintf(text, "*3\r\n$7\r\nPUBLISH\r\n$1\r\nx\r\n$%zu\r\n", len);
    memset(text + head, 'm', len);
    memcpy(text + head + len, "\r\n", 2);
    struct worker *target = test_worker(node, 2);
    /* Pushed without running the loops in between: the publisher's lcore alone goes on. */
    for (int i = 0; i < 7; i++)
        test_stream_push(b->stream, text, (size_t)head + len + 2);
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n");
    assert_int_equal(target->publish_in_flight_bytes, 0);
    size_t got;
    test_replies(far, &got);
    assert_true(got > 7 * len);
    free(text);
}

/* SPUBLISH has a key, so a long message makes it time-sliced. These fill the receiving lcore. */
static void a_long_sharded_message_is_answered(void **state)
{
    TEST_SEND(far, "SSUBSCRIBE x\r\n");
    size_t len = 4 * 1024 * 1024;
    char *text = malloc(len + 64);
    int head = sprintf(text, "*3\r\n$8\r\nSPUBLISH\r\n$1\r\nx\r\n$%zu\r\n", len);
    memset(text + head, 'm', len);
    memcpy(text + head + len, "\r\n", 2);
    for (int i = 0; i < 7; i++)
        test_stream_push(b->stream, text, (size_t)head + len + 2);
    while (test_lcore_run(node, 0) && !test_worker(node, 0)->backlog.full)
        continue;
    assert_true(test_worker(node, 0)->backlog.full);
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n:1\r\n");
    free(text);
}

static void subscribers_that_end_are_forgotten(void **state)
{
    for (int i = 0; i < 100; i++) {
        struct test_client *c = test_connect(node, (unsigned)i % LCORES);
        TEST_SEND(c, "SUBSCRIBE x y z\r\nPSUBSCRIBE x* y*\r\n");
        if (i % 2)
            test_stream_reset(c->stream);
    }
    test_node_run(node);
    TEST_SAYS(b, "PUBLISH xx hi\r\nPUBSUB NUMSUB x\r\nPUBSUB NUMPAT\r\n",
              ":50\r\n*2\r\n$1\r\nx\r\n:50\r\n:2\r\n");
}

/* ---- very many subscribers ---- */

#define CROWD 2000
#define MESSAGE_BYTES (sizeof(MESSAGE("x", "hi")) - 1)

static struct test_client *crowd[CROWD];

static void crowd_subscribes(unsigned lcore)
{
    for (int i = 0; i < CROWD; i++) {
        crowd[i] = test_connect(node, lcore);
        TEST_SEND(crowd[i], "SUBSCRIBE x\r\n");
        test_replies(crowd[i], NULL);
    }
}

static size_t crowd_has(void)
{
    size_t bytes = 0;
    for (int i = 0; i < CROWD; i++)
        bytes += crowd[i]->stream->stream.out.len;
    return bytes / MESSAGE_BYTES;
}

static void round_of_all(void)
{
    for (unsigned i = 0; i < LCORES; i++)
        test_lcore_run(node, i);
}

#define PUSH(client, text) test_stream_push((client)->stream, text, sizeof(text) - 1)

static void crowds_are_served_in_pieces(void **state)
{
    for (unsigned lcore = 0; lcore < LCORES; lcore += 2) {
        crowd_subscribes(lcore);
        PUSH(b, "PUBLISH x hi\r\nPUBLISH x ho\r\n");
        size_t had = 0;
        unsigned rounds = 0;
        for (; had < 2 * CROWD; rounds++) {
            round_of_all();
            size_t has = crowd_has();
            assert_true(has - had <= DELIVERY_PIECE);
            assert_true(rounds < 100);
            had = has;
        }
        assert_true(rounds >= 2 * CROWD / DELIVERY_PIECE);
        test_node_run(node);
        assert_string_equal(test_replies(b, NULL), ":2000\r\n:2000\r\n");
        for (int i = 0; i < CROWD; i++)
            assert_string_equal(test_replies(crowd[i], NULL),
                                MESSAGE("x", "hi") MESSAGE("x", "ho"));
        test_node_disconnect(node);
        b = test_connect(node, 0);
    }
}

/* Its own lcore's crowd has the message before the publisher goes on; whoever comes meanwhile does
 * not get it, whoever leaves is not looked for. */
static void crowds_may_change_meanwhile(void **state)
{
    struct test_client *late = test_connect(node, 0), *never = test_connect(node, 0);
    crowd_subscribes(0);
    TEST_SEND(a, "PSUBSCRIBE x*\r\n");
    TEST_SEND(far, "PSUBSCRIBE ?\r\n");
    test_replies(a, NULL);
    test_replies(far, NULL);
    PUSH(b, "PUBLISH x hi\r\nPING\r\n");
    round_of_all();
    assert_in_range(crowd_has(), 1, DELIVERY_PIECE);
    assert_string_equal(test_replies(b, NULL), "");
    PUSH(late, "SUBSCRIBE x\r\nPSUBSCRIBE x?\r\nPSUBSCRIBE *\r\n");
    for (int i = 0; i < CROWD; i += 2)
        PUSH(crowd[i], "UNSUBSCRIBE\r\n");
    test_stream_reset(crowd[1]->stream);
    round_of_all();
    PUSH(never, "PUBLISH x ho\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":2002\r\n+PONG\r\n");
    assert_string_equal(test_replies(never, NULL), ":1003\r\n");
    const char *got = test_replies(late, NULL);
    assert_null(strstr(got, "\r\nhi\r\n"));
    assert_non_null(strstr(got, "message\r\n$1\r\nx\r\n$2\r\nho\r\n"));
    assert_non_null(strstr(got, "pmessage\r\n$1\r\n*\r\n$1\r\nx\r\n$2\r\nho\r\n"));
    got = test_replies(a, NULL);
    assert_true(strstr(got, "hi\r\n") < strstr(got, "ho\r\n"));
    assert_string_equal(test_replies(crowd[3], NULL), MESSAGE("x", "hi") MESSAGE("x", "ho"));
    assert_null(strstr(test_replies(crowd[0], NULL), "ho\r\n"));
}

/* All leave while they are served: the channel itself goes. */
static void crowds_may_leave_meanwhile(void **state)
{
    crowd_subscribes(0);
    PUSH(b, "PUBLISH x hi\r\n");
    round_of_all();
    for (int i = 0; i < CROWD; i++)
        test_stream_reset(crowd[i]->stream);
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":2000\r\n");
    TEST_SAYS(b, "PUBLISH x hi\r\n", ":0\r\n");
}

static void publishers_may_leave_meanwhile(void **state)
{
    crowd_subscribes(0);
    PUSH(b, "PUBLISH x hi\r\n");
    round_of_all();
    test_stream_reset(b->stream);
    test_node_run(node);
    assert_int_equal(crowd_has(), CROWD);
}

/* A transaction cannot wait for the delivery. */
static void transactions_reply_before_the_delivery(void **state)
{
    crowd_subscribes(0);
    PUSH(b, "MULTI\r\nPUBLISH x hi\r\nEXEC\r\n");
    round_of_all();
    assert_string_equal(test_replies(b, NULL), "+OK\r\n+QUEUED\r\n*1\r\n:2000\r\n");
    test_node_run(node);
    assert_int_equal(crowd_has(), CROWD);
}

/* Publishes in a transaction, which cannot wait, while only the client's lcore runs. Returns false
 * if the transaction is held back. */
static bool publishes_megabyte(struct test_client *c)
{
    static char text[(1 << 20) + 128];
    int len = snprintf(
        text, sizeof(text),
        "MULTI\r\n*3\r\n$7\r\nPUBLISH\r\n$1\r\nx\r\n$1048576\r\n%01048576d\r\nEXEC\r\n", 1);
    test_stream_push(c->stream, text, (size_t)len);
    for (int i = 0; i < 50; i++)
        test_lcore_run(node, c->lcore);
    return strstr(test_replies(c, NULL), "*1\r\n:") != NULL;
}

static void says_on_its_lcore(struct test_client *c, const char *request, const char *reply)
{
    test_stream_push(c->stream, request, strlen(request));
    test_lcore_run(node, c->lcore);
    assert_string_equal(test_replies(c, NULL), reply);
}

static void a_stalled_lcore_holds_only_its_publishers_back(void **state)
{
    struct test_client *others[6];
    for (size_t i = 0; i < count_of(others); i++)
        others[i] = test_connect(node, 0);
    test_node_config(node, "client-output-buffer-limit", "pubsub 0 0 0");
    TEST_SEND(far, "SUBSCRIBE x\r\n");
    for (int i = 0; i < PUBLISH_IN_FLIGHT_MAX >> 20; i++)
        assert_true(publishes_megabyte(b));
    says_on_its_lcore(b, "PING\r\nPUBLISH x hi\r\n", "+PONG\r\n");
    says_on_its_lcore(a, "PUBLISH y hi\r\nEVAL \"return 1\" 0\r\n", ":0\r\n:1\r\n");
    /* New clients cannot add to the backlog without end. */
    for (size_t i = 0; i < count_of(others); i++)
        assert_int_equal(publishes_megabyte(others[i]), i < BACKLOG_EXCESS_MAX >> 20);
    says_on_its_lcore(a, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":1\r\n");
}

static bool comes_from_cluster(const char *channel, uint64_t waited_us)
{
    const struct publication pub = {.channel = slice_str(channel), .message = slice_str("hi")};
    struct worker *w = test_worker(node, 1);
    return publish_from_cluster(w, &pub, w->now_us - waited_us);
}

/* A message of another node waits, but not for ever. */
static void a_backlog_holds_other_nodes_back(void **state)
{
    TEST_SEND(a, "SUBSCRIBE x\r\n");
    TEST_SEND(far, "SUBSCRIBE x\r\n");
    test_replies(a, NULL);
    test_replies(far, NULL);
    test_worker(node, 1)->lag.horizon_us = test_worker(node, 1)->now_us;
    size_t charge = backlog_charge(test_worker(node, 1), 2, PUBLISH_IN_FLIGHT_MAX + 1);
    assert_false(comes_from_cluster("x", 0));
    assert_false(comes_from_cluster("x", PUBLISH_ROOM_US));
    assert_true(comes_from_cluster("y", 0));
    test_node_run(node);
    assert_string_equal(test_replies(a, NULL), "");
    assert_true(comes_from_cluster("x", PUBLISH_ROOM_US + 1));
    test_node_run(node);
    assert_string_equal(test_replies(a, NULL), MESSAGE("x", "hi"));
    assert_string_equal(test_replies(far, NULL), "");
    backlog_discharge(test_worker(node, 2), charge);
    assert_true(comes_from_cluster("x", 0));
    test_node_run(node);
    assert_string_equal(test_replies(far, NULL), MESSAGE("x", "hi"));
}

/* The order of a client's messages and its backpressure both depend on the publisher's ID. */
static void spublish_is_admitted_like_publish(void **state)
{
    struct worker *w = test_worker(node, 0);
    TEST_SAYS(a, "PUBLISH y hi\r\n", ":0\r\n");
    uint64_t id = w->publisher;
    TEST_SAYS(b, "PUBLISH y hi\r\n", ":0\r\n");
    assert_int_not_equal(w->publisher, id);
    TEST_SAYS(a, "SPUBLISH y hi\r\n", ":0\r\n");
    assert_int_equal(w->publisher, id);

    size_t charge = backlog_charge(w, 2, PUBLISH_IN_FLIGHT_MAX + 1);
    says_on_its_lcore(a, "SPUBLISH y hi\r\n", "");
    backlog_discharge(test_worker(node, 2), charge);
    test_node_advance(node, 10);
    test_node_run(node);
    assert_string_equal(test_replies(a, NULL), ":0\r\n");

    TEST_SAYS(far, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    TEST_SAYS(a, "SPUBLISH y hi\r\n", "");
    TEST_SAYS(b, "MULTI\r\nSPUBLISH y hi\r\n", "+OK\r\n");
    TEST_SAYS(far, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    test_node_advance(node, 10);
    test_node_run(node);
    assert_string_equal(test_replies(a, NULL), ":0\r\n");
    assert_string_equal(test_replies(b, NULL), "+QUEUED\r\n");
    TEST_SAYS(far, "CLIENT PAUSE 100000 WRITE\r\n", "+OK\r\n");
    TEST_SAYS(b, "EXEC\r\n", "");
    TEST_SAYS(far, "CLIENT UNPAUSE\r\n", "+OK\r\n");
    test_node_advance(node, 10);
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), "*1\r\n:0\r\n");
}

static void other_nodes_wait_for_earlier_input(void **state)
{
    struct worker *w = test_worker(node, 1);
    struct test_client *middle = test_connect(node, 1);
    w->lag.horizon_us = w->now_us - 1;
    assert_false(comes_from_cluster("x", 0));
    TEST_SEND(middle, "SUBSCRIBE x\r\n");
    test_replies(middle, NULL);
    w->lag.horizon_us = w->now_us;
    assert_true(comes_from_cluster("x", 0));
    w->lag.horizon_us = 0;
    assert_true(comes_from_cluster("x", PUBLISH_ROOM_US + 1));
    test_node_run(node);
    assert_string_equal(test_replies(middle, NULL), MESSAGE("x", "hi") MESSAGE("x", "hi"));
}

static char routes[8]; /* c: by the control thread; the lcore's ID: directly */

static void route_note(struct mail *mail, void *receiver)
{
    const struct worker *w = receiver;
    routes[strlen(routes)] = w ? (char)('0' + w->id) : 'c';
    cluster_publication_free(container_from(mail, struct cluster_publication, mail));
}

static void shard_messages_bypass_control_but_keep_their_order(void **state)
{
    const struct publication plain = {.channel = slice_str("x"), .message = slice_str("")};
    struct publication sharded = plain;
    struct cluster_shared cluster = {.shard_route = CLUSTER_SHARD_DIRECT | 1 << 2};
    struct node *shared = test_node_shared(node);
    struct mailbox control, *old_control = shared->control;
    struct worker *w = test_worker(node, 0), *link = test_worker(node, 2);
    assert_true(mailbox_init(&control));
    sharded.sharded = true;
    shared->control = &control;
    shared->cluster = &cluster;
    shared->cluster_publish = shared->shard_publish = route_note;
    w->publisher = 1;
    publish_to_cluster(w, &plain);
    publish_to_cluster(w, &sharded);
    w->publisher = 2;
    publish_to_cluster(w, &sharded);
    mailbox_run(&link->mailbox, link, 8);
    mailbox_run(&control, NULL, 8);
    w->publisher = 1;
    publish_to_cluster(w, &sharded);
    cluster.shard_route = 1 << 2; /* a link is missing */
    publish_to_cluster(w, &sharded);
    mailbox_run(&link->mailbox, link, 8);
    mailbox_run(&control, NULL, 8);
    shared->control = old_control;
    shared->cluster = NULL;
    mailbox_fini(&control);
    assert_string_equal(routes, "2cc2c");
}

/* Many patterns count as work, too. */
static void patterns_are_looked_at_in_pieces(void **state)
{
    for (int i = 0; i < CROWD; i++) {
        char text[64];
        test_send(a, text, (size_t)sprintf(text, "PSUBSCRIBE %d*\r\n", i));
    }
    TEST_SEND(far, "SUBSCRIBE x\r\n");
    test_replies(a, NULL);
    test_replies(far, NULL);
    TEST_SAYS(b, "PUBLISH x hi\r\n", ":1\r\n");
    PUSH(b, "PUBLISH 1999 hi\r\n");
    round_of_all();
    assert_string_equal(test_replies(b, NULL), "");
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":4\r\n");
}

/* ---- very many subscriptions ---- */

#define MANY 5000

static char *many_channels(const char *command)
{
    char *text = malloc(MANY * 8 + 32), *at = text + sprintf(text, "%s", command);
    for (int i = 0; i < MANY; i++)
        at += sprintf(at, " c%d", i);
    strcpy(at, "\r\n");
    return text;
}

static uint64_t channels_now(void)
{
    return channels_count(test_node_shared(node)->channels, CHANNEL_NAME);
}

/* Rounds until so many channels are left, none of which changes more than that many of them. */
static void counts_down_or_up(uint64_t until, uint64_t most)
{
    for (uint64_t before = channels_now(), now; before != until; before = now) {
        round_of_all();
        now = channels_now();
        assert_in_range(now > before ? now - before : before - now, 1, most);
    }
}

static void many_subscriptions_come_and_go_in_pieces(void **state)
{
    char *text = many_channels("SUBSCRIBE");
    test_node_job_budget(node, 0);
    for (int i = 0; i < 3; i++) {
        test_stream_push(a->stream, text, strlen(text));
        round_of_all();
        counts_down_or_up(MANY, 100);
        /* Each is confirmed before its first message, though the command goes on. */
        test_node_run(node);
        const char *got = test_replies(a, NULL);
        assert_non_null(strstr(got, "$5\r\nc4999\r\n:5000\r\n"));
        if (i == 0)
            PUSH(a, "UNSUBSCRIBE\r\n");
        else if (i == 1)
            PUSH(a, "RESET\r\n");
        else
            test_stream_reset(a->stream);
        round_of_all();
        counts_down_or_up(0, 128);
        test_node_run(node);
    }
    free(text);
}

static void messages_follow_their_confirmation(void **state)
{
    char *text = many_channels("SUBSCRIBE");
    test_node_job_budget(node, 0);
    test_stream_push(a->stream, text, strlen(text));
    while (channels_now() < 100)
        round_of_all();
    assert_in_range(channels_now(), 100, MANY - 1);
    TEST_SEND(b, "PUBLISH c0 hi\r\n");
    const char *got = test_replies(a, NULL);
    const char *confirmed = strstr(got, "$9\r\nsubscribe\r\n$2\r\nc0\r\n:1\r\n");
    const char *message = strstr(got, "$7\r\nmessage\r\n$2\r\nc0\r\n$2\r\nhi\r\n");
    assert_true(confirmed && message && confirmed < message);
    free(text);
}

/* ---- patterns that take long ---- */

#define SLOW_LEN 4000

/* before, so many times 'a', after. */
static void push_as(struct test_client *c, const char *before, size_t count, const char *after)
{
    char as[SLOW_LEN], text[SLOW_LEN + 128];
    memset(as, 'a', sizeof(as));
    int len = snprintf(text, sizeof(text), "%s%.*s%s\r\n", before, (int)count, as, after);
    test_stream_push(c->stream, text, (size_t)len);
}

/* The pattern's end is tried at half of the places of a channel that is twice as long: 4 million
 * comparisons. */
static void slow_pattern_subscribed(struct test_client *c)
{
    push_as(c, "PSUBSCRIBE *", SLOW_LEN / 2, "b");
    test_node_run(node);
    test_replies(c, NULL);
}

/* Rounds of all lcores in which another client is served, until b has its reply. */
static unsigned rounds_until_reply(struct test_client *other, const char **reply)
{
    unsigned rounds = 0;
    do {
        PUSH(other, "PING\r\n");
        round_of_all();
        assert_string_equal(test_replies(other, NULL), "+PONG\r\n");
        assert_in_range(++rounds, 1, 10000);
        size_t len;
        *reply = test_replies(b, &len);
        if (len > 0)
            return rounds;
    } while (true);
}

static void slow_patterns_are_compared_in_pieces(void **state)
{
    struct test_client *other = test_connect(node, 0);
    const char *reply;
    test_node_job_budget(node, 0);
    slow_pattern_subscribed(far);
    push_as(b, "PUBLISH ", SLOW_LEN, " hi");
    assert_in_range(rounds_until_reply(other, &reply), 50, 10000);
    assert_string_equal(reply, ":0\r\n");
    push_as(b, "PUBLISH ", SLOW_LEN, "b hi");
    assert_in_range(rounds_until_reply(other, &reply), 50, 10000);
    assert_string_equal(reply, ":1\r\n");
    test_node_run(node);
    assert_non_null(strstr(test_replies(far, NULL), "\r\nhi\r\n"));
    /* The same, and once those who match are known they leave, while their lcores compare. */
    slow_pattern_subscribed(a);
    push_as(b, "PUBLISH ", SLOW_LEN, "b hi");
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":2\r\n");
    push_as(b, "PUBLISH ", SLOW_LEN, "b ho");
    for (unsigned i = 0; i < 300; i++)
        round_of_all();
    test_stream_reset(a->stream);
    test_stream_reset(far->stream);
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), ":2\r\n");
}

static void slow_patterns_do_not_stop_transactions(void **state)
{
    struct test_client *other = test_connect(node, 0);
    const char *reply;
    test_node_job_budget(node, 0);
    slow_pattern_subscribed(far);
    PUSH(b, "MULTI\r\n");
    push_as(b, "PUBLISH ", SLOW_LEN, "b hi");
    test_node_run(node);
    assert_string_equal(test_replies(b, NULL), "+OK\r\n+QUEUED\r\n");
    PUSH(b, "EXEC\r\n");
    assert_in_range(rounds_until_reply(other, &reply), 50, 10000);
    assert_string_equal(reply, "*1\r\n:1\r\n");
}

static void channels_are_listed_in_pieces(void **state)
{
    struct test_client *other = test_connect(node, 0);
    const char *reply;
    test_node_job_budget(node, 0);
    push_as(a, "SUBSCRIBE ", SLOW_LEN, " x");
    round_of_all();
    push_as(b, "PUBSUB CHANNELS *", SLOW_LEN / 2, "b");
    assert_in_range(rounds_until_reply(other, &reply), 50, 10000);
    assert_string_equal(reply, "*0\r\n");
    PUSH(b, "PUBSUB CHANNELS ?\r\n");
    rounds_until_reply(other, &reply);
    assert_string_equal(reply, "*1\r\n$1\r\nx\r\n");
    TEST_SAYS(b, "MULTI\r\nPUBSUB CHANNELS ?\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n*1\r\n*1\r\n$1\r\nx\r\n");
}

/* Whoever sends a message and goes has sent it. */
static void publishers_may_leave_while_patterns_are_compared(void **state)
{
    test_node_job_budget(node, 0);
    slow_pattern_subscribed(far);
    push_as(b, "PUBLISH ", SLOW_LEN, "b hi");
    round_of_all();
    test_stream_reset(b->stream);
    test_node_run(node);
    assert_non_null(strstr(test_replies(far, NULL), "\r\nhi\r\n"));
}

int main(void)
{
#define WITH_NODE(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        WITH_NODE(confirmations_count_both_kinds),
        WITH_NODE(messages_reach_all_lcores),
        WITH_NODE(sharded_channels_are_apart),
        WITH_NODE(a_resp3_publisher_hears_itself),
        WITH_NODE(resp2_subscribers_may_do_little),
        WITH_NODE(muted_clients_get_messages),
        WITH_NODE(slow_subscribers_are_cut),
        WITH_NODE(what_is_on_its_way_is_bounded),
        WITH_NODE(a_long_sharded_message_is_answered),
        WITH_NODE(subscribers_that_end_are_forgotten),
        WITH_NODE(crowds_are_served_in_pieces),
        WITH_NODE(crowds_may_change_meanwhile),
        WITH_NODE(crowds_may_leave_meanwhile),
        WITH_NODE(publishers_may_leave_meanwhile),
        WITH_NODE(transactions_reply_before_the_delivery),
        WITH_NODE(a_stalled_lcore_holds_only_its_publishers_back),
        WITH_NODE(shard_messages_bypass_control_but_keep_their_order),
        WITH_NODE(a_backlog_holds_other_nodes_back),
        WITH_NODE(spublish_is_admitted_like_publish),
        WITH_NODE(other_nodes_wait_for_earlier_input),
        WITH_NODE(patterns_are_looked_at_in_pieces),
        WITH_NODE(many_subscriptions_come_and_go_in_pieces),
        WITH_NODE(messages_follow_their_confirmation),
        WITH_NODE(slow_patterns_are_compared_in_pieces),
        WITH_NODE(slow_patterns_do_not_stop_transactions),
        WITH_NODE(channels_are_listed_in_pieces),
        WITH_NODE(publishers_may_leave_while_patterns_are_compared),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
