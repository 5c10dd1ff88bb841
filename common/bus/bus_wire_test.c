/* Tests cluster bus message sizes, slot bitmaps and text names. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include "bus_codec.h"
#include "rng.h"

static void test_sizes(void **state)
{
    struct bus_extension e = {.type = BUS_EXT_HOSTNAME, .text = slice_str("1234567")};
    assert_int_equal(bus_extension_size(&e), 16);
    e.text = slice_str("12345678");
    assert_int_equal(bus_extension_size(&e), 24);
    e.type = BUS_EXT_FORGOTTEN;
    assert_int_equal(bus_extension_size(&e), 56);
    e.type = BUS_EXT_SHARD_ID;
    assert_int_equal(bus_extension_size(&e), 48);
    assert_int_equal(BUS_SIZE_PLAIN, 2256);
    assert_int_equal(BUS_SIZE_FAIL, 2296);
    assert_int_equal(BUS_SIZE_UPDATE, 4352);
    assert_int_equal(BUS_SIZE_PING(3), 2568);
    assert_true(BUS_SIZE_PING(10000) < BUS_FRAME_MAX);
}

static void test_slots(void **state)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    bus_slot_set(slots, 16383, true);
    assert_int_equal(slots[2047], 0x80);
    bus_slot_set(slots, 16376, true);
    bus_slot_set(slots, 16383, false);
    assert_int_equal(slots[2047], 1);
}

static void test_slots_in_a_row(void **state)
{
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    struct rng rng;
    rng_seed(&rng, 1);
    assert_int_equal(bus_slot_next(slots, 0, true), BUS_SLOTS);
    assert_int_equal(bus_slot_next(slots, 16383, false), 16383);
    for (unsigned i = 0; i < 40; i++)
        for (uint64_t slot = rng_below(&rng, BUS_SLOTS), end = slot + rng_below(&rng, 200);
             slot < end && slot < BUS_SLOTS; slot++)
            bus_slot_set(slots, (unsigned)slot, true);
    for (unsigned from = 0; from <= BUS_SLOTS; from++) {
        unsigned on = from, off = from;
        while (on < BUS_SLOTS && !bus_slot_get(slots, on))
            on++;
        while (off < BUS_SLOTS && bus_slot_get(slots, off))
            off++;
        assert_int_equal(bus_slot_next(slots, from, true), on);
        assert_int_equal(bus_slot_next(slots, from, false), off);
    }
}

static void test_words(void **state)
{
    for (int i = 0; i < BUS_REASON_COUNT; i++)
        assert_true(strlen(bus_reason_text(i)) > 0);
    assert_string_equal(bus_type_text(5), "auth-req");
    assert_string_equal(bus_type_text(10), "publishshard");
    assert_string_equal(bus_type_text(11), "unknown");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sizes),
        cmocka_unit_test(test_slots),
        cmocka_unit_test(test_slots_in_a_row),
        cmocka_unit_test(test_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
