/* A resync by slot from a node with two lcores, under random writes and in the shortest time
 * slices. A second node then receives the payload and the rest of the log, and must have the same
 * data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>
#include "clock.h"
#include "export_private.h"
#include "follower.h"
#include "rdb_load.h"
#include "repl_log.h"
#include "replica_mail.h"
#include "test_node.h"
#include "test_size.h"

#define LCORES 2
#define STEPS_MAX 5000000
#define KEYS 400
#define REPLID "0123456789abcdef0123456789abcdef01234567"
#define MARK "0123456789012345678901234567890123456789"
#define TRUNCATED UINT64_MAX /* as an offset: the connection ends after the bytes */
#define STATE "DEBUG DIGEST\r\nFUNCTION LIST WITHCODE\r\nDBSIZE"

static struct fixture {
    struct test_node *node;
    struct test_client *client, *writers[LCORES];
    struct mailbox control;
    unsigned news[SNAPSHOT_FAILED + 1];
    struct chain_reader payload, log;
    uint64_t began_offset, end_offset, most_behind;
    size_t read_bytes; /* that the replica reads in each step */
    struct outbuf wire;
    size_t payload_len; /* in the wire; the log follows */
    struct rng rng;
    unsigned kinds; /* of writes that write_one() chooses from */
    struct primary_link link;
    unsigned synced, gone, released;
} f;

/* ---- the primary ---- */

static void on_news(struct mail *mail, void *control)
{
    struct snapshot_news *news = (struct snapshot_news *)mail;
    f.news[news->stage]++;
    if (news->stage == SNAPSHOT_CUT) {
        f.payload = news->payload;
        f.began_offset = news->offset;
    } else if (news->stage == SNAPSHOT_COMPLETE) {
        f.log = news->log;
        f.end_offset = news->log.offset;
    }
    free(news);
}

static void wire_read(struct chain_reader *r, size_t most)
{
    for (struct slice bytes; r->block && most > 0 && (bytes = chain_reader_peek(r)).len > 0;) {
        bytes.len = bytes.len < most ? bytes.len : most;
        outbuf_append(&f.wire, bytes.data, bytes.len);
        chain_reader_skip(r, bytes.len);
        most -= bytes.len;
    }
}

static void step(void)
{
    for (unsigned i = 0; i < LCORES; i++)
        test_lcore_run(f.node, i);
    exports_run(test_worker(f.node, 0), 0);
    mailbox_run(&f.control, NULL, 64);
    uint64_t end = f.payload.block ? chain_reader_known_end(&f.payload) : 0;
    if (end > f.payload.offset + f.most_behind)
        f.most_behind = end - f.payload.offset;
    wire_read(&f.payload, f.read_bytes);
}

static void push(struct test_client *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void push(struct test_client *c, const char *format, ...)
{
    char *text;
    va_list args;
    va_start(args, format);
    int len = vasprintf(&text, format, args);
    va_end(args);
    assert_true(len > 0);
    test_stream_push(c->stream, text, (size_t)len);
    test_stream_push(c->stream, "\r\n", 2);
    free(text);
}

static const char *call(const char *command)
{
    push(f.client, "%s", command);
    test_node_run(f.node);
    return test_replies(f.client, NULL);
}

static void node_open(void)
{
    f.node = test_node_new(LCORES);
    test_node_config(f.node, "enable-debug-command", "yes");
    f.client = test_connect(f.node, 0);
}

static int setup(void **state)
{
    f = (struct fixture){.read_bytes = 4096};
    rng_seed(&f.rng, 1);
    node_open();
    assert_true(mailbox_init(&f.control));
    test_node_shared(f.node)->control = &f.control;
    for (unsigned i = 0; i < LCORES; i++)
        f.writers[i] = test_connect(f.node, i);
    outbuf_append(&f.wire, "$EOF:" MARK "\r\n", strlen("$EOF:" MARK "\r\n"));
    return 0;
}

static int teardown(void **state)
{
    if (f.payload.block)
        chain_reader_close(&f.payload);
    test_node_free(f.node);
    outbuf_clear(&f.wire);
    mailbox_fini(&f.control);
    return 0;
}

/* Runs a resync to its end, and calls each(), which may be NULL, before every step. */
static void resync_run(void (*each)(void))
{
    export_resync_order(test_worker(f.node, 0), REPLID, on_news);
    for (unsigned i = 0; f.news[SNAPSHOT_COMPLETE] + f.news[SNAPSHOT_FAILED] == 0 ||
                         test_worker(f.node, 0)->exports;
         i++) {
        assert_true(i < STEPS_MAX);
        if (each)
            each();
        step();
    }
    test_node_run(f.node);
    assert_int_equal(f.news[SNAPSHOT_COMPLETE] + f.news[SNAPSHOT_FAILED], 1);
    assert_int_equal(test_node_shared(f.node)->exports, 0);
}

/* ---- the replica ---- */

static void on_link_mail(struct mail *mail, void *control)
{
    f.synced += mail == &f.link.synced;
    f.gone += mail == &f.link.gone;
    f.released += mail == &f.link.released;
}

static void replica_step(void)
{
    test_node_run(f.node);
    mailbox_run(&f.control, NULL, 64);
    usleep(100); /* for the loader thread */
}

/* Completes the wire, and replaces the primary with a replica that has other data. Returns the
 * primary's offset. */
static uint64_t become_replica(void)
{
    assert_int_equal(f.news[SNAPSHOT_COMPLETE], 1);
    uint64_t offset = repl_log_end(test_node_shared(f.node)->repl_log);
    wire_read(&f.payload, SIZE_MAX);
    outbuf_append(&f.wire, MARK, strlen(MARK));
    f.payload_len = f.wire.len;
    wire_read(&f.log, SIZE_MAX);
    chain_reader_close(&f.payload);
    chain_reader_close(&f.log);
    test_node_free(f.node);
    node_open();
    test_node_config(f.node, "repl-diskless-load", "swapdb");
    call("SET old 1");
    ks_follow(test_worker(f.node, 0)->ks->shared, true);
    atomic_store(&test_node_shared(f.node)->follows, true);
    return offset;
}

/* Feeds the replica until it has reached the offset, or its link has ended. */
static void replica_feed(struct slice bytes, uint64_t offset)
{
    struct test_stream *tcp = test_stream_new("10.0.0.1:6379");
    f.synced = f.gone = f.released = 0;
    f.link = (struct primary_link){.control = &f.control,
                                   .offset = f.began_offset,
                                   .full = true,
                                   .direct = true,
                                   .synced.run = on_link_mail,
                                   .gone.run = on_link_mail,
                                   .released.run = on_link_mail};
    follower_take(&f.link, test_worker(f.node, 1), &tcp->stream, slice_str(""));
    size_t len = bytes.len < f.payload_len ? bytes.len : f.payload_len;
    for (size_t at = 0; at < len; at += 8192)
        test_stream_push(tcp, bytes.data + at, len - at < 8192 ? len - at : 8192);
    if (offset == TRUNCATED)
        tcp->stream.user_ops->eof(&tcp->stream);
    while (!f.gone && !f.synced)
        replica_step();
    if (f.synced)
        assert_int_equal(f.link.offset, f.end_offset);
    if (f.synced && bytes.len > len)
        test_stream_push(tcp, bytes.data + len, bytes.len - len);
    while (!f.gone && repl_log_end(test_node_shared(f.node)->repl_log) != offset)
        replica_step();
    mail_post(&test_worker(f.node, 1)->mailbox, &f.link.end);
    while (!f.released)
        replica_step();
    test_stream_free(tcp);
}

static struct slice wire_take(void)
{
    uint8_t *bytes = malloc(f.wire.len);
    return slice_from(bytes, outbuf_take(&f.wire, bytes, f.wire.len));
}

static void expect_same(const char *commands)
{
    char *want = strdup(call(commands));
    assert_true(want[0] != '-');
    uint64_t offset = become_replica();
    struct slice bytes = wire_take();
    replica_feed(bytes, offset);
    if (!f.synced)
        fail_msg("%s", f.link.why);
    assert_int_equal(f.link.applied, offset);
    assert_string_equal(call(commands), want);
    free((void *)bytes.data);
    free(want);
}

/* ---- random writes ---- */

static void keys_fill(void)
{
    static const char script[] =
        "EVAL \"for db = 0, 2 do redis.call('SELECT', db) for i = 0, 399, 2 do "
        "redis.call('SET', 's'..i, i) redis.call('SADD', 'e'..i, i) end "
        "for i = 1, 900 do local v = string.rep('v', 40)..i redis.call('RPUSH', 'l'..i % 2, v, v) "
        "redis.call('HSET', 'h0', v, i) redis.call('ZADD', 'z0', i / 3, v) "
        "redis.call('SADD', 'e1', v) redis.call('XADD', 'x0', i, 'f', v) end "
        "redis.call('HPEXPIRE', 'h0', 9e6, 'FIELDS', 1, string.rep('v', 40)..7) "
        "redis.call('HSETEX', 'h1', 'PX', 9e6, 'FIELDS', 1, 'f', 'v') "
        "redis.call('PEXPIRE', 'z0', 9e6) redis.call('SETRANGE', 's1', 300000, 'x') end "
        "return 1\" 0";
    assert_string_equal(call(script), ":1\r\n");
}

enum { KINDS_COMMON = 17, KINDS_ALL = 18 };

static void write_one(struct test_client *c)
{
    unsigned a = (unsigned)rng_below(&f.rng, KEYS), b = (unsigned)rng_below(&f.rng, KEYS);
    switch (rng_below(&f.rng, f.kinds)) {
    case 0:
        return push(c, "SELECT %u", a % 3);
    case 1:
        return push(c, "APPEND s%u %u", a, b);
    case 2:
        return push(c, "RENAME s%u s%u", a, b);
    case 3:
        return push(c, "DEL s%u e%u", a | 2, b | 2);
    case 4:
        return push(c, "%s s%u %u s%u x", a & 1 ? "MSET" : "MSETNX", a | 2, b, b | 2);
    case 5:
        return push(c, "LMOVE l%u l%u LEFT RIGHT", a % 3, b % 3);
    case 6:
        return push(c, "SUNIONSTORE e%u e%u e%u", a | 2, a | 2, b | 2);
    case 7:
        return push(c, "MOVE s%u %u", a, b % 3);
    case 8:
        return push(c, "COPY e%u e%u DB %u REPLACE", a | 2, b | 2, b % 3);
    case 9:
        return push(c, "MULTI\r\nHINCRBY h0 n 1\r\nZINCRBY z0 1 %u\r\nEXEC", a);
    case 10:
        return push(c, "EVAL \"redis.call('LPUSH', 'l%u', %u)\" 0", a % 3, b);
    case 11:
        return push(c, "PEXPIRE s%u %u", a | 2, 1 + b * b);
    case 12:
        return push(c, "SMOVE e%u e1 %u", a, a);
    case 13:
        return push(c, "SORT e%u BY nosort GET s* ALPHA STORE o%u", a | 2, b);
    case 14:
        return push(c, "XADD x%u * f %u", a % 2, b);
    case 15:
        return push(c, "INCR n%u", a);
    case 16:
        test_node_advance(f.node, 1);
        return push(c, "GET s%u", a | 2);
    default:
        if (a == 0 && b < KEYS / 2)
            push(c, b < KEYS / 10 ? "FLUSHALL" : "FLUSHDB");
        else if (a == 1)
            push(c,
                 "FUNCTION LOAD REPLACE \"#!lua name=l\\nredis.register_function('f%u', "
                 "function() end)\"",
                 b);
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
    for (uint64_t seed = first; seed < first + test_size(2, 40); seed++) {
        setup(NULL);
        rng_seed(&f.rng, seed);
        f.kinds = seed % 2 ? KINDS_COMMON : KINDS_ALL;
        keys_fill();
        resync_run(write_randomly);
        assert_true(f.end_offset > f.began_offset);
        /* The replica's clock starts anew, and must see the same keys as expired. */
        test_node_clock_set(f.node, 1700000000000 - test_worker(f.node, 0)->now_ms);
        expect_same(STATE);
        teardown(NULL);
    }
}

/* ---- single cases ---- */

static void test_eviction_clocks_are_kept(void **state)
{
    test_node_config(f.node, "maxmemory-policy", "allkeys-lru");
    call("SET k v");
    call("RESTORE r 0 \"\\x00\\x01v\\n\\x00\\x91\\b\\xce\\xb2\\x198\\x8a\\xce\" IDLETIME 500");
    assert_string_equal(call("OBJECT IDLETIME r"), ":500\r\n");
    resync_run(NULL);
    expect_same(STATE);
    /* The loader thread uses the real clock. */
    test_node_clock_set(f.node, clock_wall_refresh_ms() - test_worker(f.node, 0)->now_ms);
    assert_in_range(strtol(call("OBJECT IDLETIME r") + 1, NULL, 10), 500, 5000);
}

static void values_fill(void)
{
    test_node_config(f.node, "snapshot-memory-limit", "1mb");
    test_node_config(f.node, "rdbcompression", "no");
    call("DEBUG POPULATE 8000 s 500");
}

static void overwrite(void)
{
    (void)test_replies(f.writers[1], NULL);
    push(f.writers[1], "SETRANGE s:%u 0 %u", (unsigned)rng_below(&f.rng, 8000),
         (unsigned)rng_below(&f.rng, 1000));
}

/* The data and the changes each exceed the limit. */
static void test_buffer_is_bounded_for_a_slow_replica(void **state)
{
    values_fill();
    f.read_bytes = 128;
    resync_run(overwrite);
    assert_true(f.end_offset - f.began_offset > 1 << 20);
    assert_in_range(f.most_behind, 128 << 10, 400 << 10);
    expect_same(STATE);
}

static void stall_later(void)
{
    if (f.payload.offset > 2 << 20)
        f.read_bytes = 0;
    overwrite();
    assert_false(test_is_waiting(f.writers[0]));
    assert_int_equal(test_worker(f.node, 1)->write_limits, 0);
}

static void test_stalled_replica_fails_instead_of_delaying_writes(void **state)
{
    values_fill();
    resync_run(stall_later);
    assert_int_equal(f.news[SNAPSHOT_FAILED], 1);
}

static void clients_keep_busy(void)
{
    exports_clients_served(test_worker(f.node, 0), 1000);
    overwrite();
    step();
}

/* The test node's clock stands still unless the test advances it. */
static void test_walk_yields_to_busy_clients(void **state)
{
    struct worker *w = test_worker(f.node, 0);
    values_fill();
    export_resync_order(w, REPLID, on_news);
    while (!w->exports || w->exports->sent_keys == 0)
        clients_keep_busy();
    uint64_t keys = w->exports->sent_keys, offset = w->exports->changes.reader.offset;
    for (unsigned i = 0; i < 100; i++)
        clients_keep_busy();
    assert_int_equal(w->exports->sent_keys, keys);
    assert_true(w->exports->changes.reader.offset > offset);
    for (unsigned i = 0; w->exports; i++) {
        assert_true(i < STEPS_MAX);
        test_node_advance(f.node, 1);
        clients_keep_busy();
    }
    test_node_run(f.node);
    expect_same(STATE);
}

static void disconnect(void)
{
    if (f.payload.block)
        chain_reader_close(&f.payload);
}

static void test_ends_without_readers(void **state)
{
    values_fill();
    resync_run(disconnect);
    assert_int_equal(f.news[SNAPSHOT_FAILED], 1);
}

/* Flushes in the first half of the walk, writes every key, and then keeps changing them. */
static void flush_and_refill(void)
{
    unsigned turn = f.payload.block ? f.kinds++ : 0, n = turn % KEYS;
    (void)test_replies(f.writers[1], NULL);
    if (turn == 2000)
        push(f.writers[1], "FLUSHALL");
    else
        push(f.writers[1], "INCR n%u", n);
}

static void test_keys_after_a_flush(void **state)
{
    keys_fill();
    resync_run(flush_and_refill);
    assert_string_equal(call("DBSIZE"), ":400\r\n");
    expect_same(STATE);
}

static void count_at_the_end(void)
{
    if (f.payload.block && f.kinds++ == SLOTS + 1000)
        push(f.writers[1], "PFCOUNT h");
}

/* PFCOUNT is no write command, but stores its result in the value. */
static void test_cached_count(void **state)
{
    call("PFADD h a b c");
    resync_run(count_at_the_end);
    assert_true(f.end_offset > f.began_offset);
    expect_same(STATE);
}

/* What a primary with more databases than the replica logs for a client in one of them. */
static void publish_in_another_database(void)
{
    static const char record[] =
        "*2\r\n$6\r\nSELECT\r\n$2\r\n99\r\n*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$1\r\nm\r\n";
    struct repl_log *log = test_node_shared(f.node)->repl_log;
    if (!f.payload.block || f.kinds++ > 0)
        return;
    repl_log_append(log, slice_str(record), 99);
    repl_log_select(log);
}

static void test_ends_in_a_database_that_the_replica_lacks(void **state)
{
    call("SET k 1");
    resync_run(publish_in_another_database);
    assert_true(f.end_offset > f.began_offset);
    call("INCR k");
    expect_same(STATE);
}

static void swap_once(void)
{
    if (f.payload.block && f.kinds++ == 0)
        push(f.writers[1], "SWAPDB 0 1");
}

static void test_swapdb_fails_it(void **state)
{
    keys_fill();
    resync_run(swap_once);
    assert_int_equal(f.news[SNAPSHOT_FAILED], 1);
}

/* Wherever the payload ends or is damaged, the replica keeps its data. */
static void test_damaged_payloads(void **state)
{
    call("DEBUG POPULATE 8000 s 5");
    resync_run(overwrite);
    uint64_t offset = become_replica();
    struct slice bytes = wire_take();
    uint8_t *data = (uint8_t *)bytes.data;
    for (unsigned i = 0; i < test_size(8, 400); i++) {
        size_t at = 60 + rng_below(&f.rng, f.payload_len - 110);
        data[at] ^= 1;
        replica_feed(i % 2 ? bytes : slice_from(data, at), i % 2 ? offset : TRUNCATED);
        data[at] ^= 1;
        assert_int_equal(f.synced, 0);
        assert_string_equal(call("DBSIZE\r\nGET old"), ":1\r\n$1\r\n1\r\n");
    }
    replica_feed(bytes, offset);
    assert_string_equal(call("DBSIZE"), ":8000\r\n");
    free(data);
}

/* The loader's node has no network, no clients and no control thread. */
static void test_commands_that_are_not_changes(void **state)
{
    static const char *const commands[] = {
        "*6\r\n$7\r\nMIGRATE\r\n$3\r\n::1\r\n$1\r\n1\r\n$1\r\nk\r\n$1\r\n0\r\n$1\r\n0\r\n",
        "*3\r\n$5\r\nBLPOP\r\n$1\r\nl\r\n$1\r\n0\r\n",
        "*3\r\n$4\r\nEVAL\r\n$17\r\nwhile true do end\r\n$1\r\n0\r\n",
        "*1\r\n$5\r\nMULTI\r\n",
        "*3\r\n$4\r\nSADD\r\n$1\r\nk\r\n$1\r\nv\r\n", /* fails */
        "*2\r\n$3\r\nDEL\r\n",                        /* is incomplete */
    };
    static const char head[] = "$EOF:" MARK "\r\nREDIS0012\xfa\021" RDB_COMMANDS_AUX
                               "\0\0\001k\001v\xfa\021" RDB_COMMANDS_AUX;
    static const char tail[] = "\xff\0\0\0\0\0\0\0\0" MARK;
    resync_run(NULL);
    (void)become_replica();
    test_node_config(f.node, "replica-read-only", "no");
    for (size_t i = 0; i < count_of(commands); i++) {
        outbuf_clear(&f.wire);
        outbuf_append(&f.wire, head, sizeof(head) - 1);
        outbuf_append(&f.wire, (uint8_t[]){0x40, (uint8_t)strlen(commands[i])}, 2);
        outbuf_append(&f.wire, commands[i], strlen(commands[i]));
        outbuf_append(&f.wire, tail, sizeof(tail) - 1);
        f.payload_len = f.wire.len;
        struct slice bytes = wire_take();
        replica_feed(bytes, 0);
        free((void *)bytes.data);
        assert_int_equal(f.synced, 0);
        assert_non_null(strstr(f.link.why, "command"));
        assert_string_equal(call("GET old"), "$1\r\n1\r\n");
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_writes),
        TEST(test_eviction_clocks_are_kept),
        TEST(test_buffer_is_bounded_for_a_slow_replica),
        TEST(test_stalled_replica_fails_instead_of_delaying_writes),
        TEST(test_walk_yields_to_busy_clients),
        TEST(test_ends_without_readers),
        TEST(test_keys_after_a_flush),
        TEST(test_cached_count),
        TEST(test_ends_in_a_database_that_the_replica_lacks),
        TEST(test_swapdb_fails_it),
        TEST(test_damaged_payloads),
        TEST(test_commands_that_are_not_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
