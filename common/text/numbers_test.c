#include <stdarg.h>
#include <stdckdint.h>
#include <stddef.h>
#include <stdio.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <errno.h>
#include <math.h>
#include "charconv.h"
#include "check.h"
#include "numbers.h"
#include "rng.h"
#include "test_size.h"

static void expect_i64(const char *text, int64_t want)
{
    int64_t got = 99;
    assert_true(parse_i64(slice_str(text), &got));
    assert_true(got == want);
    char buf[NUMBER_TEXT_SIZE];
    assert_int_equal(format_i64(buf, want), strlen(text));
    assert_memory_equal(buf, text, strlen(text));
}

static void test_integers(void **state)
{
    expect_i64("0", 0);
    expect_i64("7", 7);
    expect_i64("-1", -1);
    expect_i64("10", 10);
    expect_i64("100", 100);
    expect_i64("12345", 12345);
    expect_i64("9223372036854775807", INT64_MAX);
    expect_i64("-9223372036854775808", INT64_MIN);
    static const char *const bad[] = {
        "",
        "-",
        "+1",
        "-0",
        "01",
        "-01",
        " 1",
        "1 ",
        "1.0",
        "0x1",
        "1e3",
        "a",
        "--1",
        "9223372036854775808",
        "-9223372036854775809",
        "18446744073709551616",
        "99999999999999999999999999",
    };
    for (size_t i = 0; i < count_of(bad); i++) {
        int64_t out;
        assert_false(parse_i64(slice_str(bad[i]), &out));
    }
    int64_t out;
    assert_false(parse_i64(slice_from("1\0", 2), &out));
    assert_false(parse_i64(slice_from(NULL, 0), &out));
}

static void test_unsigned(void **state)
{
    uint64_t out;
    char buf[NUMBER_TEXT_SIZE];
    assert_true(parse_u64(slice_str("18446744073709551615"), &out));
    assert_true(out == UINT64_MAX);
    assert_int_equal(format_u64(buf, out), 20);
    assert_memory_equal(buf, "18446744073709551615", 20);
    assert_false(parse_u64(slice_str("18446744073709551616"), &out));
    assert_false(parse_u64(slice_str("-1"), &out));
    assert_false(parse_u64(slice_str("00"), &out));
}

/* Long numbers are read in words, so each byte value is tried at each position. */
static void test_any_byte_among_digits(void **state)
{
    for (size_t len = 2; len < 20; len++) {
        for (size_t at = 0; at < len; at++) {
            for (unsigned byte = 0; byte <= UINT8_MAX; byte++) {
                char text[] = "9182736450918273645";
                uint64_t out = 0;
                text[len] = '\0';
                text[at] = (char)byte;
                bool valid = byte <= '9' && byte >= (at == 0 ? '1' : '0');
                assert_int_equal(parse_u64(slice_from(text, len), &out), valid);
                assert_true(!valid || out == strtoull(text, NULL, 10));
            }
        }
    }
}

/* Around each power of two and of ten, where the number of digits is estimated or changes. */
static void test_digit_counts(void **state)
{
    for (unsigned base = 2; base <= 10; base += 8) {
        uint64_t power = 1;
        do {
            for (uint64_t value = power - 1; value <= power + 1; value++) {
                char got[NUMBER_TEXT_SIZE] = {0}, expected[NUMBER_TEXT_SIZE];
                int len = snprintf(expected, sizeof(expected), "%llu", (unsigned long long)value);
                assert_int_equal(format_u64(got, value), len);
                assert_string_equal(got, expected);
            }
        } while (!ckd_mul(&power, power, base));
    }
}

/* Also checks that nothing is written after the digits. */
static void test_integers_against_libc(void **state)
{
    struct rng rng;
    rng_seed(&rng, 96);
    for (uint64_t i = 0; i < 200000; i++) {
        char got[NUMBER_TEXT_SIZE] = {0}, want[NUMBER_TEXT_SIZE] = {0};
        uint64_t value = i < 20000 ? i * 10001 : rng_next(&rng) >> i % 64;
        int len = snprintf(want, sizeof(want), "%llu", (unsigned long long)value);
        assert_int_equal(format_u64(got, value), len);
        assert_memory_equal(got, want, sizeof(got));
    }
}

static void test_doubles_in(void **state)
{
    double d;
    assert_true(parse_double(slice_str("3.5"), &d) && d == 3.5);
    assert_true(parse_double(slice_str("-inf"), &d) && isinf(d) && d < 0);
    assert_true(parse_double(slice_str("+inf"), &d) && isinf(d));
    assert_true(parse_double(slice_str("1e3"), &d) && d == 1000);
    assert_true(parse_double(slice_str("0x10"), &d) && d == 16);
    assert_true(parse_double(slice_str("-12"), &d) && d == -12);
    assert_true(parse_double(slice_str("-0"), &d) && d == 0 && signbit(d));
    assert_true(parse_double(slice_str("9007199254740993"), &d) && d == 9007199254740992.0);
    assert_true(parse_double(slice_str("-18446744073709551617"), &d) &&
                d == -18446744073709551616.0);
    static const char *const bad[] = {"",       " 1",     "1 ",  "nan", "abc", "1e999",
                                      "-1e999", "1e-999", "1,5", "--1", "\t1"};
    for (size_t i = 0; i < count_of(bad); i++)
        assert_false(parse_double(slice_str(bad[i]), &d));
    assert_false(parse_double(slice_from("1\0002", 3), &d));
    char digits[6000];
    memset(digits, '0', sizeof(digits));
    digits[0] = '1';
    digits[1] = '.';
    assert_true(parse_double(slice_from(digits, sizeof(digits)), &d) && d == 1);
    long double ld;
    assert_false(parse_long_double(slice_from(digits, sizeof(digits)), &ld));
    assert_true(parse_long_double(slice_from(digits, 5000), &ld) && ld == 1);
    assert_false(parse_long_double(slice_str("1e5000"), &ld));
    assert_false(parse_long_double(slice_str("nan"), &ld));
    assert_true(parse_long_double(slice_str("inf"), &ld) && isinf(ld));
}

static void expect_double(double value, const char *want)
{
    char buf[128];
    size_t len = format_double(buf, value);
    assert_int_equal(len, strlen(want));
    assert_memory_equal(buf, want, len);
}

static void test_doubles_out(void **state)
{
    expect_double(0, "0");
    expect_double(-0.0, "-0");
    expect_double(3, "3");
    expect_double(-17, "-17");
    expect_double(0.1, "0.10000000000000001");
    expect_double(999999999999999, "999999999999999");
    expect_double(1e16, "10000000000000000");
    expect_double(1e17, "1e+17");
    expect_double(1e20, "1e+20");
    expect_double(INFINITY, "inf");
    expect_double(-INFINITY, "-inf");
    expect_double(1.7976931348623157e308, "1.7976931348623157e+308");
}

static void expect_human(long double value, const char *want)
{
    static char buf[LONG_DOUBLE_TEXT_SIZE];
    size_t len = format_long_double_human(buf, value);
    assert_int_equal(len, strlen(want));
    assert_memory_equal(buf, want, len);
}

static void test_long_doubles_out(void **state)
{
    expect_human(0, "0");
    expect_human(-0.0L, "0");
    expect_human(-1e-30L, "0");
    expect_human(10.5L, "10.5");
    expect_human(100, "100");
    expect_human(0.1L, "0.1");
    expect_human(-3.25L, "-3.25");
    expect_human(1e20L, "100000000000000000000");
    expect_human(INFINITY, "inf");
    static char buf[LONG_DOUBLE_TEXT_SIZE];
    assert_true(format_long_double_human(buf, 2e4900L) > 4900);
}

static void test_memory(void **state)
{
    static const struct {
        const char *text;
        uint64_t bytes;
    } good[] = {
        {"0", 0},
        {"5", 5},
        {"1b", 1},
        {"1k", 1000},
        {"1kb", 1024},
        {"1m", 1000000},
        {"100mb", 100u << 20},
        {"1G", 1000000000},
        {"1GB", 1u << 30},
        {"007", 7},
        {"18446744073709551615", UINT64_MAX},
    };
    uint64_t out;
    for (size_t i = 0; i < count_of(good); i++) {
        assert_true(parse_memory(slice_str(good[i].text), &out));
        assert_true(out == good[i].bytes);
    }
    static const char *const bad[] = {
        "", "mb", "-1", "1 mb", "1tb", "1.5gb", "1kbb", "18446744073709551616", "99999999999gb"};
    for (size_t i = 0; i < count_of(bad); i++)
        assert_false(parse_memory(slice_str(bad[i]), &out));
}

/* In one piece, and in the smallest. */
static bool glob_both(const char *pattern, const char *text, bool ignore_case)
{
    struct glob g = {
        .pattern = slice_str(pattern), .text = slice_str(text), .ignore_case = ignore_case};
    bool matches = glob_match(g.pattern, g.text, ignore_case);
    enum glob_result result;
    size_t steps;
    do {
        steps = 1;
        result = glob_step(&g, &steps);
    } while (result == GLOB_MORE);
    assert_int_equal(result == GLOB_YES, matches);
    return matches;
}

static bool glob(const char *pattern, const char *text)
{
    return glob_both(pattern, text, false);
}

static bool glob_i(const char *pattern, const char *text)
{
    return glob_both(pattern, text, true);
}

static void test_glob(void **state)
{
    assert_true(glob("h?llo", "hello"));
    assert_false(glob("h?llo", "hllo"));
    assert_true(glob("h*llo", "heeeello"));
    assert_true(glob("h*llo", "hllo"));
    assert_true(glob("h[ae]llo", "hallo"));
    assert_false(glob("h[ae]llo", "hillo"));
    assert_true(glob("h[^e]llo", "hallo"));
    assert_false(glob("h[^e]llo", "hello"));
    assert_true(glob("h[a-c]llo", "hbllo"));
    assert_true(glob("h[c-a]llo", "hbllo"));
    assert_true(glob("h\\?llo", "h?llo"));
    assert_false(glob("h\\?llo", "hello"));
    assert_true(glob("*", "x"));
    assert_true(glob("a**b***", "ab"));
    assert_true(glob("*a*b*c", "xxaxxbxxabc"));
    assert_false(glob("*a*b*c", "xxaxxbxxab"));
    assert_true(glob("", ""));
    assert_false(glob("", "a"));
    assert_false(glob("a", "ab"));
    assert_false(glob("ab", "a"));
    assert_false(glob("HELLO", "hello"));
    assert_true(glob_i("H[EA]L?O", "hello"));
    assert_true(glob_i("h[A-Z]llo", "hello"));
}

static void test_glob_odd_patterns(void **state)
{
    assert_true(glob("abc\\", "abc\\"));
    assert_false(glob("abc\\", "abc"));
    assert_true(glob("[abc", "a"));
    assert_true(glob("[abc", "c"));
    assert_false(glob("[abc", "d"));
    assert_false(glob("[", "["));
    assert_true(glob("[^", "x"));
    assert_false(glob("[]", "]"));
    assert_true(glob("[^]", "x"));
    assert_true(glob("[\\]]", "]"));
    assert_true(glob("[a-", "-"));
    assert_true(glob("[a-]", "]"));
    assert_true(glob("[a-]", "_"));
    assert_false(glob("[a-]", "b"));
    assert_true(glob("[\\", "\\"));
    assert_false(glob_i("[\\A]", "a"));
    assert_true(glob("[\xf0-\x7f]", "a"));
    assert_false(glob("[\x01-\xff]", "a"));
}

static void test_glob_work_is_bounded(void **state)
{
    static char pattern[20001];
    static char text[100001];
    for (int i = 0; i < 10000; i++) {
        pattern[2 * i] = 'a';
        pattern[2 * i + 1] = '*';
    }
    pattern[20000] = 'b';
    memset(text, 'a', sizeof(text));
    assert_false(
        glob_match(slice_from(pattern, sizeof(pattern)), slice_from(text, sizeof(text)), false));
    text[sizeof(text) - 1] = 'b';
    assert_true(
        glob_match(slice_from(pattern, sizeof(pattern)), slice_from(text, sizeof(text)), false));
}

static void test_words(void **state)
{
    assert_true(slice_equal_word(slice_str("GeT"), "get"));
    assert_false(slice_equal_word(slice_str("get"), "gets"));
    assert_false(slice_equal_word(slice_str("gets"), "get"));
    assert_false(slice_equal_word(slice_from("get\0", 4), "get"));
    assert_true(slice_equal_word(slice_str(""), ""));
    assert_false(slice_equal_word(slice_str("@"), "`"));
}

/* ---- differential tests against libc ---- */

static void expect_parsed_as_libc(const char *text)
{
    char *end;
    errno = 0;
    double want = strtod(text, &end), got;
    bool in_range = errno == 0;
    bool valid = *text > ' ' && !*end && !isnan(want) && (in_range || (want != 0 && !isinf(want)));
    if (parse_double(slice_str(text), &got) != valid || (valid && memcmp(&got, &want, sizeof(got))))
        fail_msg("parse_double(\"%s\")", text);
    if (charconv_parse(slice_str(text), &got) && (!valid || !in_range || got != want))
        fail_msg("charconv_parse(\"%s\")", text);
}

static void expect_long_parsed_as_libc(const char *text)
{
    char *end;
    errno = 0;
    long double got, want = strtold(text, &end);
    bool valid = end > text && *end == '\0' && text[0] != ' ' && !isnan(want) &&
                 !(errno == ERANGE && (isinf(want) || want == 0));
    assert_int_equal(parse_long_double(slice_str(text), &got), valid);
    assert_true(!valid || (got == want && !signbit(got) == !signbit(want)));
}

static void expect_long_printed_as_libc(long double value)
{
    char got[LONG_DOUBLE_TEXT_SIZE], want[LONG_DOUBLE_TEXT_SIZE];
    int len = snprintf(want, sizeof(want), "%.17Lf", value);
    while (want[len - 1] == '0')
        len--;
    want[len - (want[len - 1] == '.')] = '\0';
    got[format_long_double_human(got, value)] = '\0';
    assert_string_equal(got, strcmp(want, "-0") == 0 ? "0" : want);
    expect_long_parsed_as_libc(want);
}

static void test_long_doubles_against_libc(void **state)
{
    struct rng rng;
    rng_seed(&rng, 80);
    for (unsigned i = test_size(5000, 1000000); i > 0; i--) {
        long double digits = (long double)((int64_t)rng_next(&rng) >> rng_below(&rng, 64));
        long double power = (long double)(UINT64_C(1) << i % 64);
        expect_long_printed_as_libc(digits / 100);
        expect_long_printed_as_libc(digits / power / power / 3);
        expect_long_printed_as_libc(digits / 0x1p18L);        /* odd ones are ties */
        expect_long_printed_as_libc((digits + 0.5L) / 1e17L); /* nearly ties */
        expect_long_printed_as_libc(i % 11 - 1 / power);      /* may carry into the integer */
    }
}

static void expect_printed_as_libc(double value)
{
    char got[LONG_DOUBLE_TEXT_SIZE], want[LONG_DOUBLE_TEXT_SIZE];
    snprintf(want, sizeof(want), "%.17g", value);
    got[format_double(got, value)] = '\0';
    assert_string_equal(got, want);
    expect_parsed_as_libc(want);

    snprintf(want, sizeof(want), "%.4f", value);
    got[charconv_print(got, sizeof(got) - 1, value, CHARCONV_FIXED, 4)] = '\0';
    assert_string_equal(got, want);

    expect_long_printed_as_libc(value);
}

static double double_of(uint64_t bits)
{
    double value;
    memcpy(&value, &bits, sizeof(value));
    return value;
}

/* Also parses a text close to the midpoint to the next double, which is the hardest to round. */
static void expect_neighbours_as_libc(double value, struct rng *rng)
{
    char text[80];
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    for (uint64_t i = 0; i < 3; i++)
        expect_printed_as_libc(double_of(bits - 1 + i));
    snprintf(text, sizeof(text), "%.*Lg", (int)rng_below(rng, 64),
             ((long double)value + double_of(bits + 1)) / 2);
    expect_parsed_as_libc(text);
}

static void test_values_against_libc(void **state)
{
    const double limits[] = {0, -0.0, DBL_MIN, DBL_MAX, -INFINITY, NAN, 0x1p53, 0x1p63};
    struct rng rng;
    rng_seed(&rng, 80);
    for (size_t i = 0; i < count_of(limits); i++)
        expect_neighbours_as_libc(limits[i], &rng);
    for (int exponent = -324; exponent <= 308; exponent++) {
        char text[16];
        snprintf(text, sizeof(text), "1e%d", exponent);
        expect_neighbours_as_libc(strtod(text, NULL), &rng);
    }
    for (unsigned i = test_size(3000, 100000); i > 0; i--) {
        int64_t digits = (int64_t)rng_next(&rng) >> rng_below(&rng, 64);
        expect_neighbours_as_libc(double_of(rng_next(&rng)), &rng);
        expect_neighbours_as_libc((double)digits / 1e5, &rng);
        /* Short binary fractions are exact ties for the rounding of the last digit. */
        expect_neighbours_as_libc((double)digits / (double)(UINT64_C(1) << i % 64), &rng);
    }
}

/* Random digits, with runs that make ties likely, around each limit of the direct conversions. */
static void test_digits_against_libc(void **state)
{
    struct rng rng;
    rng_seed(&rng, 96);
    for (unsigned i = test_size(200000, 20000000); i > 0; i--) {
        bool is_hex = i % 2;
        const char *digits = is_hex ? "0123456789abcdefABCDEF" : "0123456789";
        char text[64] = "", *end = stpcpy(stpcpy(text, i % 3 ? "" : "-"), is_hex ? "0x" : "");
        uint64_t count = 1 + rng_below(&rng, is_hex ? 45 : 23), point = rng_below(&rng, count + 1);
        uint64_t zeros_from = rng_below(&rng, 30), zeros_to = rng_below(&rng, 50);
        for (uint64_t at = 0; at < count; at++) {
            if (at == point)
                *end++ = '.';
            *end++ =
                digits[at >= zeros_from && at < zeros_to ? 0 : rng_below(&rng, strlen(digits))];
        }
        if (i % 7 == 0)
            text[rng_below(&rng, (uint64_t)(end - text))] = (char)(1 + rng_below(&rng, 255));
        if (is_hex)
            sprintf(end, "p%+d", (int)rng_below(&rng, 2400) - 1200);
        expect_parsed_as_libc(text);
    }
    expect_parsed_as_libc("0x1p+-1");
    expect_parsed_as_libc("0x1p4294967297");
    expect_parsed_as_libc("0x10.1p-9223372036854775808");
    expect_parsed_as_libc("18446744073709551616");
    expect_parsed_as_libc("4503599627370496.5");
    expect_parsed_as_libc("4503599627370497.5");
}

static void test_spellings_against_libc(void **state)
{
    static const char *const parts[] = {"0",
                                        "1",
                                        "5",
                                        "9",
                                        "00",
                                        ".",
                                        ".",
                                        "-",
                                        "+",
                                        "e",
                                        "E",
                                        " ",
                                        ",",
                                        "0x",
                                        "p",
                                        "inf",
                                        "inity",
                                        "nan",
                                        "()",
                                        "e-1",
                                        "e308",
                                        "e-308",
                                        "e-324",
                                        "4294967296",
                                        "9007199254740993",
                                        "2.2250738585072012",
                                        "1.797693134862315"};
    struct rng rng;
    rng_seed(&rng, 80);
    for (unsigned i = test_size(100000, 5000000); i > 0; i--) {
        char text[128] = "", *end = text;
        for (uint64_t n = rng_below(&rng, 7); n > 0; n--)
            end = stpcpy(end, parts[rng_below(&rng, count_of(parts))]);
        expect_parsed_as_libc(text);
        expect_long_parsed_as_libc(text);
    }
    double value;
    assert_true(charconv_parse(slice_from("-1.55", 4), &value) && value == -1.5);
    assert_false(parse_double(slice_from("1.5", 4), &value)); /* with its NUL */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_integers),
        cmocka_unit_test(test_unsigned),
        cmocka_unit_test(test_any_byte_among_digits),
        cmocka_unit_test(test_digit_counts),
        cmocka_unit_test(test_integers_against_libc),
        cmocka_unit_test(test_doubles_in),
        cmocka_unit_test(test_doubles_out),
        cmocka_unit_test(test_long_doubles_out),
        cmocka_unit_test(test_long_doubles_against_libc),
        cmocka_unit_test(test_values_against_libc),
        cmocka_unit_test(test_digits_against_libc),
        cmocka_unit_test(test_spellings_against_libc),
        cmocka_unit_test(test_memory),
        cmocka_unit_test(test_glob),
        cmocka_unit_test(test_glob_odd_patterns),
        cmocka_unit_test(test_glob_work_is_bounded),
        cmocka_unit_test(test_words),
    };
    return cmocka_run_group_tests_name("numbers", tests, NULL, NULL);
}
