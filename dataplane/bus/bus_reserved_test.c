/* The reserved parts of the header: what each kind of peer is sent, and whose values count. */
#include <stdlib.h>
#include "bus_bench.h"
#include "bus_reserved.h"
#include "metrics.h"

/* These numbers are the wire's own. */
constexpr size_t RESERVED_AT = 2216;
constexpr size_t RESERVED_BYTES = 30;
constexpr size_t MFLAGS_AT = 2253;
constexpr uint8_t MFLAGS_OURS = 0xf0;
constexpr uint16_t VALKEY_9_2_FLAGS = 0x5c00;

static const struct peer {
    uint16_t flags;
    uint8_t mflags;
    bool is_ours;
} peers[] = {
    {BUS_NODE_EXT_SUPPORTED, MFLAGS_OURS, true},
    {0, 0, false},                   /* Redis */
    {0, 0x78, false},                /* a Redis with four more flags */
    {VALKEY_9_2_FLAGS, 0x08, false}, /* Valkey with the flag for RDMA endpoints */
    {VALKEY_9_2_FLAGS, 0xf8, false}, /* a Valkey that has assigned every flag */
};

static void reserved_fill(uint8_t *header, uint8_t mflags)
{
    memset(header + RESERVED_AT, 1, RESERVED_BYTES);
    header[MFLAGS_AT] = mflags;
}

static void frame_write(uint8_t frame[FRAME], uint16_t type, const struct peer *sender)
{
    struct bus_header h = bench_header_of(type, 1);
    struct bus_writer w;
    h.flags = sender->flags;
    bus_write_begin(&w, frame, FRAME, &h);
    bus_write_end(&w);
    reserved_fill(frame, sender->mflags | BUS_MFLAG_PAUSED);
}

/* Takes one frame that the peer was sent, and compares it with the one that the node built. */
static void expect_sent(struct test_stream *t, struct slice built, bool keeps_reserved)
{
    size_t len;
    uint8_t *sent = (uint8_t *)test_stream_take(t, &len);
    assert_int_equal(len, built.len);
    for (size_t at = 0; at < len; at++) {
        uint8_t expected = built.data[at];
        if (!keeps_reserved && at - RESERVED_AT < RESERVED_BYTES)
            expected = 0;
        if (!keeps_reserved && at == MFLAGS_AT)
            expected &= (uint8_t)~MFLAGS_OURS;
        assert_int_equal(sent[at], expected);
    }
    free(sent);
}

static void test_only_our_values_are_read(void **state)
{
    const struct bus_limits limits = {BUS_FRAME_MAX, BUS_PUBLISH_MAX, false};
    for (size_t i = 0; i < count_of(peers); i++) {
        uint8_t frame[FRAME];
        struct bus_message m;
        enum bus_reason why;
        bool is_ours = peers[i].is_ours;
        frame_write(frame, BUS_PONG, &peers[i]);
        assert_int_equal(bus_decode(slice_from(frame, FRAME), &limits, &m, &why), BUS_OK);
        assert_int_equal(m.header.mflags, BUS_MFLAG_PAUSED | (is_ours ? MFLAGS_OURS : 0));
        assert_int_equal(m.header.voters_stamp != 0, is_ours);
        assert_int_equal(m.header.arbiter, is_ours);
        assert_int_equal(m.header.succeeds, is_ours);
        assert_int_equal(m.header.known_slots != 0, is_ours);
        assert_int_equal(m.header.peers[2] != 0, is_ours);
        assert_int_equal(m.header.record_version != 0, is_ours);
    }
}

/* Sends a message without a record version, so that the replies are not packed. */
static void peer_send(struct test_stream *t, uint16_t type, const struct peer *peer)
{
    uint8_t frame[FRAME];
    frame_write(frame, type, peer);
    memset(frame + BUS_AT_RECORD_VERSION, 0xff, BUS_AT_PPORT - BUS_AT_RECORD_VERSION);
    test_stream_push(t, frame, FRAME);
    bench_run();
}

static void test_pong_of_the_lcore(void **state)
{
    struct cluster_pong *pong = atomic_load(&bench.shared.pong);
    bench.offset = 0;
    reserved_fill(pong->plain, MFLAGS_OURS);
    reserved_fill(pong->full, MFLAGS_OURS | BUS_MFLAG_EXT_DATA);
    for (size_t i = 0; i < count_of(peers); i++) {
        struct test_stream *t = bench_accept_one();
        peer_send(t, BUS_PING, &peers[i]);
        expect_sent(
            t,
            cluster_pong_in(pong, peers[i].flags ? CLUSTER_DIALECT_VALKEY : CLUSTER_DIALECT_PLAIN),
            peers[i].is_ours);
    }
}

/* Where the record version is, 0.5.0 has zeros, or a fourth peer's digest with its top bit set. */
static void test_an_older_release_gets_no_pong(void **state)
{
    static const uint32_t digests[] = {0, UINT32_MAX};
    for (size_t i = 0; i < count_of(digests); i++) {
        uint8_t frame[FRAME];
        size_t len;
        struct test_stream *t = bench_accept_one();
        frame_write(frame, BUS_MEET, &peers[0]);
        memset(frame + BUS_AT_RECORD_VERSION, 0, BUS_AT_PPORT - BUS_AT_RECORD_VERSION);
        bus_store32(frame + BUS_AT_RECORD_VERSION, digests[i]);
        test_stream_push(t, frame, FRAME);
        bench_run();
        free(test_stream_take(t, &len));
        assert_int_equal(len, 0);
    }
}

static void test_every_type_after_the_first_reply(void **state)
{
    for (size_t i = 0; i < count_of(peers); i++) {
        uint8_t frame[FRAME];
        struct bus_send send;
        (void)bench_open_one();
        struct test_stream *t = bench.streams[bench.stream_count - 1];
        t->stream.user_ops->connected(&t->stream);
        bench_run();
        frame_write(frame, BUS_MEET, &peers[0]);
        bench_send_frame(&send, frame, FRAME);
        expect_sent(t, slice_from(frame, FRAME), true);
        peer_send(t, BUS_PONG, &peers[i]);
        for (uint16_t type = 0; type < BUS_TYPE_COUNT; type++) {
            frame_write(frame, type, &peers[0]);
            bench_send_frame(&send, frame, FRAME);
            expect_sent(t, slice_from(frame, FRAME), peers[i].is_ours);
            assert_true(bus_header_is_ours(frame)); /* other links share it */
        }
    }
}

static void test_published_message_keeps_its_body_and_count(void **state)
{
    struct test_stream *t = bench_accept_known();
    struct slice frame = bench_publish_of(100);
    uint8_t *bytes = (uint8_t *)(uintptr_t)frame.data;
    uint64_t before = metric_sum(METRIC_bus_pubsub_bytes_sent);
    struct bus_send send = {
        .link = bench.link, .data = bytes, .len = (uint32_t)frame.len, .from_client = true};
    reserved_fill(bytes, MFLAGS_OURS);
    memset(bytes + frame.len - 100, 'm', 100);
    bus_send_post(&send);
    bench_run();
    expect_sent(t, frame, false);
    assert_int_equal(metric_sum(METRIC_bus_pubsub_bytes_sent) - before, frame.len);
    free(bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_our_values_are_read),
        BENCH_TEST(test_pong_of_the_lcore),
        BENCH_TEST(test_an_older_release_gets_no_pong),
        BENCH_TEST(test_every_type_after_the_first_reply),
        BENCH_TEST(test_published_message_keeps_its_body_and_count),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
