#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include "keyhash.h"
#include "mix.h"

static struct mix mix;

static const char *text_of(struct mix_request r)
{
    static char text[8192];
    struct outbuf out;
    outbuf_init(&out);
    mix_encode(&mix, r, &out);
    text[outbuf_take(&out, (uint8_t *)text, sizeof(text) - 1)] = '\0';
    outbuf_clear(&out);
    return text;
}

static void numbers_have_seven_or_ten_digits(void **state)
{
    static const unsigned counts[] = {1, 9000000, MIX_SHORT_KEYS_MAX + 1, MIX_KEYS_MAX};
    for (unsigned i = 0; i < count_of(counts); i++) {
        struct mix_plan plan = {{{"get", 1}, {"GET key:#", 1}}, 2, .keys = counts[i]};
        int digits = i < 2 ? 7 : 10;
        assert_null(mix_init(&mix, &plan, 1));
        for (unsigned n = 0; n < 5000; n++) {
            struct mix_request r = mix_draw(&mix);
            unsigned lowest = r.command == 0 ? 0 : i < 2 ? 1000000 : 1000000000;
            char expected[64];
            snprintf(expected, sizeof(expected), "*2\r\n$3\r\nGET\r\n$%d\r\nkey:%0*u\r\n",
                     4 + digits, digits, lowest + r.number);
            assert_true(r.number < counts[i]);
            assert_string_equal(text_of(r), expected);
        }
        mix_fini(&mix);
    }
}

static void weights_sizes_and_ttls_follow_the_plan(void **state)
{
    struct mix_plan plan = {
        {{"ping", 3}, {"set", 1}}, 2, .keys = 1, .value_bytes = {4096, 4097}, .ttl_s = {9, 10}};
    unsigned seen[2][2] = {0};
    assert_null(mix_init(&mix, &plan, 1));
    for (unsigned n = 0; n < 8000; n++) {
        struct mix_request r = mix_draw(&mix);
        if (r.command == 0)
            continue;
        static const char head[] = "*5\r\n$3\r\nSET\r\n$11\r\nkey:0000000\r\n$";
        char *value;
        assert_memory_equal(text_of(r), head, strlen(head));
        size_t len = strtoul(text_of(r) + strlen(head), &value, 10);
        assert_in_range(len, 4096, 4097);
        bool nine = strcmp(value + 2 + len, "\r\n$2\r\nEX\r\n$1\r\n9\r\n") == 0;
        assert_true(nine || strcmp(value + 2 + len, "\r\n$2\r\nEX\r\n$2\r\n10\r\n") == 0);
        seen[len - 4096][nine]++;
    }
    for (unsigned i = 0; i < 4; i++)
        assert_in_range(seen[i / 2][i % 2], 430, 570);
    mix_fini(&mix);
}

static void the_hottest_key_has_its_share(void **state)
{
    /* The generalised harmonic numbers of 10^9. */
    static const double sums[][2] = {{0.99, 23.60}, {1, 21.30}, {2, 1.645}, {10, 1.001}};
    for (unsigned i = 0; i < count_of(sums); i++) {
        struct mix_plan plan = {{{"get", 1}}, 1, .keys = MIX_KEYS_MAX, .zipf = sums[i][0]};
        double expected = 50000 / sums[i][1], hottest = 0;
        assert_null(mix_init(&mix, &plan, 1));
        for (unsigned n = 0; n < 50000; n++)
            hottest += mix_draw(&mix).number == 0;
        assert_true(fabs(hottest - expected) < 3 * sqrt(expected));
        mix_fini(&mix);
    }
}

static void a_redirection_reveals_the_key(void **state)
{
    struct mix_plan plan = {{{"EVAL s# 1 k#:# __data__", 1}}, 1, .keys = 1000};
    assert_null(mix_init(&mix, &plan, 1));
    for (unsigned n = 0; n < 20; n++) {
        struct mix_request r = mix_draw(&mix);
        uint16_t slot = key_slot(slice_from(strchr(text_of(r), 'k'), 16));
        assert_int_equal(mix_slot(&mix, r) == slot, n > 0);
        if (n == 0)
            mix_key_learn(&mix, r, slot);
    }
    mix_fini(&mix);
}

static void long_commands_are_refused(void **state)
{
    static const struct {
        const char *pair;
        size_t len;
    } cases[] = {{"##", 65}, {"a ", 513}, {"aa", 8192}};
    for (unsigned i = 0; i < count_of(cases); i++) {
        char text[8193] = "";
        for (size_t at = 0; at < cases[i].len; at++)
            text[at] = cases[i].pair[at % 2];
        struct mix_plan plan = {{{text, 1}}, 1, .keys = 1};
        assert_non_null(mix_init(&mix, &plan, 1));
        mix_fini(&mix);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_have_seven_or_ten_digits),
        cmocka_unit_test(weights_sizes_and_ttls_follow_the_plan),
        cmocka_unit_test(the_hottest_key_has_its_share),
        cmocka_unit_test(a_redirection_reveals_the_key),
        cmocka_unit_test(long_commands_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
