/* An export from a node with two lcores, in the shortest time slices. The bytes that the target
 * would receive are executed on a second node, which must then have the same data. */
#include "testing/export_node.h"

/* Replaces the source with a node that has executed what the source has sent. */
static void become_target(void)
{
    static uint8_t bytes[65536];
    unsigned errors = 0;
    job_end();
    test_node_free(f.node);
    node_open();
    while (f.wire.len > 0) {
        test_send(f.client, bytes, outbuf_take(&f.wire, bytes, sizeof(bytes)));
        const char *replies = test_replies(f.client, NULL);
        errors += replies[0] == '-';
        for (const char *at = replies; (at = strstr(at, "\n-")) != NULL; at++)
            errors++;
    }
    assert_int_equal(errors, 1); /* SNAPSHOT-EOF, because this is no import link */
    call("SELECT 0");
}

/* Compares the reply to a command on the paused source and on the target. */
static void expect_same(const char *command)
{
    char *want = strdup(call(command));
    assert_true(want[0] != '-' && strlen(want) > 40);
    become_target();
    assert_string_equal(call(command), want);
    free(want);
}

/* ---- random writes ---- */

#define KEYS 300

static void keys_fill(void)
{
    static const char script[] =
        "EVAL \"for _, t in ipairs{'{a}', '{b}'} do for db = 0, 2 do redis.call('SELECT', db) "
        "for i = 0, 299, 2 do redis.call('SET', t..'s'..i, i) redis.call('SADD', t..'e'..i, i) end "
        "for i = 1, 900 do local v = string.rep('v', 40)..i redis.call('RPUSH', t..'l'..i % 2, v, "
        "v)"
        " redis.call('HSET', t..'h0', v, i) redis.call('ZADD', t..'z0', i / 3, v) "
        "redis.call('SADD', t..'e1', v) end redis.call('HPEXPIRE', t..'h0', 9e6, 'FIELDS', 1, "
        "string.rep('v', 40)..7) redis.call('PEXPIRE', t..'z0', 9e6) "
        "redis.call('SETRANGE', t..'s1', 300000, 'x') end end return 1\" 0";
    assert_string_equal(call(script), ":1\r\n");
}

static void write_one(struct test_client *c)
{
    const char *t = tags[rng_below(&f.rng, 2)];
    unsigned a = (unsigned)rng_below(&f.rng, KEYS), b = (unsigned)rng_below(&f.rng, KEYS);
    switch (rng_below(&f.rng, 14)) {
    case 0:
        return push(c, "SELECT %u", a % 3);
    case 1:
        return push(c, "APPEND %ss%u %u", t, a, b);
    case 2:
        return push(c, "RENAME %ss%u %ss%u", t, a, t, b);
    case 3:
        return push(c, "DEL %ss%u %se%u", t, a, t, b | 2);
    case 4:
        return push(c, "MSET %ss%u %u %ss%u x", t, a | 2, b, t, b | 2);
    case 5:
        return push(c, "LMOVE %sl%u %sl%u LEFT RIGHT", t, a % 3, t, b % 3);
    case 6:
        return push(c, "SUNIONSTORE %se%u %se%u %se%u", t, a | 2, t, a | 2, t, b | 2);
    case 7:
        return push(c, "MOVE %ss%u %u", t, a, b % 3);
    case 8:
        return push(c, "COPY %se%u %se%u DB %u REPLACE", t, a | 2, t, b | 2, b % 3);
    case 9:
        return push(c, "MULTI\r\nHINCRBY %sh0 n 1\r\nZINCRBY %sz0 1 %u\r\nEXEC", t, t, a);
    case 10:
        return push(c, "EVAL \"redis.call('LPUSH', '%sl%u', %u)\" 0", t, a % 3, b);
    case 11:
        return push(c, "PEXPIRE %ss%u 1000000", t, a);
    case 12:
        return push(c, "SMOVE %se%u %se1 %u", t, a, t, a);
    default:
        return push(c, "MULTI\r\nSET {o}%u x\r\nDEL {o}%u\r\nEXEC", a, a);
    }
}

static void write_randomly(void)
{
    struct test_client *c = f.writers[rng_below(&f.rng, LCORES)];
    const struct session *s = c->stream->stream.user;
    (void)test_replies(c, NULL);
    if (!c->stream->first && !test_is_waiting(c) && !session_input_pending(s))
        write_one(c);
}

static void test_random_writes(void **state)
{
    const char *text = getenv("SLOTWIRE_SEED");
    uint64_t first = text && *text ? strtoull(text, NULL, 10) : 1;
    for (uint64_t seed = first; seed < first + 4; seed++) {
        setup(NULL);
        rng_seed(&f.rng, seed);
        f.link_bytes = (size_t)1024 << 2 * (seed % 4);
        keys_fill();
        snapshot_start();
        pause_await(write_randomly);
        for (unsigned i = 0; i < LCORES; i++)
            test_stream_reset(f.writers[i]->stream);
        steps(10);
        assert_int_equal(f.link->stream.out.len, 0);
        assert_in_range(f.most_buffered, 1, LIMIT_BYTES);
        assert_int_equal(f.job->slots_done, 2);
        expect_same("DEBUG DIGEST");
        teardown(NULL);
    }
}

/* ---- values ---- */

#define XINFO "XINFO STREAM {a} FULL COUNT 0"

/* Pending entries are trimmed, deleted and released. */
static void stream_fill(void)
{
    assert_string_equal(
        call("EVAL \"for i = 1, 900 do redis.call('XADD', '{a}', i, 'f', string.rep('v', 90)) end "
             "return 1\" 0"),
        ":1\r\n");
    call("XGROUP CREATE {a} g 0\r\nXGROUP CREATE {a} h 5\r\nXGROUP CREATECONSUMER {a} h idle");
    call("XREADGROUP GROUP g c COUNT 20 STREAMS {a} >\r\nXREADGROUP GROUP h d STREAMS {a} >");
    call("XCLAIM {a} g e 0 9 RETRYCOUNT 7\r\nXTRIM {a} MINID 8");
}

static void stream_expect_same(void)
{
    snapshot_start();
    pause_await(NULL);
    expect_same(XINFO);
}

static void test_stream_with_trimmed_entries(void **state)
{
    stream_fill();
    stream_expect_same();
}

static void test_stream_with_deleted_entries(void **state)
{
    stream_fill();
    assert_string_equal(call("XDEL {a} 12 900\r\nXNACK {a} g FAIL IDS 1 13"), ":2\r\n:1\r\n");
    stream_expect_same();
}

static void test_emptied_stream(void **state)
{
    stream_fill();
    call("XDEL {a} 12\r\nXTRIM {a} MAXLEN 0");
    stream_expect_same();
}

/* Only a primary of Redis 7.0 or slotwire 0.6.0 sets that last ID. The target here gets the
 * commands from a client, so it rejects the ID as Valkey does. */
static void last_id_lower(void)
{
    /* The stream is sent as a payload, whose format cannot tell that a consumer was never active.
     */
    call("XCLAIM {a} h idle 0 20\r\nXACK {a} h 20");
    assert_string_equal(call("XDEL {a} 899 900\r\nPEXPIRE {a} 9000000"), ":2\r\n:1\r\n");
    for (unsigned i = 0; i < LCORES; i++)
        test_worker(f.node, i)->ks->applying = true;
    assert_string_equal(call("XSETID {a} 898"), "+OK\r\n");
    for (unsigned i = 0; i < LCORES; i++)
        test_worker(f.node, i)->ks->applying = false;
}

static void test_last_id_below_a_deleted_one(void **state)
{
    f.job->extended = false;
    stream_fill();
    last_id_lower();
    stream_expect_same();
}

static void test_last_id_lowered_after_the_snapshot(void **state)
{
    stream_fill();
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    last_id_lower();
    pause_await(NULL);
    expect_same(XINFO "\r\nPEXPIRETIME {a}");
}

static void test_idempotent_producer(void **state)
{
    stream_fill();
    char *id = strdup(call("XADD {a} IDMP p i * f v"));
    snapshot_start();
    pause_await(NULL);
    become_target();
    assert_string_equal(call("XADD {a} IDMP p i * f v"), id);
    free(id);
}

static void test_valkey_lacks_a_stream_feature(void **state)
{
    f.job->extended = false;
    call("XADD {a} IDMP p i * f v");
    snapshot_start();
    expect_failure("The stream '{a}' uses XADD IDMP");
}

static void snapshot_start_after_plain_ok(void)
{
    link_open();
    await(EXPORT_CONNECTED, NULL);
    test_stream_push(f.link, "+OK\r\n", 5);
    await(EXPORT_REPLY, NULL);
    export_order(f.job, EXPORT_SNAPSHOT);
}

static void test_valkey_lacks_a_module(void **state)
{
    f.job->extended = false;
    snapshot_start_after_plain_ok();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    call("BF.ADD {a} x");
    expect_failure("set repl-assume-modules yes");
}

static void test_valkey_lacks_a_command(void **state)
{
    f.job->extended = false;
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    call("XADD {a} IDMP p i * f v");
    expect_failure("The stream '{a}' uses XADD IDMP");
}

/* The log has the effects of these writes as commands that Valkey knows. */
static void test_valkey_gets_no_words_of_redis_8(void **state)
{
    static const char *const writes[][2] = {
        {"BITOP DIFF {a}d {a}1 {a}2", "DIFF"},
        {"BITOP ANDOR {a}d {a}1 {a}2", "ANDOR"},
        {"BITOP ONE {a}d {a}1 {a}2", "ONE"},
        {"SET {a}1 v IFNE w", "IFNE"},
        {"SET {a}1 w IFDNE 0000000000000000", "IFDNE"},
        {"DELEX {a}1 IFEQ w", "DELEX"},
        {"INCREX {a}n BYINT 2 UBOUND 5 EX 100", "INCREX"},
        {"ZUNIONSTORE {a}u 1 {a}z AGGREGATE COUNT", "AGGREGATE"},
        {"XADD {a}x KEEPREF 3 f v", "KEEPREF"},
        {"XADD {a}x ACKED MAXLEN 9 4 f v", "ACKED"},
        {"XREADGROUP GROUP g d CLAIM 0 STREAMS {a}x >", "\nCLAIM"},
        {"XACKDEL {a}x g IDS 1 1", "XACKDEL"},
        {"XDELEX {a}x IDS 1 2", "XDELEX"},
        {"XTRIM {a}x MAXLEN 1 DELREF", "DELREF"},
    };
    static char sent[65536];
    f.job->extended = false;
    call("MSET {a}1 abc {a}2 xy\r\nZADD {a}z 1 m\r\nXADD {a}x 1 f v\r\nXADD {a}x 2 f v\r\n"
         "XGROUP CREATE {a}x g 0\r\nXREADGROUP GROUP g c STREAMS {a}x >");
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    steps(20);
    outbuf_drop(&f.wire, f.wire.len);
    for (size_t i = 0; i < count_of(writes); i++) {
        assert_int_not_equal(call(writes[i][0])[0], '-');
        steps(20);
        size_t len = outbuf_take(&f.wire, (uint8_t *)sent, sizeof(sent));
        assert_true(len > 0);
        assert_null(memmem(sent, len, writes[i][1], strlen(writes[i][1])));
    }
}

/* Valkey 9.1.0 would misread this value in a payload (listpack_backlen.h). */
static void test_stream_with_a_disputed_element(void **state)
{
    static char sent[65536];
    call("EVAL \"return redis.call('XADD', '{a}', 1, 'f', string.rep('v', 16378))\" 0");
    snapshot_start();
    pause_await(nullptr);
    size_t len = outbuf_take(&f.wire, (uint8_t *)sent, sizeof(sent));
    assert_non_null(memmem(sent, len, "$16378\r\n", 8));
    assert_null(memmem(sent, len, "RESTORE", 7));
}

static void test_flush(void **state)
{
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    call("FLUSHDB");
    expect_failure("flushed");
}

/* ---- memory ---- */

static void test_slow_target_holds_writers(void **state)
{
    struct test_client *c = f.writers[1];
    unsigned written = 0;
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    f.link_bytes = 0;
    do {
        push(c, "APPEND {a} %020000d", 0);
        steps(5);
    } while (++written < 100 && *test_replies(c, NULL));
    assert_in_range(written, 20, 40);
    push(f.client, "SET {o} 1\r\nDEL {o}");
    steps(5);
    assert_string_equal(test_replies(f.client, NULL), "+OK\r\n:1\r\n");
    f.link_bytes = 4096;
    steps(200);
    assert_int_equal(*test_replies(c, NULL), ':');
    pause_await(NULL);
    assert_in_range(f.most_buffered, LIMIT_BYTES / 2, LIMIT_BYTES);
    expect_same("DEBUG DIGEST");
}

/* The element is in the snapshot, and the string in the changes. */
static void test_values_above_the_limit(void **state)
{
    assert_string_equal(call("EVAL \"return redis.call('RPUSH', '{a}', string.rep('x', 3e6))\" 0"),
                        ":1\r\n");
    snapshot_start();
    for (unsigned i = 0; i < 50; i++) /* also in the middle of the long command */
        step();
    assert_true(export_send(f.job, (struct slice[]){slice_str("PING")}, 1));
    await(EXPORT_SNAPSHOT_SENT, NULL);
    push(f.writers[1], "EVAL \"redis.call('SET', KEYS[1], string.rep('y', 3e6))\" 1 {b}");
    steps(2000);
    pause_await(NULL);
    assert_in_range(f.most_buffered, 1, LIMIT_BYTES);
    expect_same("DEBUG DIGEST");
}

/* ---- the pause ---- */

static bool waits(const char *command, unsigned lcore)
{
    struct test_client *c = test_connect(f.node, lcore);
    push(c, "%s", command);
    steps(20);
    const char *replies = test_replies(c, NULL);
    assert_null(strchr(replies, '-'));
    bool done = strstr(replies, ":1\r\n") != NULL;
    test_stream_reset(c->stream);
    steps(5);
    return !done;
}

static void test_pause(void **state)
{
    call("SET {a} 1");
    snapshot_start();
    pause_await(NULL);
    for (unsigned lcore = 0; lcore < LCORES; lcore++) {
        assert_false(waits("EXISTS {a}", lcore));
        assert_false(waits("DEL {o}\r\nINCR {o}", lcore));
        assert_false(waits("EVAL \"redis.call('SET', '{o}x', 1) return 1\" 1 {o}", lcore));
        assert_false(waits("MULTI\r\nDEL {o}\r\nEXEC", lcore));
        assert_true(waits("SET {a} 2\r\nEXISTS {a}", lcore));
        assert_true(waits("SELECT 5\r\nINCR {b}", lcore));
        assert_true(waits("MULTI\r\nDEL {a}\r\nEXEC", lcore));
        assert_true(waits("EVAL \"return redis.call('DEL', KEYS[1])\" 1 {a}", lcore));
        assert_true(waits("EVAL \"return redis.call('DEL', '{a}')\" 0", lcore));
        assert_true(waits("FLUSHALL\r\nEXISTS {b} {a} {o}\r\nINCR {o}", lcore));
    }
    push(f.writers[0], "INCR {b}");
    push(f.writers[1], "INCR {a}");
    test_stream_reset(f.link); /* a failure does not end the pause */
    f.link->aborted = true;
    steps(20);
    assert_int_equal(f.events[EXPORT_FAILED], 1);
    assert_string_equal(test_replies(f.writers[0], NULL), "");
    assert_string_equal(test_replies(f.writers[1], NULL), "");
    job_end();
    assert_string_equal(test_replies(f.writers[0], NULL), ":1\r\n");
    assert_string_equal(test_replies(f.writers[1], NULL), ":2\r\n");
}

/* The script has only used its declared key so far. It is admitted before the pause, and finds that
 * it needs the whole keyspace once the barrier is queued. */
static void test_pause_stops_a_restarted_script(void **state)
{
    static const char script[] = "EVAL \"for i = 1, ARGV[1] do redis.call('EXISTS', KEYS[1]) end "
                                 "return redis.call('INCR', ARGV[2])\" 1 {a}";
    for (unsigned i = 0; i < 2; i++) {
        push(f.writers[1], "%s 1 {a}", script);
        test_node_run(f.node);
    }
    assert_string_equal(test_replies(f.writers[1], NULL), ":1\r\n:2\r\n");
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    test_node_job_budget(f.node, 0);
    push(f.writers[1], "%s 50000 {a}x", script);
    step();
    pause_await(NULL);
    steps(2000);
    assert_int_equal(f.events[EXPORT_FAILED], 0);
    assert_string_equal(test_replies(f.writers[1], NULL), "");
    assert_false(waits("INCR {o}", 0));
    job_end();
    assert_string_equal(test_replies(f.writers[1], NULL), ":1\r\n");
}

static void test_script_from_another_slot(void **state)
{
    static const char reads[] = "EVAL \"return redis.call('EXISTS', '{b}')\" 1 {o}";
    static struct cluster_shared shared;
    char *text;
    struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
    view->ok = view->primary = true;
    for (unsigned slot = 0; slot < SLOTS; slot++)
        view->slots[slot] = CLUSTER_VIEW_SELF;
    shared.view = view;
    shared.lease_until_us = UINT64_MAX;
    test_node_shared(f.node)->cluster = &shared;
    snapshot_start();
    pause_await(NULL);
    assert_non_null(strstr(call("EVAL \"redis.call('INCR', '{b}')\" 1 {o}"), "being handed over"));
    assert_string_equal(call(reads), ":0\r\n");
    view->slots[key_slot(slice_str("b"))] |= CLUSTER_VIEW_HELD;
    assert_non_null(strstr(call(reads), "being handed over"));
    assert_true(waits("EXISTS {b}\r\nINCR {o}", 1));
    test_node_shared(f.node)->cluster = NULL;
    free(view);
}

static void write_fast(void)
{
    (void)test_replies(f.writers[1], NULL);
    if (!f.writers[1]->stream->first && !session_input_pending(f.writers[1]->stream->stream.user))
        push(f.writers[1], "SET {a} %010000d", 0);
}

static void test_pause_with_writers_that_outrun_the_target(void **state)
{
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    for (unsigned i = 0; i < 20; i++) {
        write_fast();
        step();
    }
    pause_await(write_fast);
    assert_in_range(f.most_buffered, LIMIT_BYTES / 2, LIMIT_BYTES);
}

/* The target stalls in the middle of a large value, while a client writes to it. */
static void stalled_write(const char *fill, const char *write)
{
    char *script;
    setup(NULL);
    assert_true(asprintf(&script,
                         "EVAL \"for i = 1, 4000 do local v = string.rep('v', 100)..i %s end "
                         "return 1\" 0",
                         fill) > 0);
    assert_string_equal(call(script), ":1\r\n");
    free(script);
    f.link_bytes = 0;
    snapshot_start();
    while (f.link->stream.out.len < LIMIT_BYTES / 4)
        step();
    push(f.writers[1], "%s\r\nSELECT 1\r\nSET {a} other\r\nPING done", write);
    steps(200);
    const char *replies = test_replies(f.writers[1], NULL);
    assert_non_null(strstr(replies, "done"));
    assert_null(strstr(replies, "-ERR"));
    assert_int_equal(f.events[EXPORT_SNAPSHOT_SENT], 0);
    f.link_bytes = 65536;
    pause_await(NULL);
    expect_same("DEBUG DIGEST");
    teardown(NULL);
}

static void test_writers_do_not_wait_for_a_large_value(void **state)
{
    stalled_write("redis.call('APPEND', '{a}', v)", "SETRANGE {a} 400000 x\r\nAPPEND {a} y");
    stalled_write("redis.call('HSET', '{a}', i, v) "
                  "redis.call('HPEXPIRE', '{a}', 9e6 + i, 'FIELDS', 1, i)",
                  "HINCRBY {a} n 1\r\nHDEL {a} 1 2 3 4 5 6\r\nHPERSIST {a} FIELDS 4 7 8 9 10");
    stalled_write("redis.call('SADD', '{a}', v)", "SPOP {a} 50\r\nRENAME {a} {a}2");
    stalled_write("redis.call('ZADD', '{a}', i, v)", "ZPOPMIN {a} 9\r\nZINCRBY {a} 1 n");
    stalled_write("redis.call('RPUSH', '{a}', v)", "RPOP {a} 300\r\nRPUSH {a} x\r\nLPOP {a}");
    stalled_write("redis.call('RPUSH', '{a}', v)", "DEL {a}\r\nSADD {a} x");
    stalled_write("redis.call('XADD', '{a}', i, 'f', v)", "XDEL {a} 3999\r\nXADD {a} 5000 f v");
}

/* The writes to other slots, and a change above the buffer limit, do not fail the job. */
static void test_log_is_read_during_a_large_value(void **state)
{
    call("SETRANGE {a} 2000000 x");
    f.link_bytes = 0;
    snapshot_start();
    steps(200);
    for (unsigned i = 0; i < 100; i++) {
        push(f.writers[1], "SET {o} %020000d", 0);
        steps(10);
        assert_string_equal(test_replies(f.writers[1], NULL), "+OK\r\n");
    }
    push(f.writers[1], "DEL {o}\r\n*3\r\n$6\r\nAPPEND\r\n$3\r\n{a}\r\n$1500000\r\n%01500000d", 0);
    steps(1000);
    assert_string_equal(test_replies(f.writers[1], NULL), ":1\r\n:3500001\r\n");
    f.link_bytes = 65536;
    pause_await(NULL);
    expect_same("DEBUG DIGEST");
}

static void test_queue_without_memory(void **state)
{
    snapshot_start();
    await(EXPORT_SNAPSHOT_SENT, NULL);
    assert_true(f.link->stream.out.may_fail);
    outbuf_fail(&f.link->stream.out);
    expect_failure("Out of memory");
}

static void test_pause_stops_a_blocked_claim(void **state)
{
    call("XADD {a} 1 f v\r\nXGROUP CREATE {a} g 0\r\nXREADGROUP GROUP g c STREAMS {a} >");
    push(f.writers[1], "XREADGROUP GROUP g d BLOCK 0 CLAIM 5000 STREAMS {a} >");
    snapshot_start();
    pause_await(NULL);
    test_node_advance(f.node, 6000);
    steps(20);
    assert_string_equal(test_replies(f.writers[1], NULL), "");
    job_end();
    test_node_advance(f.node, 6000);
    test_node_run(f.node);
    assert_non_null(strstr(test_replies(f.writers[1], NULL), "1-0"));
}

static void test_end_at_any_step(void **state)
{
    for (unsigned count = 0; count < 1500; count = 2 * count + 1) {
        setup(NULL);
        rng_seed(&f.rng, count);
        keys_fill();
        snapshot_start();
        for (unsigned i = 0; i < count; i++) {
            write_randomly();
            step();
        }
        job_end();
        assert_int_equal(f.events[EXPORT_FAILED], 0);
        assert_string_equal(call("FLUSHALL"), "+OK\r\n"); /* no claim is left */
        teardown(NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_writes),
        TEST(test_stream_with_trimmed_entries),
        TEST(test_stream_with_deleted_entries),
        TEST(test_emptied_stream),
        TEST(test_last_id_below_a_deleted_one),
        TEST(test_last_id_lowered_after_the_snapshot),
        TEST(test_idempotent_producer),
        TEST(test_valkey_lacks_a_stream_feature),
        TEST(test_valkey_lacks_a_module),
        TEST(test_valkey_lacks_a_command),
        TEST(test_valkey_gets_no_words_of_redis_8),
        TEST(test_stream_with_a_disputed_element),
        TEST(test_flush),
        TEST(test_slow_target_holds_writers),
        TEST(test_values_above_the_limit),
        TEST(test_pause),
        TEST(test_pause_stops_a_restarted_script),
        TEST(test_script_from_another_slot),
        TEST(test_pause_with_writers_that_outrun_the_target),
        cmocka_unit_test(test_writers_do_not_wait_for_a_large_value),
        TEST(test_log_is_read_during_a_large_value),
        TEST(test_queue_without_memory),
        TEST(test_pause_stops_a_blocked_claim),
        cmocka_unit_test(test_end_at_any_step),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
