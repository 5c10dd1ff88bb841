/* Links to peers that pack their messages: the order of packing, and which mail wakes a thread. */
#include <stdlib.h>
#include "bus_bench.h"
#include "bus_pack.h"
#include "metrics.h"

static struct bus_packer peer;

static struct test_stream *peer_connect(void)
{
    bus_packer_free(&peer);
    return bench_accept_known();
}

static void frame_write(uint8_t frame[FRAME], uint16_t type, uint64_t epoch)
{
    struct bus_header h = bench_header_of(type, epoch);
    struct bus_writer w;
    bus_write_begin(&w, frame, FRAME, &h);
    bus_write_end(&w);
}

static void peer_send(struct test_stream *t, uint16_t type, uint64_t epoch, size_t piece)
{
    uint8_t frame[FRAME], head[BUS_PACKED_HEAD_MAX];
    struct slice body = slice_from(frame + FRAME, 0);
    frame_write(frame, type, epoch);
    bench_push_pieces(t, slice_from(head, bus_pack(&peer, frame, &body, head)), piece);
}

/* Unpacks and checks the next message of *wire. Returns its length on the link. */
static size_t peer_expect(struct slice *wire, uint16_t type, uint64_t offset)
{
    static uint8_t frame[BUS_PACKED_FRAME_MAX];
    enum bus_reason why;
    assert_true(wire->len >= BUS_PACKED_MIN && bus_is_packed(wire->data));
    struct slice packed = slice_from(wire->data, bus_load32(wire->data + BUS_AT_TOTLEN));
    assert_true(bus_unpacked_length(&peer, packed, &why) > 0 && bus_unpack(&peer, packed, frame));
    assert_int_equal(bus_load16(frame + BUS_AT_TYPE), type);
    assert_int_equal(bus_load64(frame + BUS_AT_OFFSET), offset);
    *wire = slice_from(wire->data + packed.len, wire->len - packed.len);
    return packed.len;
}

static void test_both_threads_share_one_history(void **state)
{
    uint8_t ping[FRAME];
    struct bus_send send;
    struct test_stream *t = peer_connect();
    uint64_t sent = metric_sum(METRIC_bus_bytes_sent);
    frame_write(ping, BUS_PING, 1);
    for (uint64_t i = 1; i <= 3; i++) {
        if (i == 3)
            bench_send_frame(&send, ping, FRAME);
        bench.offset = i;
        peer_send(t, BUS_PING, 10 + i, i);
        bench_run();
        bench_expect_seen((unsigned)i, BUS_PING, 10 + i);
    }
    struct slice wire;
    char *bytes = test_stream_take(t, &wire.len);
    wire.data = (uint8_t *)bytes;
    assert_int_equal(metric_sum(METRIC_bus_bytes_sent) - sent, wire.len);
    assert_true(peer_expect(&wire, BUS_PONG, 1) > BUS_SHORT_SIZE);
    assert_int_equal(peer_expect(&wire, BUS_PONG, 2), BUS_SHORT_SIZE);
    peer_expect(&wire, BUS_PING, 0);
    assert_true(peer_expect(&wire, BUS_PONG, 3) > BUS_SHORT_SIZE);
    assert_int_equal(wire.len, 0);
    free(bytes);
}

/* A queued frame is packed when it enters the stream, and may enter it in parts. */
static void test_long_frames_wait_for_room(void **state)
{
    static uint8_t module[BUS_PACKED_FRAME_MAX];
    struct bus_send sends[6];
    struct outbuf all = {0};
    struct test_stream *t = peer_connect();
    peer_send(t, BUS_PONG, 1, FRAME);
    bench_run();
    frame_write(module, BUS_MODULE, 1);
    for (size_t i = 0; i < count_of(sends); i++)
        bench_send_frame(&sends[i], module, sizeof(module));
    assert_int_equal(t->stream.out.len, BUS_LINK_OUT_MAX);
    peer_send(t, BUS_PING, 1, FRAME);
    bench_run();
    for (size_t len = 1; len > 0; bench_run()) {
        char *part = test_stream_take(t, &len);
        outbuf_append(&all, part, len);
        free(part);
    }
    uint8_t *bytes = malloc(all.len);
    struct slice wire = slice_from(bytes, outbuf_take(&all, bytes, all.len));
    for (size_t i = 0; i < count_of(sends); i++) {
        peer_expect(&wire, BUS_MODULE, 0);
        if (i == 4) /* the one that was in progress */
            peer_expect(&wire, BUS_PONG, bench.offset);
    }
    assert_int_equal(wire.len, 0);
    free(bytes);
}

/* Returns true if mail has woken the thread since mailbox_sleep_begin(). */
static bool was_woken(struct mailbox *box)
{
    bool woken = !atomic_load(&box->sleeping);
    mailbox_sleep_end(box);
    return woken;
}

static void expect_wakes(struct test_stream *t, uint16_t type, uint64_t epoch, bool control,
                         bool lcore)
{
    unsigned before = bench.frame_count;
    assert_true(mailbox_sleep_begin(&bench.control) && mailbox_sleep_begin(&bench.lcore));
    peer_send(t, type, epoch, FRAME);
    bench_run();
    bench_expect_seen(before, type, epoch);
    assert_int_equal(was_woken(&bench.control), control);
    assert_int_equal(was_woken(&bench.lcore), lcore);
}

static void test_only_news_wakes(void **state)
{
    struct test_stream *t = peer_connect();
    expect_wakes(t, BUS_PING, 1, true, false);
    expect_wakes(t, BUS_PING, 1, false, false);
    expect_wakes(t, BUS_PING, 2, true, false);
    expect_wakes(t, BUS_PING, 2, false, false);
    atomic_store(&bench.shared.lease_until_us, 1); /* control must answer */
    expect_wakes(t, BUS_PING, 2, true, false);
    for (int i = 0; i < 2; i++) {
        expect_wakes(t, BUS_AUTH_ACK, 2, true, true);
        expect_wakes(t, BUS_PONG, 2, true, false);
    }
}

static void test_burst_wakes_before_the_link_stops(void **state)
{
    struct test_stream *t = peer_connect();
    expect_wakes(t, BUS_PING, 1, true, false);
    assert_true(mailbox_sleep_begin(&bench.control) && mailbox_sleep_begin(&bench.lcore));
    for (size_t lent = FRAME; lent < BUS_LINK_LENT_MAX; lent += FRAME)
        peer_send(t, BUS_PING, 1, FRAME);
    while (bus_links_run(bench.links))
        ;
    assert_true(was_woken(&bench.control));
    bench_run();
    assert_true(was_woken(&bench.lcore));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(test_both_threads_share_one_history),
        BENCH_TEST(test_long_frames_wait_for_room),
        BENCH_TEST(test_only_news_wakes),
        BENCH_TEST(test_burst_wakes_before_the_link_stops),
    };
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    bus_packer_free(&peer);
    return failed;
}
