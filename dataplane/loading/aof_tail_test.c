#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <string.h>
#include "aof_tail.h"

/* Lower-case letters occur only in arguments other than the name, where any byte is valid. */
static const char valid[] = "#TS:1700000000\r\n*1\r\n$5\r\nMULTI\r\n"
                            "*3\r\n$3\r\nSET\r\n$0\r\n\r\n$12\r\nabcdefghijkl\r\n"
                            "#TS:1700000001\r\n*2\r\n$8\r\nJSON.DEL\r\n$1\r\nk\r\n";
#define VALID_BYTES (sizeof(valid) - 1)

static void test_every_prefix_is_accepted_in_any_two_chunks(void **state)
{
    for (size_t len = 0; len <= VALID_BYTES; len++) {
        for (size_t first = 0; first <= len; first++) {
            struct aof_tail tail = {0};
            assert_true(aof_tail_feed(&tail, slice_from(valid, first)));
            assert_true(aof_tail_feed(&tail, slice_from(valid + first, len - first)));
            assert_int_equal(tail.valid_bytes, len);
            assert_int_equal(aof_tail_argument_left(&tail),
                             strspn(valid + len, "abcdefghijklMULTISEJON.D") *
                                 (tail.state != AOF_TAIL_ANNOTATION));
        }
    }
}

static void test_binary_bytes_are_accepted_only_in_arguments(void **state)
{
    static const uint8_t binary[] = {0, 1, 0x7f, 0xef, 0xff};
    for (size_t at = 0; at < VALID_BYTES; at++) {
        for (size_t i = 0; i < sizeof(binary); i++) {
            uint8_t damaged[VALID_BYTES];
            struct aof_tail tail = {0};
            bool in_argument = valid[at] >= 'a' && valid[at] <= 'z';
            memcpy(damaged, valid, VALID_BYTES);
            damaged[at] = binary[i];
            assert_int_equal(aof_tail_feed(&tail, slice_from(damaged, VALID_BYTES)), in_argument);
            assert_int_equal(tail.valid_bytes, in_argument ? VALID_BYTES : at);
        }
    }
}

static void test_the_first_invalid_byte_is_found(void **state)
{
    static const char *const invalid_at_last_byte[] = {
        "S",
        "$",
        "\r*",
        "*3\n",
        "*3\r$",
        "*3\r\r",
        "*\r",
        "*0",
        "*-",
        "*2147483648",
        "*1\r\n*",
        "*1\r\n$\r",
        "*1\r\n$-",
        "*1\r\n$03",
        "*1\r\n$9999999999999",
        "#TS:1\n",
        "#TS:1\r*",
        "*1\r\n$4\r\n#",
        "*1\r\n$4\r\nSET#\r\n*1\r\n$4\r\n#",
        "*1\r\n$3\n",
        "\n\r\n*1\r*",
        "*1\r\n$40\r\nEXEC\r",
        "*1\r\n$3\r\nEXEC",
    };
    for (size_t i = 0; i < sizeof(invalid_at_last_byte) / sizeof(*invalid_at_last_byte); i++) {
        struct slice text = slice_str(invalid_at_last_byte[i]);
        struct aof_tail tail = {0};
        assert_false(aof_tail_feed(&tail, text));
        assert_int_equal(tail.valid_bytes, text.len - 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_prefix_is_accepted_in_any_two_chunks),
        cmocka_unit_test(test_binary_bytes_are_accepted_only_in_arguments),
        cmocka_unit_test(test_the_first_invalid_byte_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
