#include "log_format.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <time.h>
#include "rng.h"

static struct log_record example(const char *text)
{
    return (struct log_record){.time_ms = 1709251199007,
                               .utc_offset_s = -(3 * 3600 + 1800),
                               .pid = 42,
                               .level = LOG_LEVEL_NOTICE,
                               .text = slice_str(text)};
}

static const char *line_of(struct log_record record, enum log_format format,
                           enum log_time_format time_format)
{
    static char line[LOG_LINE_SIZE + 1];
    size_t len = log_format_line(&record, format, time_format, line);
    assert_true(len <= LOG_LINE_SIZE);
    line[len] = '\0';
    return line;
}

static void test_formats(void **state)
{
    struct log_record record = example("a \"b\" \\\n");
    char line[LOG_LINE_SIZE];
    assert_string_equal(line_of(record, LOG_FORMAT_LEGACY, LOG_TIME_LEGACY),
                        "42:M 29 Feb 2024 20:29:59.007 * a \"b\" \\?\n");
    assert_string_equal(line_of(record, LOG_FORMAT_LOGFMT, LOG_TIME_ISO8601),
                        "pid=42 role=primary timestamp=\"2024-02-29T20:29:59.007-03:30\" "
                        "level=notice message=\"a \\\"b\\\" \\\\?\"\n");
    record.is_replica = true;
    assert_string_equal(line_of(record, LOG_FORMAT_JSON, LOG_TIME_MILLISECONDS),
                        "{\"pid\":42,\"role\":\"replica\",\"timestamp\":\"1709251199007\","
                        "\"level\":\"notice\",\"message\":\"a \\\"b\\\" \\\\?\"}\n");
    record.utc_offset_s = 3600;
    line[log_format_syslog(&record, 133, "node", line)] = '\0';
    assert_string_equal(line, "<133>Mar  1 00:59:59 node[42]: a \"b\" \\?");
}

static void test_dates_equal_those_of_libc(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 20000; i++) {
        struct log_record record = example("");
        time_t seconds = (time_t)rng_below(&rng, UINT64_C(1) << 34);
        struct tm parts;
        char expected[64];
        record.time_ms = seconds * 1000;
        record.utc_offset_s = 0;
        strftime(expected, sizeof(expected), "42:M %d %b %Y %H:%M:%S.000 * \n",
                 gmtime_r(&seconds, &parts));
        assert_string_equal(line_of(record, LOG_FORMAT_LEGACY, LOG_TIME_LEGACY), expected);
    }
}

#define BAD "\xef\xbf\xbd"

static void test_invalid_utf8_is_replaced(void **state)
{
    static const char *const cases[][2] = {
        {"\xc3\xa4\xe2\x82\xac\xf4\x8f\xbf\xbf", "\xc3\xa4\xe2\x82\xac\xf4\x8f\xbf\xbf\"\n"},
        {"\x80\xff", BAD BAD "\"\n"},
        {"\xc0\xa2", BAD BAD "\"\n"},                 /* overlong */
        {"\xed\xa0\x80", BAD BAD BAD "\"\n"},         /* a surrogate */
        {"\xf4\x90\x80\x80", BAD BAD BAD BAD "\"\n"}, /* above U+10FFFF */
        {"\xe2\x82", BAD BAD "\"\n"},                 /* truncated */
        {"\xc3\"", BAD "\\\"\"\n"}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const char *line = line_of(example(cases[i][0]), LOG_FORMAT_LOGFMT, LOG_TIME_LEGACY);
        assert_string_equal(strstr(line, "message=\"") + strlen("message=\""), cases[i][1]);
    }
}

static void test_longest_line_fits(void **state)
{
    char text[LOG_TEXT_SIZE] = "";
    memset(text, 0xff, sizeof(text) - 1);
    struct log_record record = example(text);
    record.pid = INT32_MAX;
    assert_true(strlen(line_of(record, LOG_FORMAT_JSON, LOG_TIME_ISO8601)) > 3 * strlen(text));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_formats), cmocka_unit_test(test_dates_equal_those_of_libc),
        cmocka_unit_test(test_invalid_utf8_is_replaced), cmocka_unit_test(test_longest_line_fits)};
    return cmocka_run_group_tests_name("log_format", tests, NULL, NULL);
}
