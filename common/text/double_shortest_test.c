#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "double_shortest.h"

static const char *shortest(double value)
{
    static char text[NUMBER_TEXT_SIZE];
    size_t len = format_double_shortest(text, value);
    assert_true(len < sizeof(text));
    text[len] = '\0';
    return text;
}

/* Each text is also Redis 7.4's reply for its value. */
static void test_notation(void **state)
{
    static const char texts[] =
        "0 -0 1 -17 0.1 -1.5 100.25 inf -inf nan 0.30000000000000004 "
        "0.000001 1e-7 1.5e-6 0.0012345678 1.2345678e-4 1234.1234567 1.23451234567e+4 12345.123456 "
        "1000000000000000000 4611686018427387904 -4611686018427387904 4611686018427389000 "
        "1e+19 12345678901230000000 1.23456789012e+19 1e+100 5e-324 -1.7976931348623157e+308";
    for (const char *at = texts; *at; at += *at == ' ') {
        char *end;
        const char *got = shortest(strtod(at, &end));
        assert_int_equal(strlen(got), end - at);
        assert_memory_equal(got, at, strlen(got));
        at = end;
    }
    assert_string_equal(shortest(-(double)NAN), "nan");
}

static void test_every_magnitude_parses_back(void **state)
{
    uint64_t bits = 1;
    for (int i = 0; i < 200000; i++) {
        double value;
        bits = bits * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        memcpy(&value, &bits, sizeof(value));
        if (!isfinite(value))
            continue;
        int exponent;
        double moderate = ldexp(frexp(value, &exponent), i % 120 - 30);
        assert_true(strtod(shortest(value), NULL) == value);
        assert_true(strtod(shortest(moderate), NULL) == moderate);
    }
}

/* Without an exponent, the text is the shortest "%.*f" that parses back. */
static void test_fixed_notation_against_libc(void **state)
{
    uint64_t bits = 1;
    for (int i = 0; i < 10000; i++) {
        char want[64];
        bits = bits * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        snprintf(want, sizeof(want), "%.*fe%d", i % 17, 1 + (double)bits * 0x1p-61, i % 7 - 3);
        if (i % 2) /* up to six decimals, at every magnitude */
            snprintf(want, sizeof(want), "%llue-%d", (unsigned long long)bits >> (11 + i % 53),
                     i % 7);
        double value = strtod(want, NULL);
        int decimals = 0;
        do
            snprintf(want, sizeof(want), "%.*f", decimals++, value);
        while (strtod(want, NULL) != value);
        assert_string_equal(shortest(value), want);
    }
    assert_string_equal(shortest(9.999999999999998e-4), "9.999999999999998e-4");
    assert_string_equal(shortest(10000.000000000002), "1.0000000000000002e+4");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_notation),
        cmocka_unit_test(test_fixed_notation_against_libc),
        cmocka_unit_test(test_every_magnitude_parses_back),
    };
    return cmocka_run_group_tests_name("double_shortest", tests, NULL, NULL);
}
