/* The assertions of the trace language. */
#include <string.h>
#include "tcp_test.h"
#include "tcp_trace.h"

static void run_is(char **word)
{
    static const char *const names[] = {[TCP_CLOSED] = "CLOSED",
                                        [TCP_SYN_SENT] = "SYN-SENT",
                                        [TCP_SYN_RECEIVED] = "SYN-RECEIVED",
                                        [TCP_ESTABLISHED] = "ESTABLISHED",
                                        [TCP_CLOSE_WAIT] = "CLOSE-WAIT",
                                        [TCP_FIN_WAIT_1] = "FIN-WAIT-1",
                                        [TCP_FIN_WAIT_2] = "FIN-WAIT-2",
                                        [TCP_CLOSING] = "CLOSING",
                                        [TCP_LAST_ACK] = "LAST-ACK"};
    const char *is = STAT(conns_time_wait) ? "TIME-WAIT" : "CLOSED";
    if (STAT(conns_open))
        is = names[STATE()];
    if (!word[0] || strcmp(is, word[0]) != 0)
        trace_fail("the connection is %s", is);
}

/* The expected value is N or FROM-TO. */
static void equal(const char *what, uint64_t is, char **word)
{
    struct tcp_block range = trace_range(word[0]);
    if (is < range.left || is > range.right)
        trace_fail("%s is %u", what, (uint32_t)is);
}

static void run_cwnd(char **word)
{
    equal("cwnd", INFO().cwnd_bytes, word);
}

static void run_ssthresh(char **word)
{
    equal("ssthresh", INFO().ssthresh_bytes, word);
}

/* Checks the receive window in bytes. */
static void run_window(char **word)
{
    equal("the window", INFO().rcv_wnd, word);
}

static void run_counter(char **word)
{
#define X(name)                                   \
    if (word[0] && strcmp(word[0], #name) == 0) { \
        equal(#name, STAT(name), word + 1);       \
        return;                                   \
    }
    TCP_STATS
#undef X
    trace_fail("there is no such counter");
}

/* Checks BBR's state and, optionally, its pacing rate in KB/s. */
static void run_bbr(char **word)
{
    static const char *const names[] = {[TCP_BBR_STARTUP] = "STARTUP",
                                        [TCP_BBR_DRAIN] = "DRAIN",
                                        [TCP_BBR_PROBE_BW] = "PROBE_BW",
                                        [TCP_BBR_PROBE_RTT] = "PROBE_RTT"};
    const struct tcp_pace *p = tcp_test_conn()->cc.pace;
    if (!p || !word[0] || strcmp(names[p->bbr.mode], word[0]) != 0)
        trace_fail("BBR is in %s", p ? names[p->bbr.mode] : "no state");
    if (word[1])
        equal("the rate", p->bbr.rate / 1000, word + 1);
}

static void run_quiet(char **word)
{
}

bool trace_expect(char **word)
{
    static const struct {
        const char *name;
        void (*run)(char **word);
    } verbs[] = {{"is", run_is},           {"cwnd", run_cwnd}, {"ssthresh", run_ssthresh},
                 {"counter", run_counter}, {"bbr", run_bbr},   {"quiet", run_quiet},
                 {"window", run_window}};
    for (size_t i = 0; i < count_of(verbs); i++) {
        if (strcmp(word[0], verbs[i].name) != 0)
            continue;
        verbs[i].run(word + 1);
        return true;
    }
    return false;
}
