#include "tcp_report.h"
#include <inttypes.h>
#include <stdio.h>

enum tcp_report_weight tcp_report(struct tcp_stats *before, const struct tcp_stats *now,
                                  char text[TCP_REPORT_SIZE])
{
    struct tcp_stats d;
#define X(name) d.name = now->name - before->name;
    TCP_STATS
#undef X
    *before = *now;
    uint64_t resent = d.retransmitted_segments;
    if (resent == 0)
        return TCP_REPORT_NOTHING;
    uint64_t timeouts =
        d.retransmitted_after_timeout < resent ? d.retransmitted_after_timeout : resent;
    snprintf(text, TCP_REPORT_SIZE,
             "TCP sent %" PRIu64 " segments: %" PRIu64 " retransmitted (%" PRIu64
             " after timeouts, %" PRIu64 " in handshakes, %" PRIu64 " as tail loss probes, %" PRIu64
             " by fast retransmit), %" PRIu64 " spuriously; %" PRIu64 " tail loss probes, %" PRIu64
             " reordered segments, %" PRIu64 " recoveries undone, %" PRIu64
             " ECN window reductions",
             d.segments_out, resent, timeouts, d.retransmitted_handshakes, d.retransmitted_probes,
             d.retransmitted_fast, d.retransmits_needless, d.tail_probes, d.reorderings,
             d.recoveries_undone, d.ecn_reductions);
    return resent >= 100 && resent >= d.segments_out / 100 ? TCP_REPORT_MUCH : TCP_REPORT_LITTLE;
}
