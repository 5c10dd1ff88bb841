#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdlib.h>
#include "bus_pack.h"

#define ME "0123456789abcdef0123456789abcdef01234567"

static const struct bus_limits limits = {BUS_FRAME_MAX, BUS_PUBLISH_MAX, false};
static struct bus_packer sender, receiver;
static uint8_t frame[BUS_PACKED_FRAME_MAX + 1], wire[BUS_PACKED_HEAD_MAX + BUS_PACKED_FRAME_MAX];

static int set_up(void **state)
{
    sender = (struct bus_packer){.peer_unpacks = true};
    return 0;
}

static int tear_down(void **state)
{
    bus_packer_free(&sender);
    bus_packer_free(&receiver);
    return 0;
}

/* Writes a frame of a primary with a third of the slots. The body need not be valid. */
static struct slice frame_of(uint16_t type, size_t len)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    for (unsigned slot = 5461; slot <= 10922; slot++)
        bus_slot_set(slots, slot, true);
    struct bus_header h = {.type = type,
                           .sender = (const uint8_t *)ME,
                           .slots = slots,
                           .mflags = BUS_MFLAG_HANDOVER | BUS_MFLAG_VOTERS,
                           .record_version = 7};
    struct bus_writer w;
    bus_write_begin(&w, frame, sizeof(frame), &h);
    memset(frame + BUS_HEADER_SIZE, 'b', len - BUS_HEADER_SIZE);
    bus_store32(frame + BUS_AT_TOTLEN, (uint32_t)len);
    return slice_from(frame, len);
}

static struct slice pack(struct slice plain)
{
    struct slice body = slice_from(plain.data + BUS_HEADER_SIZE, plain.len - BUS_HEADER_SIZE);
    assert_true(bus_packs(&sender, plain));
    size_t head_len = bus_pack(&sender, plain.data, &body, wire);
    assert_in_range(head_len, BUS_PACKED_MIN, BUS_PACKED_HEAD_MAX);
    memcpy(wire + head_len, body.data, body.len);
    return slice_from(wire, head_len + body.len);
}

/* Checks that the frame arrives unchanged. Returns its length on the link. */
static size_t transfer(struct slice plain)
{
    struct slice packed = pack(plain);
    enum bus_reason why;
    uint32_t len = 0;
    assert_int_equal(bus_frame_length(packed, &limits, &len, &why), BUS_OK);
    assert_int_equal(len, packed.len);
    assert_int_equal(bus_unpacked_length(&receiver, packed, &why), plain.len);
    uint8_t *arrived = malloc(plain.len);
    assert_true(bus_unpack(&receiver, packed, arrived));
    assert_memory_equal(arrived, plain.data, plain.len);
    free(arrived);
    return packed.len;
}

static enum bus_reason refusal(struct slice packed)
{
    enum bus_reason why;
    uint32_t len;
    bus_store32(wire + BUS_AT_TOTLEN, (uint32_t)packed.len);
    if (bus_frame_length(packed, &limits, &len, &why) == BUS_OK)
        assert_int_equal(bus_unpacked_length(&receiver, packed, &why), 0);
    return why;
}

static void test_packs_only_for_peers_that_unpack(void **state)
{
    struct slice ping = frame_of(BUS_PING, BUS_HEADER_SIZE);
    bus_packer_note(&receiver, &(struct bus_message){0});
    assert_false(bus_packs(&receiver, ping));
    bus_packer_note(&receiver, &(struct bus_message){.header.record_version = 1});
    assert_true(bus_packs(&receiver, ping));
    bus_packer_free(&receiver);
    assert_false(bus_packs(&receiver, ping));
    transfer(ping);
    assert_true(bus_packs(&receiver, ping));
}

static void test_types_and_lengths(void **state)
{
    for (uint16_t type = 0; type < BUS_TYPE_COUNT; type++) {
        struct slice plain = frame_of(type, BUS_HEADER_SIZE + 10);
        if (type == BUS_PUBLISH || type == BUS_PUBLISHSHARD)
            assert_false(bus_packs(&sender, plain));
        else
            assert_in_range(transfer(plain), BUS_SHORT_SIZE + 1, 150);
    }
    transfer(frame_of(BUS_MODULE, BUS_PACKED_FRAME_MAX));
    assert_false(bus_packs(&sender, frame_of(BUS_MODULE, BUS_PACKED_FRAME_MAX + 1)));
}

static void test_incompressible_header(void **state)
{
    struct slice plain = frame_of(BUS_MODULE, BUS_PACKED_FRAME_MAX);
    memset(frame + BUS_AT_COUNT, 0x55, BUS_HEADER_SIZE - BUS_AT_COUNT);
    assert_int_equal(transfer(plain), plain.len + 5);
}

static bool is_in_word(size_t at, size_t word)
{
    return at >= word && at < word + 8;
}

static void test_every_changed_byte_arrives(void **state)
{
    struct slice plain = frame_of(BUS_PING, BUS_HEADER_SIZE + 48);
    for (size_t at = BUS_AT_VERSION; at < plain.len; at++) {
        transfer(plain);
        frame[at] ^= 1;
        bool fits_short = is_in_word(at, BUS_AT_CURRENT_EPOCH) || is_in_word(at, BUS_AT_OFFSET) ||
                          is_in_word(at, BUS_AT_RECORDS_DIGEST);
        assert_int_equal(transfer(plain) == BUS_SHORT_SIZE, fits_short);
        frame[at] ^= 1;
    }
}

static void test_only_small_heartbeats_are_remembered(void **state)
{
    transfer(frame_of(BUS_PONG, BUS_HEARTBEAT_MAX));
    for (int i = 0; i < 2; i++) {
        assert_true(transfer(frame_of(BUS_PONG, BUS_HEARTBEAT_MAX + 1)) > BUS_SHORT_SIZE);
        assert_true(transfer(frame_of(BUS_MEET, BUS_HEADER_SIZE)) > BUS_SHORT_SIZE);
    }
    assert_int_equal(transfer(frame_of(BUS_PONG, BUS_HEARTBEAT_MAX)), BUS_SHORT_SIZE);
}

static void test_short_heartbeat_without_predecessor(void **state)
{
    struct slice ping = frame_of(BUS_PING, BUS_HEADER_SIZE);
    pack(ping);
    assert_int_equal(refusal(pack(ping)), BUS_REASON_NO_HEARTBEAT);
    assert_int_equal(refusal(slice_from(wire, BUS_SHORT_SIZE - 1)), BUS_REASON_PACKED);
    assert_int_equal(refusal(slice_from(wire, BUS_SHORT_SIZE + 1)), BUS_REASON_PACKED);
}

static void test_malformed(void **state)
{
    struct bus_message m;
    enum bus_reason why;
    struct slice packed = pack(frame_of(BUS_MEET, BUS_HEADER_SIZE));
    assert_int_equal(bus_decode(packed, &limits, &m, &why), BUS_CLOSE);
    for (size_t len = BUS_PACKED_RUNS; len < packed.len; len++)
        assert_int_equal(refusal(slice_from(wire, len)), BUS_REASON_PACKED);
    size_t too_long = packed.len + BUS_PACKED_FRAME_MAX - BUS_HEADER_SIZE + 1;
    assert_int_equal(refusal(slice_from(wire, too_long)), BUS_REASON_PACKED);
    assert_int_equal(refusal(slice_from(wire, sizeof(wire))), BUS_REASON_PACKED);
    memcpy(wire + BUS_PACKED_RUNS, "\x7f\x7f\x7f\x7f\x59", 5); /* one word too many */
    assert_int_equal(refusal(packed), BUS_REASON_PACKED);
    memcpy(wire + BUS_PACKED_RUNS, "\x7f\x7f\x7f\x7f\xd8", 5); /* an unknown kind of run */
    assert_int_equal(refusal(packed), BUS_REASON_PACKED);
    wire[BUS_PACKED_RUNS + 4] = 0x58;
    assert_true(bus_unpacked_length(&receiver, packed, &why) > 0);
}

#define PACK_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        PACK_TEST(test_packs_only_for_peers_that_unpack),
        PACK_TEST(test_types_and_lengths),
        PACK_TEST(test_incompressible_header),
        PACK_TEST(test_every_changed_byte_arrives),
        PACK_TEST(test_only_small_heartbeats_are_remembered),
        PACK_TEST(test_short_heartbeat_without_predecessor),
        PACK_TEST(test_malformed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
