#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include "reply_count.h"

static const char stream[] =
    "+OK\r\n:12\r\n$5\r\nhe\r\no\r\n$-1\r\n*2\r\n$1\r\na\r\n*2\r\n:1\r\n:2\r\n*0\r\n"
    "-ERR no\r\n*-1\r\n*1\r\n*0\r\n*2\r\n-ERR no\r\n$-1\r\n$0\r\n\r\n";

static void counts_the_same_for_each_segment_size(void **state)
{
    const size_t len = sizeof(stream) - 1;
    for (size_t size = 1; size <= len; size++) {
        struct reply_count c = {0};
        struct reply_tally sum = {0}, tally;
        unsigned stops[REPLY_NOT_RESP + 1] = {0};
        for (size_t at = 0; at < len; at += size) {
            struct slice input = slice_from(stream + at, len - at < size ? len - at : size);
            while (input.len > 0) {
                enum reply_stop stop = reply_count_feed(&c, &input, &tally);
                stops[stop]++;
                sum.replies += tally.replies;
                sum.hits += tally.hits;
                sum.misses += tally.misses;
                if (stop != REPLY_INPUT_USED) {
                    assert_string_equal(c.line, "-ERR no");
                    assert_int_equal(sum.replies, stop == REPLY_ERROR ? 7 : 9);
                }
            }
        }
        assert_int_equal(sum.replies, 11);
        assert_int_equal(sum.hits, 5);
        assert_int_equal(sum.misses, 3);
        assert_int_equal(stops[REPLY_ERROR], 1);
        assert_int_equal(stops[REPLY_NESTED_ERROR], 1);
        assert_int_equal(c.open, 0);
    }
}

static void truncates_a_long_error(void **state)
{
    char text[1000];
    memset(text, '-', sizeof(text));
    text[sizeof(text) - 1] = '\n';
    struct reply_count c = {0};
    struct reply_tally tally;
    struct slice input = slice_from(text, sizeof(text));
    assert_int_equal(reply_count_feed(&c, &input, &tally), REPLY_ERROR);
    assert_int_equal(strlen(c.line), sizeof(c.line) - 1);
}

static void refuses_what_is_not_resp(void **state)
{
    static const char *const texts[] = {"HTTP/1.1", "HTTP/1.1\r\n", "\n", "\x15\x03"};
    for (unsigned i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        struct reply_count c = {0};
        struct reply_tally tally;
        struct slice input = slice_str(texts[i]);
        assert_int_equal(reply_count_feed(&c, &input, &tally), REPLY_NOT_RESP);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(counts_the_same_for_each_segment_size),
        cmocka_unit_test(truncates_a_long_error),
        cmocka_unit_test(refuses_what_is_not_resp),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
