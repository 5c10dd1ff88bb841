/* Runs golden traces against the real engine in virtual time. testing/traces/README.md describes
 * the language.
 *
 * The arguments are trace files. Every trace is one test; failures are reported in trace syntax. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "tcp_test.h"
#include "tcp_trace.h"
#include "tcp_trace_peer.h"

#define TRACES_MAX 256
#define LINES_MAX 2048
#define WORDS_MAX 40
#define BUSY_BYTES (1u << 20) /* minimum queued by `busy` */

struct line {
    const char *file;
    uint32_t number;
    char text[160];
};

/* Lines [first, end) belong to one trace. */
struct trace {
    const char *title;
    uint32_t first, end;
};

static struct line lines[LINES_MAX];
static uint32_t line_count;

/* State of the current trace. */
static struct {
    const struct line *at;
    char *word[WORDS_MAX]; /* words of the current line, NULL-terminated */
    uint64_t ms;
    uint32_t peer_next, node_next; /* next sequence number of each side */
    uint32_t node_iss;             /* in the trace's numbering, once a SYN was sent */
    bool node_iss_known;
    uint32_t node_ts; /* the node's timestamp at 0 ms */
    bool ecn, busy;   /* busy: the application always has data to send */
} R;
static struct trace_peer peer; /* the automatic peer of `path` */

void trace_fail(const char *format, ...)
{
    char what[300];
    va_list args;
    va_start(args, format);
    vsnprintf(what, sizeof(what), format, args);
    va_end(args);
    print_error("%s:%u: at %u ms: %s\n", R.at->file, R.at->number, (uint32_t)R.ms, what);
    _fail(R.at->file, (int)R.at->number);
    abort();
}

/* --- sent segments --- */

static bool sent_take(void)
{
    if (!test_port_take_segment(&T.net.port, &T.last))
        return false;
    tcp_options_parse(T.last.options, T.last.options_len, T.last.flags & SYN, &T.last_options);
    if (T.last_options.has_ts) {
        T.ts_seen = T.last_options.ts_val;
        R.node_ts = T.ts_seen - (uint32_t)R.ms;
    }
    return true;
}

static void nothing_sent(void)
{
    char got[200];
    if (!sent_take())
        return;
    trace_sent_print(got, sizeof(got));
    trace_fail("the node sent more than the trace has: out %s", got);
}

/* Maps the node's real ISN to the trace's numbering whenever the trace expects a new SYN. */
static void iss_learn(const struct trace_segment *want)
{
    if (!(T.last.flags & SYN) || !want->has_range)
        return;
    if (!R.node_iss_known || R.node_iss != want->left)
        T.iss = T.last.seq - want->left;
    R.node_iss = want->left;
    R.node_iss_known = true;
}

static bool sack_matches(const struct trace_segment *want)
{
    const struct tcp_options *o = &T.last_options;
    if (o->sack_count != want->sack_count)
        return false;
    for (uint8_t i = 0; i < o->sack_count; i++)
        if (o->sack[i].left != want->sack[i].left || o->sack[i].right != want->sack[i].right)
            return false;
    return true;
}

/* Compares the last sent segment with segment i of the want->times segments of a line. */
static bool sent_matches(const struct trace_segment *want, uint32_t i)
{
    uint32_t len = (want->right - want->left) / want->times, left = want->left + i * len;
    uint8_t compared = (uint8_t)(SYN | FIN | RST | (R.ecn ? ECE | CWR : 0)), pattern[65536];
    if (want->flags & (SYN | RST))
        compared |= ACK;
    uint8_t flags = (uint8_t)(want->flags | (want->has_ack ? ACK : 0));
    if ((T.last.flags & compared) != (flags & compared) || T.last.data_len != len)
        return false;
    if (want->has_range && T.last.seq - T.iss != left)
        return false;
    tcp_test_pattern(pattern, left, len);
    return (!want->has_ack || T.last.ack == want->ack) &&
           (!want->has_window || T.last.window == want->window) &&
           (!want->has_ts_ecr || T.last_options.ts_ecr == want->ts_ecr) &&
           (!R.ecn || want->marked == (T.last.ecn != 0)) && sack_matches(want) &&
           memcmp(pattern, T.last.data, len) == 0;
}

static void run_out(char **word)
{
    struct trace_segment want = trace_segment_read(word);
    char got[200];
    for (uint32_t i = 0; i < want.times; i++) {
        if (!sent_take())
            trace_fail("the node sent nothing");
        iss_learn(&want);
        trace_sent_print(got, sizeof(got));
        if (!sent_matches(&want, i))
            trace_fail("the node sent: out %s", got);
        uint32_t end = T.last.seq - T.iss + T.last.data_len + ((T.last.flags & (SYN | FIN)) != 0);
        if (!(T.last.flags & RST))
            R.node_next = seq_max(R.node_next, end);
    }
}

/* --- actions of the peer and the application --- */

static void run_in(char **word)
{
    struct trace_segment s = trace_segment_read(word);
    bool first = (s.flags & (SYN | RST)) != 0;
    uint32_t len = (s.right - s.left) / s.times;
    for (uint32_t i = 0; i < s.times; i++) {
        struct test_seg seg = {.seq = s.has_range ? s.left + i * len : R.peer_next,
                               .ack = s.has_ack ? s.ack : R.node_next,
                               .len = len,
                               .window = s.has_window && s.window == 0 ? ZERO_WINDOW : s.window,
                               .ts_val = s.ts_val,
                               .ts_ecr = s.has_ts_ecr ? R.node_ts + s.ts_ecr : 0,
                               .sack_count = s.sack_count,
                               .ecn = s.marked ? 3 : 0};
        seg.flags = (uint16_t)(s.flags | (first && !s.has_ack ? 0 : ACK));
        if (s.flags & SYN) {
            seg.mss = T.peer.mss;
            seg.sack_ok = T.peer.sack_on;
        }
        memcpy(seg.sack, s.sack, sizeof(seg.sack));
        tcp_test_send(&seg);
        uint32_t end = seg.seq + len + ((s.flags & (SYN | FIN)) != 0);
        if (!(s.flags & RST))
            R.peer_next = s.flags & SYN ? end : seq_max(R.peer_next, end);
    }
}

static void run_close(char **word)
{
    struct stream *s = T.user.stream;
    T.user.stream = NULL;
    s->ops->close(s);
    tcp_test_round();
}

static void run_connect(char **word)
{
    tcp_test_connect_start();
}

static void run_write(char **word)
{
    tcp_test_write(NULL, trace_number(word[0]));
}

/* --- the automatic peer --- */

/* path RTT [KB/S] */
static void run_path(char **word)
{
    if (peer.rtt_ms == 0) {
        peer.next = R.node_next;
        peer.ts_recent = T.ts_seen;
    }
    peer.rtt_ms = trace_number(word[0]);
    peer.kbps = word[1] ? trace_number(word[1]) : 0;
}

static void run_busy(char **word)
{
    R.busy = true;
}

static void run_hold(char **word)
{
    T.user.hold = true;
}

static void run_lose(char **word)
{
    peer.lose = trace_number(word[0]);
}

static void run_late(char **word)
{
    peer.late_ms = trace_number(word[0]);
}

static void segments_fly(void)
{
    while (sent_take()) {
        struct trace_in_flight f = {.bytes.left = T.last.seq - T.iss,
                                    .bytes.right = T.last.seq - T.iss + T.last.data_len,
                                    .ts_val = T.last_options.ts_val};
        R.node_next = seq_max(R.node_next, f.bytes.right);
        trace_peer_sent(&peer, R.ms, &f);
    }
}

static void answers_give(void)
{
    struct trace_answer a;
    if (peer.rtt_ms == 0)
        return;
    if (R.busy && T.user.stream->out.len < BUSY_BYTES)
        tcp_test_write(NULL, BUSY_BYTES);
    segments_fly();
    while (trace_peer_answer(&peer, R.ms, &a)) {
        struct test_seg seg = {.seq = R.peer_next, .ack = a.ack, .ts_ecr = a.ts_ecr};
        if (T.peer.sack_on) {
            seg.sack_count = a.sack_count;
            memcpy(seg.sack, a.sack, sizeof(a.sack));
        }
        tcp_test_send(&seg);
        segments_fly();
    }
}

/* --- setup lines --- */

static void run_with(char **word)
{
    for (; *word; word++) {
        if (strcmp(*word, "sack") == 0)
            T.peer.sack_on = true;
        else if (strcmp(*word, "ts") == 0)
            T.peer.ts_on = true;
        else if (T.peer.ts_on && **word >= '0' && **word <= '9')
            T.peer.ts = trace_number(*word);
        else if (strcmp(*word, "ecn") == 0)
            R.ecn = true;
        else if (strcmp(*word, "cubic") == 0)
            T.config.cc = TCP_CC_CUBIC;
        else if (strcmp(*word, "bbr") == 0)
            T.config.cc = TCP_CC_BBR;
        else if (strcmp(*word, "scale") == 0)
            T.peer.scale_on = (T.peer.scale = (uint8_t)trace_number(*++word)) != 0;
        else if (strcmp(*word, "mss") == 0)
            T.peer.mss = (uint16_t)trace_number(*++word);
        else if (strcmp(*word, "memory") == 0)
            T.config.rx_memory_bytes = trace_number(*++word);
        else if (strcmp(*word, "rtt") == 0)
            T.peer.rtt_ms = trace_number(*++word);
        else
            trace_fail("unknown option of `with`: %s", *word);
    }
}

static void start(void)
{
    if (!T.tcp)
        tcp_test_start(0);
}

/* open PEER NODE: completes a handshake after which these are the next sequence numbers. */
static void run_open(char **word)
{
    R.peer_next = trace_number(word[0]);
    R.node_next = trace_number(word[0] ? word[1] : NULL);
    T.peer.iss = R.peer_next - 1;
    start();
    if (R.ecn) {
        struct test_seg syn = {.flags = SYN | ECE | CWR, .mss = T.peer.mss, .sack_ok = true};
        tcp_test_send(&syn);
        EXPECT(.flags = SYN | ACK | ECE, .ack = 1, .mss = 1460, .sack_ok = true);
        ADVANCE(T.peer.rtt_ms);
        SEND(.seq = 1, .ack = 1);
    } else {
        OPEN();
    }
    T.peer.iss = 0;
    R.node_iss = R.node_next - 1;
    R.node_iss_known = true;
    T.iss -= R.node_iss;
}

static const struct verb {
    const char *name;
    void (*run)(char **word);
    bool before; /* a setup line, without a time */
} verbs[] = {
    {"with", run_with, true},        {"open", run_open, true},    {"in", run_in, false},
    {"out", run_out, false},         {"write", run_write, false}, {"close", run_close, false},
    {"connect", run_connect, false}, {"path", run_path, false},   {"busy", run_busy, false},
    {"lose", run_lose, false},       {"late", run_late, false},   {"hold", run_hold, false},
};

static void time_pass(uint64_t ms)
{
    if (ms < R.ms)
        trace_fail("the time is earlier than that of the previous line");
    for (; R.ms < ms; R.ms++) {
        answers_give();
        nothing_sent();
        tcp_test_advance(1);
    }
    answers_give();
}

static void line_run(const struct line *l)
{
    char text[sizeof(l->text)], *rest = text;
    uint32_t count = 0;
    R.at = l;
    strcpy(text, l->text);
    for (char *w; count + 1 < WORDS_MAX && (w = strtok_r(rest, " ", &rest)) != NULL; count++)
        R.word[count] = w;
    R.word[count] = NULL;
    char **word = R.word;
    if (word[0][0] >= '0' && word[0][0] <= '9') {
        start();
        time_pass(trace_number(*word++));
    }
    for (size_t i = 0; i < count_of(verbs); i++) {
        if (!*word || strcmp(*word, verbs[i].name) != 0)
            continue;
        if (!verbs[i].before && verbs[i].run != run_out)
            nothing_sent();
        verbs[i].run(word + 1);
        return;
    }
    nothing_sent();
    if (!*word || !trace_expect(word))
        trace_fail("unknown command");
}

static void test_trace(void **state)
{
    const struct trace *t = *state;
    memset(&R, 0, sizeof(R));
    memset(&peer, 0, sizeof(peer));
    tcp_test_defaults();
    T.peer.iss = 0;
    for (uint32_t i = t->first; i < t->end; i++)
        line_run(&lines[i]);
    nothing_sent();
}

/* --- files --- */

static const char usage[] =
    "Usage: tcp_trace_test FILE...\n"
    "Runs the golden traces in these files, dataplane/tcp/testing/traces/rack.txt for example,\n"
    "against the TCP engine in virtual time. dataplane/tcp/testing/traces/README.md describes the "
    "language.\n";

/* Prints an error and returns false on failure. */
static bool file_read(const char *path, struct trace *traces, size_t *count)
{
    FILE *f = fopen(path, "r");
    if (!f) {
        fprintf(stderr, "%s: %s\n", path, strerror(errno));
        return false;
    }
    char text[256];
    for (uint32_t number = 1; fgets(text, sizeof(text), f); number++) {
        text[strcspn(text, "\n")] = '\0';
        if (strncmp(text, "== ", 3) == 0) {
            CHECK(*count < TRACES_MAX);
            traces[(*count)++] = (struct trace){strdup(text + 3), line_count, line_count};
            continue;
        }
        text[strcspn(text, "#")] = '\0';
        if (text[strspn(text, " ")] == '\0')
            continue;
        if (*count == 0 || line_count == LINES_MAX || strlen(text) >= sizeof(lines[0].text)) {
            fprintf(stderr, "%s:%u: %s\n", path, number,
                    *count == 0 ? "a trace begins with \"== \" and its name"
                                : "the line is too long, or there are too many lines");
            fclose(f);
            return false;
        }
        lines[line_count] = (struct line){.file = path, .number = number};
        strcpy(lines[line_count++].text, text);
        traces[*count - 1].end = line_count;
    }
    fclose(f);
    return true;
}

int main(int argc, char **argv)
{
    static struct trace traces[TRACES_MAX];
    static struct CMUnitTest tests[TRACES_MAX];
    size_t count = 0;
    for (int i = 1; i < argc; i++) {
        if (!file_read(argv[i], traces, &count))
            return 1;
    }
    if (count == 0) {
        fputs(usage, stderr);
        return 1;
    }
    for (size_t i = 0; i < count; i++)
        tests[i] = (struct CMUnitTest){.name = traces[i].title,
                                       .test_func = test_trace,
                                       .teardown_func = tcp_test_teardown,
                                       .initial_state = &traces[i]};
    return _cmocka_run_group_tests("traces", tests, count, NULL, NULL);
}
