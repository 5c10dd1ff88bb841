/* Clients' messages that bypass the control thread, in both directions. */
#include "bus_bench.h"
#include <stdlib.h>
#include <string.h>
#include "metrics.h"

/* ---- receiving ---- */

/* Messages are told apart by their length. */
static void push_message(struct test_stream *t, size_t len, const char *sender)
{
    struct slice frame = bench_publish_of(len);
    uint8_t *bytes = (uint8_t *)(uintptr_t)frame.data;
    memcpy(bytes + BUS_AT_SENDER, sender, BUS_NAME_SIZE);
    test_stream_push(t, bytes, frame.len);
    free(bytes);
    bench_run();
    bench_run(); /* with control's answer */
}

static struct test_stream *accept_trusted(void)
{
    struct test_stream *t = bench_accept_known();
    bench.accepts = true;
    push_message(t, 1, BENCH_YOU);
    assert_string_equal(bench.delivered, "1");
    bench.frame_count = 0;
    return t;
}

static void test_only_accepted_senders_bypass_control(void **state)
{
    struct test_stream *t = accept_trusted();
    bench.accepts = false;
    push_message(t, 2, BENCH_YOU);
    assert_int_equal(bench.frame_count, 0);
    assert_int_equal(bench.path.publish_received, 1);
    push_message(t, 3, BENCH_ME);
    assert_int_equal(bench.frame_count, 1);
    bench.known = false; /* as after CLUSTER FORGET */
    bench_push(t, BUS_PONG, 1);
    push_message(t, 4, BENCH_ME);
    push_message(t, 5, BENCH_YOU);
    assert_string_equal(bench.delivered, "12");
}

static void test_messages_do_not_overtake_those_at_control(void **state)
{
    struct test_stream *t = bench_accept_known();
    bench.accepts = bench.hold = true;
    push_message(t, 1, BENCH_YOU);
    push_message(t, 2, BENCH_YOU);
    bench_give_back(1);
    push_message(t, 3, BENCH_YOU);
    assert_string_equal(bench.delivered, "1");
    bench_give_back(1);
    bench_run();
    assert_string_equal(bench.delivered, "123");
    assert_int_equal(bench.held_count, 0);
}

static void test_undelivered_messages_stop_the_link(void **state)
{
    struct test_stream *t = accept_trusted();
    bench.subscribers_full = true;
    for (size_t i = 0; i < 60; i++)
        push_message(t, 2 + i % 2, BENCH_YOU);
    assert_true(t->stream.ops->peek(&t->stream).len > 0);
    assert_true(bus_links_deadline_us(bench.links) < UINT64_MAX);
    bench.subscribers_full = false;
    bench_run();
    assert_int_equal(strlen(bench.delivered), 61);
    assert_null(strstr(bench.delivered, "22"));
    assert_null(strstr(bench.delivered, "33"));
    bench.subscribers_full = true;
    push_message(t, 4, BENCH_YOU); /* the tear-down must free it */
}

/* ---- sending ---- */

static _Atomic(size_t) in_flight;

static struct test_stream *shard_link(void)
{
    static const struct config config = {.cluster_link_sendbuf_limit_bytes = 1 << 20};
    struct test_stream *t = bench_accept_known();
    bench.worker.config = &config;
    bench.link->in_shard = true;
    bench.shared.shard_version++;
    return t;
}

static void spublish(struct slice message)
{
    struct cluster_publication *p = cluster_publication_new(slice_str("c"), message, true);
    p->in_flight_bytes = &in_flight;
    p->charge = message.len;
    in_flight += p->charge;
    bus_links_publish(bench.links, p);
    bench_run();
}

static void test_frames_go_to_the_shard_only(void **state)
{
    const struct bus_limits limits = {BUS_FRAME_MAX, BUS_FRAME_MAX, false};
    struct test_stream *outside = bench_accept_known();
    struct test_stream *shard[] = {shard_link(), shard_link()};
    spublish(slice_str("hello"));
    for (size_t i = 0; i < count_of(shard); i++) {
        struct bus_message m;
        enum bus_reason why;
        size_t len;
        char *bytes = test_stream_take(shard[i], &len);
        assert_int_equal(bus_decode(slice_from(bytes, len), &limits, &m, &why), BUS_OK);
        assert_int_equal(m.header.type, BUS_PUBLISHSHARD);
        assert_int_equal(m.header.offset, bench.offset);
        assert_memory_equal(m.header.sender, BENCH_ME, BUS_NAME_SIZE);
        assert_true(slice_equal(m.publish.message, slice_str("hello")));
        free(bytes);
    }
    assert_int_equal(outside->stream.out.len, 0);
    assert_int_equal(bench.path.shard_sent, 2);
    assert_int_equal(bench.sent, 0);
    assert_int_equal(in_flight, 0);
    bench.link->in_shard = false;
    bench.shared.shard_version++;
    spublish(slice_str("hello"));
    assert_int_equal(shard[1]->stream.out.len, 0);
}

static void test_a_stalled_peer_holds_publishers_and_is_then_cut(void **state)
{
    static const uint8_t large[400000];
    struct test_stream *t = shard_link();
    uint64_t overrun = metric_sum(METRIC_bus_links_overrun);
    for (int i = 0; i < 4; i++)
        spublish(slice_from(large, sizeof(large)));
    assert_int_equal(in_flight, 3 * sizeof(large));
    assert_false(t->aborted);
    for (uint64_t us = 0; us <= BUS_PORT_PATIENCE_US; us += BUS_PAUSE_US) {
        bench.worker.now_us += BUS_PAUSE_US;
        bench_run();
    }
    assert_int_equal(in_flight, 0);
    spublish(slice_str("last"));
    assert_true(t->aborted);
    assert_int_equal(metric_sum(METRIC_bus_links_overrun), overrun + 1);
    assert_int_equal(bench.path.lost, 5);
    assert_int_equal(bench.path.shard_bytes, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(test_only_accepted_senders_bypass_control),
        BENCH_TEST(test_messages_do_not_overtake_those_at_control),
        BENCH_TEST(test_undelivered_messages_stop_the_link),
        BENCH_TEST(test_frames_go_to_the_shard_only),
        BENCH_TEST(test_a_stalled_peer_holds_publishers_and_is_then_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
