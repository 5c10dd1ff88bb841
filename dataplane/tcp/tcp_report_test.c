/* The log line that summarizes retransmissions. */
#include "test_cmocka.h"
#include <string.h>
#include "tcp_report.h"

static void test_no_report_without_retransmissions(void **state)
{
    char text[TCP_REPORT_SIZE];
    struct tcp_stats before = {.segments_out = 5, .retransmitted_segments = 3}, now = before;
    now.segments_out = 1000;
    assert_int_equal(tcp_report(&before, &now, text), TCP_REPORT_NOTHING);
    assert_int_equal(before.segments_out, 1000);
}

static void test_since_the_last_report(void **state)
{
    char text[TCP_REPORT_SIZE];
    struct tcp_stats before = {.segments_out = 1000, .retransmitted_segments = 40};
    struct tcp_stats now = {.segments_out = 11000,
                            .retransmitted_segments = 139,
                            .retransmitted_after_timeout = 9,
                            .retransmitted_handshakes = 5,
                            .retransmitted_probes = 2,
                            .retransmitted_fast = 83,
                            .retransmits_needless = 4,
                            .tail_probes = 3,
                            .reorderings = 2,
                            .recoveries_undone = 1};
    assert_int_equal(tcp_report(&before, &now, text), TCP_REPORT_LITTLE);
    assert_string_equal(
        text, "TCP sent 10000 segments: 99 retransmitted (9 after timeouts, 5 in handshakes, 2 as "
              "tail loss probes, 83 by fast retransmit), 4 spuriously; 3 tail loss probes, 2 "
              "reordered segments, 1 recoveries undone, 0 ECN window reductions");
    now.segments_out += 10000;
    now.retransmitted_segments += 100;
    assert_int_equal(tcp_report(&before, &now, text), TCP_REPORT_MUCH);
    now.segments_out += 1000000;
    now.retransmitted_segments += 100;
    assert_int_equal(tcp_report(&before, &now, text), TCP_REPORT_LITTLE);
}

static void test_the_largest_numbers_fit(void **state)
{
    char text[TCP_REPORT_SIZE];
    struct tcp_stats before = {0}, now;
    memset(&now, 0xff, sizeof(now));
    tcp_report(&before, &now, text);
    assert_non_null(strstr(text, "ECN window reductions"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_report_without_retransmissions),
        cmocka_unit_test(test_since_the_last_report),
        cmocka_unit_test(test_the_largest_numbers_fit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
