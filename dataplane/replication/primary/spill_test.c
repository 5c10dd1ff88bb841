/* A replica or backup that lags gets its bytes through a file, and the writers do not wait. The
 * spill threads are real, so the tests wait for conditions. */
#include <sys/statvfs.h>
#include <unistd.h>
#include "one_replica.h"
#include "metrics.h"
#include "replicas_worker.h"
#include "spill.h"

#define VALUE_BYTES 100000
#define SERVER "REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n"
#define BACKUP "REPLCONF capa eof\r\nREPLCONF rdb-only 1\r\nSYNC\r\n"
#define MARK_BYTES 40

#define AWAIT(condition)                                       \
    for (unsigned waited = 0; run(), !(condition); waited++) { \
        if (waited > 300000)                                   \
            fail_msg("never true: %s", #condition);            \
        usleep(100);                                           \
    }

static struct {
    uint8_t data[48 << 20];
    size_t len;
} got, expected;

static struct replica_link *link_of(void)
{
    return test_worker(node, 0)->replicas->links;
}

static uint64_t spilled(void)
{
    return atomic_load(&test_node_shared(node)->replicas->spilled_bytes);
}

static size_t receive(void)
{
    size_t len;
    const char *bytes = test_replies(replica, &len);
    assert_true(got.len + len <= sizeof(got.data));
    memcpy(got.data + got.len, bytes, len);
    return got.len += len;
}

static void expect(const void *bytes, size_t len)
{
    assert_true(expected.len + len <= sizeof(expected.data));
    memcpy(expected.data + expected.len, bytes, len);
    expected.len += len;
}

/* Returns true if the write was answered at once. */
static bool set_large(void)
{
    static char command[VALUE_BYTES + 64];
    static uint32_t counter;
    size_t len = (size_t)sprintf(command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", VALUE_BYTES);
    for (size_t i = 0; i < VALUE_BYTES; i++)
        command[len++] = (char)(++counter * 2654435761u >> 24);
    len += (size_t)sprintf(command + len, "\r\n");
    test_send(client, command, len);
    run();
    return strcmp(test_replies(client, NULL), OK) == 0;
}

static void log_expect(struct chain_reader *witness)
{
    for (struct slice piece; (piece = chain_reader_peek(witness)).len > 0;) {
        expect(piece.data, piece.len);
        chain_reader_skip(witness, piece.len);
    }
}

/* The virtual clock stands still, so the thread must not fall behind by the whole limit. */
static void writes_spill(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        assert_true(set_large());
        test_node_advance(node, 1);
        AWAIT(!link_of()->log_spill || spill_obstacle(link_of()->log_spill) ||
              repl_log_end(log_of()) - spill_source_offset(link_of()->log_spill) <= 512 << 10);
        replica_links_cron(test_worker(node, 0));
        assert_false(test_is_closed(replica));
    }
}

static struct byte_chain *resync_begin(const char *handshake, struct chain_reader *witness)
{
    test_node_config(node, "repl-backlog-size", "16kb");
    test_node_config(node, "client-output-buffer-limit", "replica 4mb 0 0");
    ask(handshake);
    struct byte_chain *chain = payload_new();
    answer(REPLICA_FULL, repl_log_end(log_of()));
    assert_true(repl_log_open(log_of(), witness, repl_log_end(log_of())));
    got.len = expected.len = 0;
    return chain;
}

static void resync_end(struct byte_chain *chain)
{
    payload_complete(chain);
    test_replies(replica, NULL);
    ask("REPLCONF ACK 0\r\n");
}

static void writes_go_through_the_file(void **state)
{
    struct chain_reader witness;
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    writes_spill(200);
    assert_true(spilled() > 10 << 20);
    resync_end(chain);
    for (unsigned i = 0; i < 100; i++, receive())
        writes_spill(1);
    log_expect(&witness);
    AWAIT(receive() >= expected.len && !link_of()->log_spill && spilled() == 0);
    assert_true(set_large());
    log_expect(&witness);
    AWAIT(receive() >= expected.len);
    assert_int_equal(got.len, expected.len);
    assert_memory_equal(got.data, expected.data, got.len);
    test_node_advance(node, 10);
    AWAIT(!link_of()->catches_up);
    chain_reader_close(&witness);
}

/* A command that is longer than the private chain must not stop the scan for SYNCSLOTS. */
static void spilled_records_are_masked(void **state)
{
    static const char record[] = "*3\r\n$7\r\nCLUSTER\r\n$9\r\nSYNCSLOTS\r\n$6\r\nFINISH\r\n";
    static char command[SPILL_AHEAD_BYTES * 2];
    struct chain_reader witness;
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    atomic_store(&test_node_shared(node)->replicas->has_syncslots, true);
    writes_spill(60);
    size_t value = sizeof(command) - 100;
    size_t len = (size_t)sprintf(command, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%zu\r\n", value) + value;
    memcpy(command + len, "\r\n", 2);
    test_send(client, command, len + 2);
    AWAIT(strcmp(test_replies(client, NULL), OK) == 0);
    repl_log_append(log_of(), slice_str(record), 0);
    AWAIT(repl_log_end(log_of()) - spill_source_offset(link_of()->log_spill) <= 512 << 10);
    writes_spill(20);
    resync_end(chain);
    log_expect(&witness);
    AWAIT(receive() >= expected.len);
    assert_int_equal(got.len, expected.len);
    const uint8_t *at = memmem(expected.data, expected.len, record, strlen(record));
    size_t before = (size_t)(at - expected.data), after = before + strlen(record);
    assert_memory_equal(got.data, expected.data, before);
    assert_memory_equal(got.data + before, "*2\r\n$4\r\nPING\r\n", 14);
    assert_memory_equal(got.data + after, expected.data + after, got.len - after);
    chain_reader_close(&witness);
}

/* The log publishes a long record in parts, so the thread may stop in the middle of one. */
static void a_masked_link_gets_the_rest_of_a_command(void **state)
{
    static char command[2 << 20];
    struct chain_reader witness;
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    atomic_store(&test_node_shared(node)->replicas->has_syncslots, true);
    test_node_config(node, "client-output-buffer-limit", "replica 8mb 0 0");
    size_t value = sizeof(command) - 100;
    size_t len = (size_t)sprintf(command, "*2\r\n$4\r\nPING\r\n$%zu\r\n", value) + value;
    repl_log_append(log_of(), slice_from(command, len), 0);
    AWAIT(link_of()->log_spill && spill_source_offset(link_of()->log_spill) > 1 << 20);
    repl_log_append(log_of(), slice_str("\r\n"), 0);
    resync_end(chain);
    AWAIT((receive(), !link_of()->log_spill));
    AWAIT((receive(), seat->log.offset == repl_log_end(log_of())));
    chain_reader_close(&witness);
}

static void a_full_file_throttles_for_a_replica(void **state)
{
    struct chain_reader witness;
    test_node_config(node, "repl-spill-limit", "1mb");
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    uint64_t before = metric_sum(METRIC_repl_throttled_us);
    while (!link_of()->log_spill || !spill_obstacle(link_of()->log_spill))
        writes_spill(1);
    assert_int_equal(metric_sum(METRIC_repl_throttled_us), before);
    assert_in_range(spilled(), 1, 1 << 20);
    while (repl_log_end(log_of()) - spill_source_offset(link_of()->log_spill) < 3 << 20)
        assert_true(set_large());
    test_node_advance(node, 1);
    test_lcore_run(node, 0);
    assert_true(metric_sum(METRIC_repl_throttled_us) > before);
    test_node_advance(node, 6000); /* a silent replica throttles nothing */
    test_node_config(node, "client-output-buffer-limit", "replica 2mb 0 0");
    cron();
    assert_true(test_is_closed(replica));
    AWAIT(spilled() == 0);
    byte_chain_free(chain);
    chain_reader_close(&witness);
}

static void writes_are_spilled_without_a_limit(void **state)
{
    struct chain_reader witness;
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    chain_reader_close(&witness);
    test_node_config(node, "client-output-buffer-limit", "replica 0 0 0");
    for (unsigned i = 0; i < 350; i++)
        assert_true(set_large());
    AWAIT(spilled() > 0);
    byte_chain_free(chain);
}

/* Returns true if throttling is logged after this time, with the given limit. */
static bool throttling_is_logged(uint64_t after_ms, const char *limit)
{
    uint64_t due_us = link_of()->throttle_log_due_us;
    test_node_config(node, "client-output-buffer-limit", limit);
    test_node_advance(node, after_ms);
    test_stream_push(replica->stream, "\n", 1);
    for (unsigned i = 0; i < 2; i++, test_node_advance(node, 1))
        test_lcore_run(node, 0);
    return link_of()->throttle_log_due_us != due_us;
}

static void each_start_of_throttling_is_logged(void **state)
{
    static const char low[] = "replica 1mb 0 0", high[] = "replica 4mb 0 0";
    struct chain_reader witness;
    test_node_config(node, "repl-spill-limit", "0");
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    chain_reader_close(&witness);
    payload_complete(chain);
    writes_spill(7);
    assert_true(throttling_is_logged(1, low));
    assert_false(throttling_is_logged(11000, low));
    assert_false(throttling_is_logged(1, high));
    assert_true(throttling_is_logged(1, low));
    assert_false(throttling_is_logged(1, high));
    assert_false(throttling_is_logged(1, low));
    assert_true(throttling_is_logged(11000, low));
    assert_false(throttling_is_logged(1, high));
}

static void a_restarted_log_ends_the_link(void **state)
{
    struct chain_reader witness;
    struct byte_chain *chain = resync_begin(SERVER, &witness);
    writes_spill(80);
    repl_log_restart(log_of(), repl_log_end(log_of()) + (2 << 20), 0);
    cron();
    assert_true(test_is_closed(replica));
    byte_chain_free(chain);
    chain_reader_close(&witness);
}

static void payload_add(struct byte_chain *chain, unsigned blocks)
{
    static uint32_t words[16384], counter;
    for (unsigned i = 0; i < blocks; i++) {
        for (size_t j = 0; j < count_of(words); j++)
            words[j] = ++counter;
        assert_true(byte_chain_append(chain, words, sizeof(words)));
        byte_chain_trim(chain, byte_chain_end(chain));
        expect(words, sizeof(words));
        run();
    }
}

static struct byte_chain *backup_begin(void)
{
    test_node_config(node, "snapshot-memory-limit", "1mb");
    ask(BACKUP);
    struct byte_chain *chain = byte_chain_new(0, 65536);
    assert_true(chain_reader_open(&seat->payload, chain, 0));
    answer(REPLICA_FULL, repl_log_end(log_of()));
    test_replies(replica, NULL);
    got.len = expected.len = 0;
    return chain;
}

static void a_slow_backup_releases_the_snapshot(void **state)
{
    struct byte_chain *chain = backup_begin();
    payload_add(chain, 400);
    AWAIT(link_of()->payload_spill &&
          byte_chain_end(chain) - spill_source_offset(link_of()->payload_spill) < 1 << 20);
    assert_true(spilled() > 10 << 20);
    assert_true(byte_chain_held(chain) < 8 << 20);
    seat->payload_end = byte_chain_end(chain);
    seat_mail_post_lcore(&seat->complete);
    byte_chain_free(chain);
    AWAIT(receive() >= expected.len + MARK_BYTES);
    assert_int_equal(got.len, expected.len + MARK_BYTES);
    assert_memory_equal(got.data, expected.data, expected.len);
    AWAIT(spilled() == 0);
}

static void a_full_file_ends_a_backup_that_holds_writers(void **state)
{
    test_node_config(node, "repl-spill-limit", "1mb");
    struct byte_chain *chain = backup_begin();
    payload_add(chain, 400);
    AWAIT(link_of()->payload_spill && spill_obstacle(link_of()->payload_spill));
    test_node_config(node, "repl-spill-limit", "2mb");
    AWAIT(spilled() > 1 << 20);
    cron();
    assert_false(test_is_closed(replica));
    test_worker(node, 0)->write_limits = WRITES_HELD;
    AWAIT((replica_links_cron(test_worker(node, 0)), test_is_closed(replica)));
    test_worker(node, 0)->write_limits = 0;
    byte_chain_free(chain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(writes_go_through_the_file),
        TEST(spilled_records_are_masked),
        TEST(a_masked_link_gets_the_rest_of_a_command),
        TEST(a_full_file_throttles_for_a_replica),
        TEST(writes_are_spilled_without_a_limit),
        TEST(each_start_of_throttling_is_logged),
        TEST(a_restarted_log_ends_the_link),
        TEST(a_slow_backup_releases_the_snapshot),
        TEST(a_full_file_ends_a_backup_that_holds_writers),
    };
    struct statvfs fs;
    if (access(".", W_OK) != 0 || statvfs(".", &fs) != 0 ||
        fs.f_bavail < (fs.f_blocks - fs.f_bfree + fs.f_bavail) / 9) {
        puts("needs a writable working directory on a file system that is less than 89% full");
        return 77;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
