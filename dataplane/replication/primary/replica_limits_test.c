/* Replicas that are silent, slow or lagging, and the backpressure that they cause. */
#include "one_replica.h"
#include "snapshot.h"

static void test_limit(void **state)
{
    test_node_config(node, "repl-backlog-size", "16kb");
    test_node_config(node, "client-output-buffer-limit", "replica 100kb 0 0");
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    for (unsigned i = 0; i < 4000 && !test_is_closed(replica); i++)
        TEST_SAYS(client, "SET abcdefghijklmnopqrstuvwxyz 1\r\n", OK);
    run();
    cron();
    assert_true(test_is_closed(replica));
}

/* Another lcore has appended a record, and is preempted before it publishes the log's new end. */
static void test_a_merge_in_progress_is_no_lag(void **state)
{
    static const char ping[] = "*1\r\n$4\r\nPING\r\n";
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    assert_true(byte_chain_append(log_of()->chain, ping, sizeof(ping) - 1));
    run();
    test_replies(replica, NULL);
    cron();
    assert_false(test_is_closed(replica));
    assert_int_equal(seat->log.offset, repl_log_end(log_of()));
    TEST_SAYS(client, "SET a 1\r\n", OK);
    run();
    assert_memory_equal(test_replies(replica, NULL), ping, sizeof(ping) - 1);
}

/* Sends writes one at a time for this many iterations. Returns how many were acknowledged. */
static unsigned writes(unsigned rounds)
{
    static const char set[] = "SET abcdefghijklmnopqrstuvwxyz 1\r\n";
    unsigned count = 0;
    for (unsigned i = 0; i < rounds; i++) {
        if (!client->stream->first)
            test_stream_push(client->stream, set, sizeof(set) - 1);
        for (unsigned lcore = 0; lcore < 4; lcore++)
            test_lcore_run(node, lcore % 2);
        count += (unsigned)(strlen(test_replies(client, NULL)) / strlen(OK));
    }
    return count;
}

static size_t all_in_flight(const struct stream *s)
{
    return 0;
}

/* A high-latency path keeps much of the payload in flight. That alone must not exceed the limit. */
static void test_payload_in_flight_stays_below_the_limit(void **state)
{
    static const uint8_t bytes[8 << 20];
    static struct stream_ops long_path;
    long_path = *replica->stream->stream.ops;
    long_path.unsent = all_in_flight;
    replica->stream->stream.ops = &long_path;
    test_node_config(node, "client-output-buffer-limit", "replica 4mb 2mb 1");
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = byte_chain_new(0, 64 << 10);
    assert_true(byte_chain_append(chain, bytes, sizeof(bytes)));
    assert_true(chain_reader_open(&seat->payload, chain, 0));
    answer(REPLICA_FULL, repl_log_end(log_of()));
    for (unsigned i = 0; i < 8; i++)
        cron();
    assert_false(test_is_closed(replica));
    assert_true(replica->stream->stream.out.len >= 256 << 10);
    byte_chain_free(chain);
}

/* Without a disk, the writes during a full resync are throttled to stay below the limit.
 * They are not throttled for a silent replica, which is disconnected at the limit. */
static void test_writers_are_throttled_during_full_resync(void **state)
{
    test_node_config(node, "repl-backlog-size", "16kb");
    test_node_config(node, "client-output-buffer-limit", "replica 100kb 20kb 1");
    test_node_config(node, "repl-spill-limit", "0");
    ask("REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n");
    uint64_t from = repl_log_end(log_of());
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, from);
    for (unsigned i = 0; i < 20000; i++) {
        writes(2);
        test_node_advance(node, 1);
        if (i % 100 == 0) {
            test_replies(replica, NULL);
            assert_true(byte_chain_append(chain, "0123", 4));
            replica_links_cron(test_worker(node, 0));
        }
    }
    assert_false(test_is_closed(replica));
    assert_in_range(repl_log_end(log_of()) - from, 80 << 10, 100 << 10);
    assert_in_range(writes(1000), 0, 10);
    test_node_advance(node, 6000);
    assert_in_range(writes(1000), 900, 1000);
    cron();
    assert_true(test_is_closed(replica));
    byte_chain_free(chain);
}

/* A script without a shebang does not declare that it writes. */
static void test_plain_scripts_are_throttled(void **state)
{
    static const char *const requests[] = {
        "EVAL \"return redis.call('SET', 'a', 1)\" 0\r\n",
        "MULTI\r\nEVAL \"return redis.call('SET', 'a', 1)\" 0\r\nEXEC\r\n"};
    struct test_client *scripters[] = {test_connect(node, 1), test_connect(node, 1)};
    test_node_config(node, "repl-backlog-size", "16kb");
    test_node_config(node, "client-output-buffer-limit", "replica 100kb 0 0");
    test_node_config(node, "repl-spill-limit", "0");
    ask("REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    for (unsigned i = 0; i < 40; i++) {
        writes(100);
        test_node_advance(node, 1);
        replica_links_cron(test_worker(node, 0));
    }
    assert_int_equal(writes(10), 0);
    uint64_t end = repl_log_end(log_of());
    for (size_t i = 0; i < count_of(requests); i++) {
        test_stream_push(scripters[i]->stream, requests[i], strlen(requests[i]));
        assert_int_equal(writes(10), 0);
        assert_int_equal(repl_log_end(log_of()), end);
    }
    test_node_advance(node, 6000);
    assert_true(writes(10) > 0);
    for (size_t i = 0; i < count_of(requests); i++)
        assert_non_null(strstr(test_replies(scripters[i], NULL), i == 0 ? OK : "*1\r\n" OK));
    byte_chain_free(chain);
}

static void test_plain_scripts_wait_for_a_slow_snapshot(void **state)
{
    static const char script[] = "EVAL_RO \"return 1\" 0\r\n"
                                 "EVAL \"return redis.call('SET', 'a', 1)\" 0\r\n";
    test_worker(node, 1)->write_limits = WRITES_HELD;
    test_stream_push(client->stream, script, sizeof(script) - 1);
    for (unsigned i = 0; i < 10; i++)
        test_lcore_run(node, 1);
    assert_string_equal(test_replies(client, NULL), ":1\r\n");
    test_worker(node, 1)->write_limits = 0;
    run();
    assert_string_equal(test_replies(client, NULL), OK);
}

/* With a slow disk, the throttled writers have used up most of the limit when the snapshot file is
 * ready. Sending the file must not push the replica over the limit. */
static void test_a_late_snapshot_fits_below_the_limit(void **state)
{
    static const uint8_t bytes[1 << 20];
    test_node_config(node, "repl-backlog-size", "16kb");
    test_node_config(node, "client-output-buffer-limit", "replica 100kb 0 0");
    test_node_config(node, "repl-spill-limit", "0");
    ask("REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n");
    uint64_t from = repl_log_end(log_of());
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, from);
    for (unsigned i = 0; i < 20000; i++) {
        writes(2);
        test_node_advance(node, 1);
        if (i % 100 == 0) {
            test_replies(replica, NULL);
            replica_links_cron(test_worker(node, 0));
        }
    }
    assert_in_range(repl_log_end(log_of()) - from, 80 << 10, 100 << 10);
    assert_true(byte_chain_append(chain, bytes, sizeof(bytes)));
    size_t received = 0;
    for (unsigned i = 0; i < 2000 && received < sizeof(bytes); i++) {
        size_t len;
        writes(2);
        replica_links_cron(test_worker(node, 0));
        writes(2);
        assert_false(test_is_closed(replica));
        test_replies(replica, &len);
        received += len;
    }
    assert_int_equal(received, sizeof(bytes));
    test_node_advance(node, 6000); /* ends the throttling */
    byte_chain_free(chain);
}

static void test_timeout(void **state)
{
    test_node_config(node, "repl-timeout", "5");
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    for (unsigned i = 0; i < 4; i++)
        cron();
    ask("REPLCONF ACK 0\r\n");
    for (unsigned i = 0; i < 5; i++)
        cron();
    assert_false(test_is_closed(replica));
    cron();
    assert_true(test_is_closed(replica));
}

/* The queue has the same length at each check, but the replica is making progress. */
static void test_slow_is_not_stuck(void **state)
{
    test_node_config(node, "repl-timeout", "5");
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    for (unsigned i = 0; i < 12; i++) {
        test_replies(replica, NULL);
        assert_true(byte_chain_append(chain, "0123", 4));
        run();
        cron();
    }
    assert_false(test_is_closed(replica));
    for (unsigned i = 0; i < 6; i++)
        cron();
    assert_true(test_is_closed(replica));
    byte_chain_free(chain);
}

/* The replica has the whole payload and stays connected while it sends keepalive newlines. */
static void test_timeout_after_the_payload(void **state)
{
    test_node_config(node, "repl-timeout", "5");
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    payload_complete(chain);
    for (unsigned i = 0; i < 12; i++) {
        test_replies(replica, NULL);
        ask("\n");
        cron();
    }
    assert_false(test_is_closed(replica));
    for (unsigned i = 0; i < 5; i++)
        cron();
    assert_true(test_is_closed(replica));
}

/* A replica that reads nothing stalls the snapshot and, at the memory limit, all writers. */
static void test_stalled_replica_does_not_block_writes(void **state)
{
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    for (unsigned i = 0; i < 10; i++)
        cron();
    assert_false(test_is_closed(replica));
    test_worker(node, 0)->write_limits = WRITES_HELD;
    test_replies(replica, NULL);
    cron();
    assert_true(byte_chain_append(chain, "0010", 4));
    for (unsigned i = 0; i < 4; i++)
        cron();
    assert_false(test_is_closed(replica));
    for (unsigned i = 0; i < 4; i++)
        cron();
    assert_true(test_is_closed(replica));
    test_worker(node, 0)->write_limits = 0;
    byte_chain_free(chain);
}

static struct {
    struct snapshot *snapshot;
    struct chain_reader reader;
    bool ended;
} unread;

static void on_cut(void *arg, uint64_t log_end)
{
    assert_true(chain_reader_open(&unread.reader, snapshot_bytes(unread.snapshot), 0));
}

static void on_end(void *arg, bool ok)
{
    unread.ended = true;
}

/* A slow replica is disconnected only if it delays another one. */
static void test_the_slowest_does_not_hold_up_others(void **state)
{
    const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end};
    _Atomic(uint64_t) *other = &test_node_shared(node)->repl.replicas[1].payload_bytes;
    test_node_config(node, "enable-debug-command", "yes");
    test_node_config(node, "rdbcompression", "no");
    test_node_config(node, "snapshot-memory-limit", "1mb");
    TEST_SAYS(client, "DEBUG POPULATE 20000 key 1000\r\n", OK);
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    atomic_store(&test_node_shared(node)->repl.places, 2);
    atomic_store(other, 2 << 20);
    cron();
    assert_false(test_is_closed(replica)); /* no snapshot is waiting */
    atomic_store(other, 0);
    unread.ended = false;
    unread.snapshot = snapshot_start(test_worker(node, 0), &options);
    assert_non_null(unread.snapshot);
    for (int i = 0; i < 10; i++)
        run();
    cron();
    assert_false(test_is_closed(replica));
    atomic_store(other, 2 << 20);
    cron();
    assert_true(test_is_closed(replica));
    byte_chain_free(chain);
    snapshot_give_up(unread.snapshot);
    while (!unread.ended)
        run();
    chain_reader_close(&unread.reader);
}

static void test_a_silent_main_channel_lives_while_its_rdb_channel_progresses(void **state)
{
    static const struct repl_replica_info card = {.client_id = 42, .rdb_channel = true};
    struct repl_shared *shared = &test_node_shared(node)->repl;
    test_node_config(node, "repl-timeout", "5");
    ask("REPLCONF capa eof capa psync2 set-rdb-client-id 42\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, 0);
    atomic_store(&shared->replicas[1].card, &card);
    atomic_store(&shared->places, 2);
    for (unsigned i = 0; i < 12; i++) {
        atomic_store(&shared->replicas[1].ack_us, test_worker(node, 0)->now_us);
        cron();
    }
    assert_false(test_is_closed(replica));
    for (unsigned i = 0; i < 6; i++)
        cron();
    assert_true(test_is_closed(replica));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_limit),
        TEST(test_a_merge_in_progress_is_no_lag),
        TEST(test_payload_in_flight_stays_below_the_limit),
        TEST(test_writers_are_throttled_during_full_resync),
        TEST(test_plain_scripts_are_throttled),
        TEST(test_plain_scripts_wait_for_a_slow_snapshot),
        TEST(test_a_late_snapshot_fits_below_the_limit),
        TEST(test_timeout),
        TEST(test_slow_is_not_stuck),
        TEST(test_timeout_after_the_payload),
        TEST(test_stalled_replica_does_not_block_writes),
        TEST(test_the_slowest_does_not_hold_up_others),
        TEST(test_a_silent_main_channel_lives_while_its_rdb_channel_progresses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
