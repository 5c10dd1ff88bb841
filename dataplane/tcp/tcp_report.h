/* Formats the log line that summarizes retransmissions and their causes since the last report.
 * Pure. */
#pragma once
#include "tcp.h"

#define TCP_REPORT_SIZE 512

enum tcp_report_weight {
    TCP_REPORT_NOTHING, /* no retransmissions; text is not written */
    TCP_REPORT_LITTLE,
    TCP_REPORT_MUCH, /* at least 100 retransmissions, and at least 1% of the segments */
};

/* now holds the counters summed over all lcores. Reports the difference to *before, then sets
 * *before to *now. */
enum tcp_report_weight tcp_report(struct tcp_stats *before, const struct tcp_stats *now,
                                  char text[TCP_REPORT_SIZE]);
