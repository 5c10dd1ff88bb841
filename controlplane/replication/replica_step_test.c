/* Golden traces in virtual time. "<" is what the primary says, ">" what goes out, "[1000]" the time
 * in ms, when it has moved. */
#include "replica_step.h"
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#define ID_A "aaaaaaaaaabbbbbbbbbbccccccccccdddddddddd"
#define ID_B "1111111111222222222233333333334444444444"

struct scene {
    struct replica *replica;
    struct replica_settings settings;
    struct replica_history history;
    uint64_t now_us, told_us;
    char trace[8192];
    size_t len;
};

__attribute__((format(printf, 2, 3))) static void note(struct scene *s, const char *format, ...)
{
    va_list args;
    if (s->now_us != s->told_us)
        s->len +=
            (size_t)sprintf(s->trace + s->len, "[%llu]\n", (unsigned long long)s->now_us / 1000);
    s->told_us = s->now_us;
    va_start(args, format);
    s->len += (size_t)vsnprintf(s->trace + s->len, sizeof(s->trace) - s->len, format, args);
    va_end(args);
    assert_true(s->len < sizeof(s->trace) - 64);
}

/* Requests as words, a line for each. */
static void note_requests(struct scene *s, struct slice sent, bool rdb)
{
    char text[2048];
    assert_true(sent.len < sizeof(text));
    memcpy(text, sent.data, sent.len);
    text[sent.len] = '\0';
    for (char *at = text; *at;) {
        long words = strtol(at + 1, &at, 10);
        note(s, rdb ? "rdb>" : ">");
        while (words-- > 0) {
            long len = strtol(at + 3, &at, 10);
            note(s, " %.*s", (int)len, at + 2);
            at += 2 + len;
        }
        at += 2;
        note(s, "\n");
    }
}

static size_t step(struct scene *s, struct replica_event e)
{
    static const char *const transfers[] = {
        [REPLICA_TRANSFER_FULL] = "payload", [REPLICA_TRANSFER_PARTIAL] = "stream"};
    struct replica_actions a;
    e.now_us = s->now_us;
    e.settings = &s->settings;
    e.history = &s->history;
    replica_step(s->replica, &e, &a);
    if (a.text[0] != '\0')
        note(s, "%s %s\n", a.warning ? "!" : "#", a.text);
    if (a.close)
        note(s, "close\n");
    if (a.open)
        note(s, "open\n");
    if (a.open_rdb)
        note(s, "open rdb\n");
    if (a.send.len > 0)
        note_requests(s, a.send, a.send_rdb);
    if (a.refused && s->settings.failover)
        note(s, "refused\n");
    if (a.transfer != REPLICA_TRANSFER_NONE)
        note(s, "%s %.4s %llu\n", transfers[a.transfer], a.replid, (unsigned long long)a.offset);
    if (a.direct)
        note(s, "direct\n");
    if (a.dual)
        note(s, "dual\n");
    if (a.module != JSON_MODULE_NONE)
        note(s, a.module == JSON_MODULE_VALKEY ? "valkey-json\n" : "RedisJSON\n");
    return a.used;
}

static void event(struct scene *s, enum replica_event_kind kind)
{
    step(s, (struct replica_event){.kind = kind, .why = "closed"});
}

/* In pieces of at most so many bytes; what is left when the link is handed over or closed. */
static size_t say_pieces(struct scene *s, const char *text, size_t piece)
{
    size_t len = strlen(text);
    while (len > 0 && replica_link_state(s->replica) == REPL_LINK_HANDSHAKE) {
        struct replica_event e = {.kind = REPLICA_EVENT_BYTES,
                                  .bytes = slice_from(text, len < piece ? len : piece),
                                  .rdb = replica_reads_rdb(s->replica)};
        size_t used = step(s, e);
        assert_true(used > 0 && used <= e.bytes.len);
        text += used;
        len -= used;
    }
    return len;
}

static size_t say(struct scene *s, const char *text)
{
    return say_pieces(s, text, SIZE_MAX);
}

static void later_ms(struct scene *s, uint64_t ms)
{
    s->now_us += ms * 1000;
    event(s, REPLICA_EVENT_TICK);
}

static void is(struct scene *s, const char *expected)
{
    assert_string_equal(s->trace, expected);
    s->len = 0;
    s->trace[0] = '\0';
}

static int setup(void **state)
{
    struct scene *s = calloc(1, sizeof(*s));
    s->replica = replica_new();
    s->settings = (struct replica_settings){.port = 6379, .timeout_us = 60000000};
    *state = s;
    return 0;
}

static int teardown(void **state)
{
    struct scene *s = *state;
    replica_free(s->replica);
    free(s);
    return 0;
}

#define GREETING                                                       \
    "> REPLCONF listening-port 6379\n"                                 \
    "> REPLCONF capa eof capa psync2 capa json-bloom capa field-ttl\n" \
    "> REPLCONF version 9.0.0\n"
/* What Redis says to that. */
#define REDIS_AGREES "+PONG\r\n+OK\r\n+OK\r\n-ERR Unrecognized REPLCONF option: version\r\n"
#define AGREES REDIS_AGREES "*0\r\n" /* also to HELLO */

/* Up to the question for data. */
static void introduce(struct scene *s)
{
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES);
}

static void test_first_sync(void **state)
{
    struct scene *s = *state;
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_NONE);
    introduce(s);
    is(s, "open\n> PING\n" GREETING "> HELLO\n> PSYNC ? -1\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_HANDSHAKE);
    assert_int_equal(say(s, "\n\n+FULLRESYNC " ID_A " 17\r\n$5\r\nREDIS"), 9);
    is(s, "# Full resync from primary: " ID_A ":17\npayload aaaa 17\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_SYNC);
    assert_true(replica_next_us(s->replica) == UINT64_MAX);
    event(s, REPLICA_EVENT_SYNCED);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECTED);
}

/* FAILOVER: whoever is asked becomes the primary, or says no. */
static void test_hand_over(void **state)
{
    struct scene *s = *state;
    s->settings.failover = true;
    s->history = (struct replica_history){.known = true, .replid = ID_A, .next_offset = 18};
    introduce(s);
    is(s, "open\n> PING\n" GREETING "> HELLO\n> PSYNC " ID_A " 18 FAILOVER\n");
    say(s, "-ERR no\r\n");
    is(s, "! Unexpected reply to PSYNC from the primary: -ERR no\nclose\nrefused\n");
}

static void test_any_split(void **state)
{
    struct scene *s = *state;
    for (size_t piece = 1; piece < 70; piece++) {
        event(s, REPLICA_EVENT_FOLLOW);
        event(s, REPLICA_EVENT_UP);
        is(s, piece == 1 ? "open\n> PING\n" : "close\nopen\n> PING\n");
        say_pieces(s, AGREES "\n+FULLRESYNC " ID_A " 17\r\n", piece);
        is(s, GREETING "> HELLO\n> PSYNC ? -1\n# Full resync from primary: " ID_A
                       ":17\npayload aaaa 17\n");
    }
}

static void test_password_and_address(void **state)
{
    struct scene *s = *state;
    s->settings.user = slice_str("copy");
    s->settings.password = slice_str("pass word");
    s->settings.announce_ip = slice_str("10.0.0.9");
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_UP);
    say(s, "-NOAUTH Authentication required.\r\n");
    say(s, "+OK\r\n+OK\r\n-ERR what\r\n+OK json-bloom\r\n+OK\r\n");
    is(s, "open\n> PING\n"
          "> AUTH copy pass word\n"
          "> REPLCONF listening-port 6379\n"
          "> REPLCONF ip-address 10.0.0.9\n"
          "> REPLCONF capa eof capa psync2 capa json-bloom capa field-ttl\n"
          "> REPLCONF version 9.0.0\n"
          "# (Non critical) The primary does not understand REPLCONF ip-address: -ERR what\n"
          "> PSYNC ? -1\n");
}

static void test_wrong_password(void **state)
{
    struct scene *s = *state;
    s->settings.password = slice_str("x");
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_UP);
    say(s, "+PONG\r\n-WRONGPASS invalid\r\n");
    later_ms(s, 999);
    later_ms(s, 1);
    is(s, "open\n> PING\n> AUTH x\n" GREETING
          "! Unable to AUTH to the primary: -WRONGPASS invalid\nclose\n"
          "[1000]\nopen\n");
}

static void history_is(struct scene *s, const char *replid, uint64_t next_offset)
{
    s->history.known = true;
    strcpy(s->history.replid, replid);
    s->history.next_offset = next_offset;
}

static void test_partial(void **state)
{
    struct scene *s = *state;
    history_is(s, ID_A, 101);
    introduce(s);
    assert_int_equal(say(s, "+CONTINUE\r\n*1\r\n"), 4);
    is(s, "open\n> PING\n" GREETING "> HELLO\n> PSYNC " ID_A " 101\n"
          "# Successful partial resynchronization with the primary: " ID_A ":100\n"
          "stream aaaa 100\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECTED);

    /* The link is lost after some time: at once again, and the stream has another name now. */
    s->now_us += 5000000;
    event(s, REPLICA_EVENT_DOWN);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
    event(s, REPLICA_EVENT_TICK);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES "+CONTINUE " ID_B "\r\n");
    is(s, "[5000]\n! Connection with the primary lost: closed\nopen\n> PING\n" GREETING
          "> HELLO\n> PSYNC " ID_A " 101\n"
          "# Successful partial resynchronization with the primary: " ID_B ":100\n"
          "stream 1111 100\n");
}

static void test_not_now(void **state)
{
    struct scene *s = *state;
    introduce(s);
    say(s, "-NOMASTERLINK Can't SYNC while not connected with my master\r\n");
    later_ms(s, 1000);
    is(s, "open\n> PING\n" GREETING "> HELLO\n> PSYNC ? -1\n"
          "# The primary is currently unable to PSYNC but should be in the future: "
          "-NOMASTERLINK Can't SYNC while not connected with my master\nclose\n"
          "[1000]\nopen\n");
}

static void test_timeouts(void **state)
{
    struct scene *s = *state;
    event(s, REPLICA_EVENT_FOLLOW);
    later_ms(s, 59999);
    later_ms(s, 1);
    is(s, "open\n[60000]\n! Timeout connecting to the primary\nclose\n");
    later_ms(s, 0);
    event(s, REPLICA_EVENT_UP);
    later_ms(s, 59000);
    say(s, "\n"); /* it is there: that counts */
    later_ms(s, 59000);
    later_ms(s, 1000);
    is(s, "open\n> PING\n[179000]\n! Timeout during the handshake with the primary\nclose\n");
}

static void test_refused_connection(void **state)
{
    struct scene *s = *state;
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_DOWN);
    later_ms(s, 500);
    assert_true(replica_next_us(s->replica) == 1000000);
    later_ms(s, 500);
    event(s, REPLICA_EVENT_STOP);
    later_ms(s, 5000);
    is(s, "open\n! Error condition on the socket for SYNC: closed\n[1000]\nopen\nclose\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_NONE);
}

static void test_stuck(void **state)
{
    struct scene *s = *state;
    introduce(s);
    say(s, "+FULLRESYNC " ID_A " 17\r\n");
    s->len = 0;
    event(s, REPLICA_EVENT_STUCK);
    later_ms(s, 100000);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
    event(s, REPLICA_EVENT_FOLLOW);
    is(s, "! Replication has stopped: closed. Correct the cause, then restart replication with "
          "REPLICAOF (in a cluster, CLUSTER REPLICATE)\n[100000]\nopen\n");
}

/* From where it was, the stream would stop at the same command: REPLICAOF asks for all data. What
 * a payload did not replace is still a place elsewhere. */
static void test_stuck_at_a_command(void **state)
{
    struct scene *s = *state;
    history_is(s, ID_A, 101);
    introduce(s);
    say(s, "+FULLRESYNC " ID_B " 17\r\n");
    event(s, REPLICA_EVENT_STUCK);
    s->len = 0;
    introduce(s);
    assert_non_null(strstr(s->trace, "> PSYNC " ID_A " 101\n"));
    say(s, "+CONTINUE\r\n");
    event(s, REPLICA_EVENT_STUCK);
    event(s, REPLICA_EVENT_STOP);
    s->len = 0;
    introduce(s);
    assert_non_null(strstr(s->trace, "> PSYNC ? -1\n"));
}

static void down(struct scene *s, enum replica_event_kind kind, bool lost)
{
    step(s, (struct replica_event){.kind = kind, .why = "nonsense", .lost = lost});
}

/* A stream that has lost its place is not asked for from there again: all data is. */
static void test_a_place_that_is_lost(void **state)
{
    struct scene *s = *state;
    history_is(s, ID_A, 101);
    introduce(s);
    say(s, "+CONTINUE\r\n");
    s->len = 0;
    s->now_us += 60000000;
    down(s, REPLICA_EVENT_DOWN, true);
    event(s, REPLICA_EVENT_TICK);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES "+FULLRESYNC " ID_B " 17\r\n");
    is(s, "[60000]\n! Connection with the primary lost: nonsense\nopen\n> PING\n" GREETING
          "> HELLO\n> PSYNC ? -1\n# Full resync from primary: " ID_B ":17\npayload 1111 17\n");
    event(s, REPLICA_EVENT_SYNCED);
    /* What came with all data is a place again. */
    history_is(s, ID_B, 18);
    down(s, REPLICA_EVENT_DOWN, false);
    later_ms(s, 1000);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES);
    assert_non_null(strstr(s->trace, "> PSYNC " ID_B " 18\n"));
    s->len = 0;
    /* Also when nothing is tried before FOLLOW. */
    say(s, "+CONTINUE\r\n");
    down(s, REPLICA_EVENT_STUCK, true);
    introduce(s);
    assert_non_null(strstr(s->trace, "> PSYNC ? -1\n"));
}

/* Each costs the primary a fork: not for ever. */
static void test_data_that_is_never_loaded(void **state)
{
    struct scene *s = *state;
    introduce(s);
    say(s, "+FULLRESYNC " ID_A " 17\r\n");
    down(s, REPLICA_EVENT_DOWN, true);
    assert_false(replica_is_stuck(s->replica));
    later_ms(s, 1000);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES "+FULLRESYNC " ID_A " 17\r\n");
    s->len = 0;
    down(s, REPLICA_EVENT_DOWN, true);
    assert_true(replica_is_stuck(s->replica));
    later_ms(s, 100000);
    is(s, "! Replication has stopped: nonsense. Correct the cause, then restart replication with "
          "REPLICAOF (in a cluster, CLUSTER REPLICATE)\n");
    introduce(s);
    say(s, "+FULLRESYNC " ID_A " 17\r\n");
    event(s, REPLICA_EVENT_SYNCED);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECTED);
    /* A stream that was good for a while pays for what was before. */
    for (int i = 0; i < 5; i++) {
        s->now_us += 60000000;
        down(s, REPLICA_EVENT_DOWN, true);
        assert_false(replica_is_stuck(s->replica));
        event(s, REPLICA_EVENT_TICK);
        event(s, REPLICA_EVENT_UP);
        say(s, AGREES "+FULLRESYNC " ID_A " 17\r\n");
        event(s, REPLICA_EVENT_SYNCED);
        s->len = 0;
    }
}

/* The link is closed, and tried again a second later. */
static void refuses(struct scene *s, bool asked, const char *reply)
{
    s->history.known = asked;
    introduce(s);
    say(s, reply);
    if (replica_link_state(s->replica) != REPL_LINK_CONNECT)
        print_message("accepted: %s\n", reply);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
    assert_non_null(strstr(s->trace, "! "));
    assert_string_equal(s->trace + s->len - 6, "close\n");
    assert_null(strstr(s->trace, "payload"));
    assert_null(strstr(s->trace, "stream "));
    s->len = 0;
    s->trace[0] = '\0';
}

static void test_bad_replies(void **state)
{
    struct scene *s = *state;
    char endless[REPLICA_LINE_MAX + 2];
    history_is(s, ID_A, 7);
    refuses(s, false, "+FULLRESYNC\r\n");
    refuses(s, false, "+FULLRESYNC " ID_A "\r\n");
    refuses(s, false, "+FULLRESYNC " ID_A " \r\n");
    refuses(s, false, "+FULLRESYNC " ID_A " -1\r\n");
    refuses(s, false, "+FULLRESYNC " ID_A " 9223372036854775808\r\n");
    refuses(s, false, "+FULLRESYNC " ID_A "a 5\r\n");
    refuses(s, false, "+FULLRESYNC AAAAAAAAAABBBBBBBBBBCCCCCCCCCCDDDDDDDDDD 5\r\n");
    refuses(s, false, "+CONTINUE\r\n");
    refuses(s, false, "+CONTINUE " ID_A "\r\n");
    refuses(s, true, "+CONTINUE x\r\n");
    refuses(s, true, "+CONTINUED\r\n");
    refuses(s, true, "+CONTINUE " ID_A "1\r\n");
    refuses(s, false, "$-1\r\n");
    refuses(s, false, "-ERR unknown command 'PSYNC'\r\n");
    memset(endless, 'x', sizeof(endless) - 1);
    endless[sizeof(endless) - 1] = '\0';
    refuses(s, false, endless);
}

static void test_nul_in_a_line(void **state)
{
    struct scene *s = *state;
    introduce(s);
    struct replica_event e = {.kind = REPLICA_EVENT_BYTES, .bytes = slice_from("+\0\r\n", 4)};
    step(s, e);
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
}

/* Ends the link, and returns true if the next full resync begins with slotwire-stream. */
static bool resync_is_direct(struct scene *s)
{
    event(s, REPLICA_EVENT_DOWN);
    s->len = 0;
    later_ms(s, 1000);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES "+FULLRESYNC " ID_A " 17\r\n");
    bool announced = strstr(s->trace, "capa field-ttl capa slotwire-stream\n") != NULL;
    assert_int_equal(strstr(s->trace, "direct\n") != NULL, announced);
    return announced;
}

static void test_slotwire_stream_is_omitted_after_a_failure(void **state)
{
    struct scene *s = *state;
    introduce(s);
    assert_false(resync_is_direct(s));
    s->settings.loads_directly = true;
    assert_true(resync_is_direct(s));
    assert_false(resync_is_direct(s));
    assert_false(resync_is_direct(s));
    event(s, REPLICA_EVENT_SYNCED);
    assert_true(resync_is_direct(s));
    event(s, REPLICA_EVENT_STOP);
    introduce(s); /* a failed handshake does not count */
    assert_true(resync_is_direct(s));
}

static void test_another_node_at_the_address(void **state)
{
    struct scene *s = *state;
    s->settings.primary_id = ID_A;
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_UP);
    say(s, "+PONG\r\n+OK\r\n-WRONGNODE This node is another\r\n+OK\r\n");
    assert_non_null(strstr(s->trace, " capa primary-id=" ID_A "\n"));
    assert_null(strstr(s->trace, "PSYNC"));
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
    later_ms(s, 1000);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES);
    assert_non_null(strstr(s->trace, "PSYNC"));
}

#define END_OFFSET "$ENDOFF:17 " ID_A " 0 42\r\n"

static void dual_begin(struct scene *s)
{
    s->settings.dual_channel = true;
    introduce(s);
    say(s, "+DUALCHANNELSYNC\r\n");
    event(s, REPLICA_EVENT_UP);
    s->len = 0;
}

static void test_dual_channel(void **state)
{
    struct scene *s = *state;
    s->settings.dual_channel = s->settings.failover = true;
    s->settings.user = slice_str("copy");
    s->settings.password = slice_str("pw");
    history_is(s, ID_B, 5);
    introduce(s);
    assert_non_null(strstr(s->trace, "capa field-ttl capa dual-channel\n"));
    say(s, "*0\r\n"); /* AUTH has taken one of the replies */
    s->len = 0;
    say(s, "+DUALCHANNELSYNC\r\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_HANDSHAKE);
    event(s, REPLICA_EVENT_UP);
    say_pieces(s, "+OK\r\n+OK\r\n+OK\r\n+OK\r\n\n" END_OFFSET, 1);
    assert_false(replica_reads_rdb(s->replica));
    assert_int_equal(say(s, "+OK\r\n+CONTINUE " ID_A "\r\n*1"), 2);
    is(s, "open rdb\n"
          "rdb> AUTH copy pw\n"
          "rdb> REPLCONF listening-port 6379\n"
          "rdb> REPLCONF capa eof capa field-ttl rdb-only 1 rdb-channel 1\n"
          "rdb> REPLCONF version 9.0.0\n"
          "rdb> SYNC\n"
          "> REPLCONF set-rdb-client-id 42\n"
          "> PSYNC " ID_A " 18\n"
          "# Dual-channel full resync from primary: " ID_A ":17\npayload aaaa 17\ndual\n");
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_SYNC);
}

/* Returns true if the next attempt announces dual-channel. */
static bool retry_is_dual(struct scene *s)
{
    assert_int_equal(replica_link_state(s->replica), REPL_LINK_CONNECT);
    s->len = 0;
    later_ms(s, 1000);
    event(s, REPLICA_EVENT_UP);
    say(s, AGREES);
    assert_non_null(strstr(s->trace, "\n> PSYNC ? -1\n"));
    return strstr(s->trace, "dual-channel") != NULL;
}

static void test_dual_channel_is_omitted_after_a_refusal(void **state)
{
#define READY "+OK\r\n+OK\r\n+OK\r\n"
    static const char *const refusals[] = {
        "+OK\r\n-ERR Unrecognized REPLCONF option: rdb-channel\r\n",
        READY "-NOPERM\r\n",
        READY "$ENDOFF:17\r\n",
        READY "$ENDOFF:-1 " ID_A " 0 42\r\n",
        READY "$ENDOFF:17 abc 0 42\r\n",
        READY "$ENDOFF:17 " ID_A "\r\n",
        READY "$ENDOFF:17 " ID_A " 0\r\n",
        READY "$ENDOFF:17 " ID_A " 0 x\r\n",
        READY END_OFFSET "-ERR Unrecognized RDB client id 42\r\n",
        READY END_OFFSET "+OK\r\n+DUALCHANNELSYNC\r\n",
        READY END_OFFSET "+OK\r\n+FULLRESYNC " ID_A " 20\r\n"};
    struct scene *s = *state;
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
        event(s, REPLICA_EVENT_STOP);
        dual_begin(s);
        say(s, refusals[i]);
        assert_non_null(strstr(s->trace, "(the next attempt uses one connection)"));
        assert_false(retry_is_dual(s));
    }
    say(s, "+FULLRESYNC " ID_A " 17\r\n");
    event(s, REPLICA_EVENT_SYNCED);
    event(s, REPLICA_EVENT_DOWN);
    assert_true(retry_is_dual(s));
}

static void test_dual_channel_is_retried_after_an_interruption(void **state)
{
    struct scene *s = *state;
    dual_begin(s);
    say(s, READY "-LOADING\r\n");
    assert_true(retry_is_dual(s));
    dual_begin(s);
    say(s, READY END_OFFSET);
    event(s, REPLICA_EVENT_DOWN);
    assert_true(retry_is_dual(s));
    dual_begin(s);
    later_ms(s, 60000);
    assert_true(retry_is_dual(s));
    dual_begin(s); /* the main channel must be silent meanwhile */
    step(s, (struct replica_event){.kind = REPLICA_EVENT_BYTES, .bytes = slice_str("+OK\r\n")});
    assert_true(retry_is_dual(s));
}

#define VALKEY_AGREES "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n"
/* The module's argument resembles the end of a reply, and the name of the other module. */
#define HELLO_WITH(name)                                                                     \
    "*6\r\n$6\r\nserver\r\n$6\r\nvalkey\r\n$2\r\nid\r\n:7\r\n$7\r\nmodules\r\n*1\r\n*6\r\n"  \
    "$4\r\nname\r\n" name "\r\n$4\r\npath\r\n$0\r\n\r\n$4\r\nargs\r\n*3\r\n$4\r\njson\r\n*0" \
    "\r\n$30\r\n\r\n+OK\r\n-ERR a long argument \r\n\r\n"
#define CHANGE(module) \
    "# Requesting a full resync to change to the JSON rules of the primary's " module "\n"

static void test_other_json_rules_need_a_full_resync(void **state)
{
    static const struct {
        enum json_rules rules;
        const char *replies, *requests;
    } cases[] = {
        {JSON_RULES_REDIS, VALKEY_AGREES HELLO_WITH("$4\r\njson"),
         "> HELLO\n" CHANGE("valkey-json") "> PSYNC ? -1\n"},
        {JSON_RULES_VALKEY_ASSUMED, VALKEY_AGREES HELLO_WITH("$4\r\njson"),
         "> HELLO\n" CHANGE("valkey-json") "> PSYNC ? -1\n"},
        {JSON_RULES_VALKEY, VALKEY_AGREES HELLO_WITH("$4\r\njson"),
         "> HELLO\n> PSYNC " ID_A " 9\n"},
        {JSON_RULES_REDIS, VALKEY_AGREES HELLO_WITH("$3\r\nlua"), "> HELLO\n> PSYNC " ID_A " 9\n"},
        {JSON_RULES_REDIS, VALKEY_AGREES "-ERR unknown\r\n",
         "> HELLO\n" CHANGE("valkey-json") "> PSYNC ? -1\n"},
        {JSON_RULES_VALKEY, REDIS_AGREES "-ERR unknown\r\n", "> HELLO\n> PSYNC " ID_A " 9\n"},
        {JSON_RULES_REDIS, AGREES, "> HELLO\n> PSYNC " ID_A " 9\n"},
        {JSON_RULES_VALKEY, REDIS_AGREES HELLO_WITH("$6\r\nReJSON"),
         "> HELLO\n" CHANGE("RedisJSON") "> PSYNC ? -1\n"},
        {JSON_RULES_VALKEY, "+PONG\r\n+OK\r\n+OK json-bloom\r\n+OK\r\n", "> PSYNC " ID_A " 9\n"},
        {JSON_RULES_REDIS, "+PONG\r\n+OK\r\n+OK valkey-json\r\n+OK\r\n",
         CHANGE("valkey-json") "> PSYNC ? -1\n"},
    };
    struct scene *s = *state;
    char expected[512];
    history_is(s, ID_A, 9);
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        for (size_t piece = 1; piece < 200; piece += 9) {
            s->history.json_rules = cases[i].rules;
            event(s, REPLICA_EVENT_FOLLOW);
            event(s, REPLICA_EVENT_UP);
            assert_int_equal(say_pieces(s, cases[i].replies, piece), 0);
            event(s, REPLICA_EVENT_STOP);
            snprintf(expected, sizeof(expected), "open\n> PING\n" GREETING "%sclose\n",
                     cases[i].requests);
            is(s, expected);
        }
    }
}

#define REJSON(version) \
    REDIS_AGREES "*5\r\n$4\r\nname\r\n$6\r\nReJSON\r\n$3\r\nver\r\n:" version "\r\n:1\r\n"

static void test_versions_of_redisjson(void **state)
{
    static const struct {
        const char *replies;
        uint32_t own;
        bool resumes;
    } cases[] = {
        {REJSON("20809"), JSON_VERSION_UNKNOWN, false},
        {REJSON("80800"), JSON_VERSION_UNKNOWN, true},
        {REJSON("20809"), 20808, true},
        {REJSON("80001"), 20809, false},
        {"+PONG\r\n+OK\r\n+OK json-bloom\r\n+OK\r\n", 20809, true},
        {"+PONG\r\n+OK\r\n+OK json-bloom 20809\r\n+OK\r\n", 20809, true},
        {"+PONG\r\n+OK\r\n+OK json-bloom 80800\r\n+OK\r\n", 20809, false},
    };
    struct scene *s = *state;
    history_is(s, ID_A, 9);
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        s->history.json_version = cases[i].own;
        s->len = 0;
        event(s, REPLICA_EVENT_FOLLOW);
        event(s, REPLICA_EVENT_UP);
        say_pieces(s, cases[i].replies, 1);
        assert_non_null(strstr(s->trace, cases[i].resumes ? "PSYNC " ID_A : "PSYNC ?"));
    }
}

static void test_failover_to_other_json_rules(void **state)
{
    struct scene *s = *state;
    s->settings.failover = true;
    history_is(s, ID_A, 9);
    event(s, REPLICA_EVENT_FOLLOW);
    event(s, REPLICA_EVENT_UP);
    say(s, VALKEY_AGREES HELLO_WITH("$4\r\njson") "+FULLRESYNC " ID_B " 8\r\n");
    is(s, "open\n> PING\n" GREETING
          "> HELLO\n" CHANGE("valkey-json") "> PSYNC " ID_A
                                            " -1 FAILOVER\n# Full resync from primary: " ID_B
                                            ":8\npayload 1111 8\nvalkey-json\n");
}

static void test_bad_replies_to_hello(void **state)
{
    static char endless[(1 << 20) + 2];
    memset(endless, '+', sizeof(endless) - 1);
    const char *const replies[] = {"\n", "*\n", "*x\r\n", "%1\r\n", "$9999999\r\n", endless};
    struct scene *s = *state;
    for (size_t i = 0; i < sizeof(replies) / sizeof(*replies); i++) {
        event(s, REPLICA_EVENT_FOLLOW);
        event(s, REPLICA_EVENT_UP);
        say(s, VALKEY_AGREES);
        say(s, replies[i]);
        is(s, "open\n> PING\n" GREETING "> HELLO\n! The primary's reply to HELLO is not valid "
              "RESP2, or longer than 1048576 bytes\nclose\n");
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_first_sync),
        TEST(test_any_split),
        TEST(test_password_and_address),
        TEST(test_wrong_password),
        TEST(test_partial),
        TEST(test_not_now),
        TEST(test_hand_over),
        TEST(test_timeouts),
        TEST(test_refused_connection),
        TEST(test_stuck),
        TEST(test_stuck_at_a_command),
        TEST(test_bad_replies),
        TEST(test_nul_in_a_line),
        TEST(test_a_place_that_is_lost),
        TEST(test_data_that_is_never_loaded),
        TEST(test_slotwire_stream_is_omitted_after_a_failure),
        TEST(test_another_node_at_the_address),
        TEST(test_other_json_rules_need_a_full_resync),
        TEST(test_versions_of_redisjson),
        TEST(test_failover_to_other_json_rules),
        TEST(test_bad_replies_to_hello),
        TEST(test_dual_channel),
        TEST(test_dual_channel_is_omitted_after_a_refusal),
        TEST(test_dual_channel_is_retried_after_an_interruption),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
