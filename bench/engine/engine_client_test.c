#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <cmocka.h>
#include "engine_client.h"

static void replies_span_segments(void **state)
{
    struct engine_client c = {.ack = 100, .owed_bytes = 10};
    assert_int_equal(engine_client_take(&c, 100, 0), ENGINE_MORE); /* a pure ACK */
    assert_int_equal(engine_client_take(&c, 100, 4), ENGINE_MORE);
    assert_int_equal(engine_client_take(&c, 104, 6), ENGINE_ANSWERED);
    assert_int_equal(c.ack, 110);
}

static void repeated_bytes_count_once(void **state)
{
    struct engine_client c = {.ack = 100, .owed_bytes = 10};
    assert_int_equal(engine_client_take(&c, 100, 4), ENGINE_MORE);
    assert_int_equal(engine_client_take(&c, 100, 4), ENGINE_MORE);
    assert_int_equal(c.ack, 104);
    assert_int_equal(engine_client_take(&c, 100, 10), ENGINE_ANSWERED);
    assert_int_equal(engine_client_take(&c, 100, 10), ENGINE_MORE);
    assert_int_equal(c.ack, 110);
}

static void sequence_numbers_wrap(void **state)
{
    struct engine_client c = {.ack = UINT32_MAX - 3, .owed_bytes = 10};
    assert_int_equal(engine_client_take(&c, UINT32_MAX - 3, 8), ENGINE_MORE);
    assert_int_equal(c.ack, 4);
    assert_int_equal(engine_client_take(&c, UINT32_MAX - 3, 10), ENGINE_ANSWERED);
    assert_int_equal(c.ack, 6);
}

static void wrong_replies_are_seen(void **state)
{
    struct engine_client c = {.ack = 100, .owed_bytes = 10};
    assert_int_equal(engine_client_take(&c, 100, 11), ENGINE_WRONG);
    assert_int_equal(engine_client_take(&c, 101, 1), ENGINE_GAP);
    assert_int_equal(engine_client_take(&c, 100, 10), ENGINE_ANSWERED);
    assert_int_equal(engine_client_take(&c, 110, 1), ENGINE_WRONG);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replies_span_segments),
        cmocka_unit_test(repeated_bytes_count_once),
        cmocka_unit_test(sequence_numbers_wrap),
        cmocka_unit_test(wrong_replies_are_seen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
