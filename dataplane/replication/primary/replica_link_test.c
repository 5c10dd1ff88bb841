/* The bytes that a replica receives: the payload, then the replication stream. */
#include "aof_rewrite.h"
#include "functions.h"
#include "metrics.h"
#include "one_replica.h"
#include "parse.h"
#include "replica_snapshot.h"
#include "replicas_worker.h"

#define SELECT "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
#define SET_A "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n"

/* The payload ends with an EOF mark, and the stream starts after the first ACK. */
static void test_full_diskless(void **state)
{
    char want[160], mark[41] = "";
    uint64_t before = metric_sum(METRIC_net_repl_output_bytes);
    ask("REPLCONF capa eof\r\nPSYNC ? -1\r\n");
    test_replies(replica, NULL);
    struct byte_chain *chain = payload_new();
    uint64_t offset = repl_log_end(log_of());
    answer(REPLICA_FULL, offset);
    const char *got = test_replies(replica, NULL);
    snprintf(want, sizeof(want),
             "+FULLRESYNC " REPLID " %llu\r\n$EOF:", (unsigned long long)offset);
    assert_memory_equal(got, want, strlen(want));
    memcpy(mark, got + strlen(want), 40);
    assert_string_equal(got + strlen(want) + 40, "\r\nREDIS");
    TEST_SAYS(client, "SET a 1\r\n", OK);
    payload_complete(chain);
    assert_int_equal(taken, 1);
    snprintf(want, sizeof(want), "0010%s", mark);
    assert_string_equal(test_replies(replica, NULL), want);
    ask("REPLCONF ACK 0\r\n");
    assert_string_equal(test_replies(replica, NULL), SELECT SET_A);
    assert_int_equal(metric_sum(METRIC_net_repl_output_bytes) - before,
                     strlen("REDIS0010" SELECT SET_A));
}

/* The payload has a length prefix, and the stream follows immediately. */
static void test_full_file(void **state)
{
    ask("SYNC\r\n");
    assert_false(seat->eof);
    seat->file = true;
    answer(REPLICA_FULL, repl_log_end(log_of()));
    TEST_SAYS(client, "SET a 1\r\n", OK);
    run();
    assert_string_equal(test_replies(replica, NULL), "");
    payload_complete(payload_new());
    assert_string_equal(test_replies(replica, NULL), "$9\r\nREDIS0010" SELECT SET_A);
}

/* The lcore has not run the mail `cut` yet. */
static void test_a_cut_replica_gets_no_later_bytes(void **state)
{
    ask("PSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    test_replies(replica, nullptr);
    atomic_store(&seat->was_cut, true);
    TEST_SAYS(client, "SET a 1\r\n", OK);
    run();
    assert_string_equal(test_replies(replica, nullptr), "");
}

static enum snapshot_stage first_news;
static unsigned news_count;

static void on_news(struct mail *mail, void *receiver)
{
    struct snapshot_news *news = container_from(mail, struct snapshot_news, mail);
    if (news_count++ == 0)
        first_news = news->stage;
    free(news);
}

/* A full resync has dropped the data, but the log still has its former end. */
static void test_no_snapshot_of_data_that_differs_from_its_offset(void **state)
{
    aof_spoil(test_node_shared(node));
    replica_snapshot_order(test_worker(node, 0), REPLID, false, false, on_news);
    for (unsigned i = 0; i < 100 && news_count == 0; i++)
        run();
    assert_int_equal(news_count, 1);
    assert_int_equal(first_news, SNAPSHOT_FAILED);
}

static void test_payload_only(void **state)
{
    ask("REPLCONF rdb-only 1\r\nSYNC\r\n");
    test_replies(replica, NULL);
    seat->file = true;
    answer(REPLICA_FULL, repl_log_end(log_of()));
    payload_complete(payload_new());
    assert_string_equal(test_replies(replica, NULL), "$9\r\nREDIS0010");
    assert_true(test_is_closed(replica));
}

static void test_payload_without_keys(void **state)
{
    ask("REPLCONF rdb-filter-only functions rdb-only 1\r\nREPLCONF rdb-filter-only x\r\nSYNC\r\n");
    assert_string_equal(test_replies(replica, NULL),
                        OK "-ERR Unsupported rdb-filter-only option: x\r\n");
    size_t len;
    seat->file = true;
    answer(REPLICA_FULL, repl_log_end(log_of()));
    payload_complete(payload_new());
    const char *got = test_replies(replica, &len);
    assert_int_equal(len, 5 + 18);
    assert_memory_equal(got, "$18\r\nREDIS0010\xff\0\0\0\0\0\0\0\0", len);
}

/* The request of "redis-cli --functions-rdb". */
static void test_payload_of_functions(void **state)
{
    const struct slice load[] = {slice_str("FUNCTION"), slice_str("LOAD"),
                                 slice_str("#!lua name=a\nx")};
    size_t len;
    assert_true(functions_apply_node(test_node_shared(node)->persistence, load, 3));
    ask("REPLCONF rdb-only 1\r\nREPLCONF rdb-filter-only functions\r\nSYNC\r\n");
    assert_string_equal(test_replies(replica, NULL), OK OK);
    seat->file = true;
    answer(REPLICA_FULL, repl_log_end(log_of()));
    payload_complete(payload_new());
    const char *got = test_replies(replica, &len);
    assert_int_equal(len, 5 + 18 + 16);
    assert_memory_equal(got, "$34\r\nREDIS0010\xf5\x0e#!lua name=a\nx\xff\0\0\0\0\0\0\0\0", len);
    assert_true(test_is_closed(replica));
}

static void reconnect(void)
{
    test_stream_reset(replica->stream);
    run();
    replica = test_connect(node, 0);
}

/* The handshakes of "redis-cli --cluster backup", RedisShake and redis-replicator. */
static void test_tools_get_a_snapshot_with_any_feature(void **state)
{
    static const char *const requests[] = {
        "SYNC\r\n", "REPLCONF listening-port 0\r\nPSYNC ? -1\r\n",
        "REPLCONF listening-port 0\r\nREPLCONF CAPA EOF\r\nPSYNC ? -1\r\n",
        "PING\r\nREPLCONF listening-port 40000\r\nREPLCONF ip-address 10.0.0.9\r\n"
        "REPLCONF capa eof\r\nREPLCONF capa psync2\r\nPSYNC ? -1\r\n"};
    TEST_SEND(client, "HSET h f v\r\nHEXPIRE h 100 FIELDS 1 f\r\nXADD s IDMP p i * f v\r\n");
    for (size_t i = 0; i < count_of(requests); i++, reconnect()) {
        ask(requests[i]);
        assert_int_equal(asked, i + 1);
        seat->file = true;
        answer(REPLICA_FULL, repl_log_end(log_of()));
        payload_complete(payload_new());
        assert_non_null(strstr(test_replies(replica, NULL), "$9\r\nREDIS0010"));
        assert_false(test_is_closed(replica));
    }
}

static void syncslots_log(const char *word, size_t len)
{
    static const char text[70000];
    const struct slice argv[] = {slice_str("CLUSTER"), slice_str("SYNCSLOTS"), slice_str(word),
                                 slice_from(text, len)};
    atomic_store(&test_node_shared(node)->replicas->has_syncslots, true);
    repl_record(test_worker(node, 0), 0, argv, count_of(argv));
    TEST_SAYS(client, "SET a 1\r\n", OK);
}

/* Returns the number of commands with that name. The replica must have got whole commands, and as
 * many bytes as the log has. */
static unsigned received_count(uint64_t from, const char *name)
{
    static const struct resp_limits limits = {
        .bulk_max_bytes = INT32_MAX, .inline_max_bytes = RESP_INLINE_MAX, .authenticated = true};
    struct resp_parser parser;
    struct resp_command command;
    struct slice argv[8];
    size_t len;
    unsigned count = 0;
    const char *got = test_replies(replica, &len);
    size_t at = (size_t)(strchr(strstr(got, "+CONTINUE"), '\n') + 1 - got);
    assert_int_equal(len - at, repl_log_end(log_of()) - from);
    resp_parser_init(&parser);
    for (; at < len; at += command.consumed) {
        assert_int_equal(got[at], '*');
        assert_int_equal(
            resp_parse(&parser, slice_from(got + at, len - at), &limits, argv, 8, &command),
            RESP_COMMAND);
        count += slice_equal_word(command.argv[0], name);
    }
    resp_parser_free(&parser);
    return count;
}

static void test_syncslots_reaches_only_replicas_that_know_it(void **state)
{
    enum { LENGTHS = 120 }; /* includes those that a single PING cannot have */
    static const struct {
        const char *handshake;
        unsigned records;
    } replicas[] = {{"", 0},
                    {"REPLCONF capa psync2 capa rdb-channel-repl\r\n", 1},
                    {"REPLCONF capa psync2 version 8.1.0\r\n", 0},
                    {"REPLCONF capa psync2 version 9.0.0\r\n", LENGTHS + 2}};
    uint64_t from = repl_log_end(log_of());
    ask("PSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, from);
    TEST_SAYS(client, "SET a \"*2\\r\\n$7\\r\\nCLUSTER\\r\\n$9\\r\\nSYNCSLOTS\\r\\n\"\r\n", OK);
    for (size_t len = 0; len < LENGTHS; len++)
        syncslots_log("FINISH", len);
    syncslots_log("ESTABLISH", 70000);
    syncslots_log("CONF", 1);
    assert_int_equal(received_count(from, "set"), LENGTHS + 3);
    for (size_t i = 0; i < count_of(replicas); i++) {
        reconnect();
        ask(replicas[i].handshake);
        ask("PSYNC " REPLID " 1\r\n");
        answer(REPLICA_CONTINUE, from);
        assert_int_equal(received_count(from, "cluster"), replicas[i].records);
    }
}

/* The replica is disconnected, because the lost part of the log can never be sent. */
static void test_log_reset_disconnects(void **state)
{
    ask("PSYNC ? -1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    cron();
    assert_false(test_is_closed(replica));
    const struct slice argv[] = {slice_str("DEL"), slice_from((const uint8_t *)"", 1ull << 50)};
    repl_record(test_worker(node, 0), 0, argv, 2);
    run();
    cron();
    assert_true(test_is_closed(replica));
}

/* The request to turn the log off was made before the replica attached. */
static void test_the_log_stays_on_for_a_replica(void **state)
{
    static const struct repl_replica_info replica_info = {.host = "10.0.0.9", .port = 7000};
    struct repl_shared *shared = &test_node_shared(node)->repl;
    atomic_store(&shared->replicas[0].card, &replica_info);
    atomic_store(&shared->places, 1);
    replica_log_off_order(test_worker(node, 0));
    run();
    assert_true(repl_log_on(log_of()));
    atomic_store(&shared->replicas[0].card, NULL);
    atomic_store(&shared->places, 0);
    replica_log_off_order(test_worker(node, 0));
    run();
    assert_false(repl_log_on(log_of()));
}

static void test_rdb_channel(void **state)
{
    char want[160];
    ask("REPLCONF capa eof rdb-only 1 rdb-channel 1 listening-port 7000\r\nSYNC\r\n");
    assert_string_equal(test_replies(replica, NULL), OK);
    assert_true(seat->card.rdb_channel);
    struct byte_chain *chain = payload_new();
    seat->database = 3;
    answer(REPLICA_FULL, 0);
    snprintf(want, sizeof(want),
             "$ENDOFF:0 " REPLID " 3 %llu\r\n$EOF:", (unsigned long long)seat->card.client_id);
    assert_memory_equal(test_replies(replica, NULL), want, strlen(want));
    payload_complete(chain);
    assert_true(test_is_closed(replica));
}

static void test_main_channel(void **state)
{
    struct repl_shared *shared = &test_node_shared(node)->repl;
    test_node_config(node, "dual-channel-replication-enabled", "yes");
    test_node_config(node, "timeout", "1");
    ask("REPLCONF capa eof capa psync2 capa dual-channel\r\nPSYNC ? -1\r\n");
    assert_true(seat->dual);
    answer(REPLICA_DUAL, 0);
    assert_string_equal(test_replies(replica, NULL), OK "+DUALCHANNELSYNC\r\n");
    for (unsigned i = 0; i < 4; i++)
        cron();
    assert_true(test_is_closed(client) && !test_is_closed(replica));
    test_node_config(node, "timeout", "0");
    client = test_connect(node, 1);
    ask("REPLCONF set-rdb-client-id 42\r\nPSYNC " REPLID " 1\r\n");
    assert_int_equal(seat->rdb_client_id, 42);
    answer(REPLICA_CONTINUE, 0);
    TEST_SAYS(client, "SET a 1\r\n", OK);
    run();
    assert_string_equal(test_replies(replica, NULL), OK "+CONTINUE " REPLID "\r\n" SELECT SET_A);
    test_send(client, "INFO replication\r\n", 18);
    assert_non_null(strstr(test_replies(client, NULL),
                           "state=bg_transfer,offset=0,lag=0,type=main-channel\r\n"));
    assert_int_equal(repl_replicas_online(shared), 0);
    ask("REPLCONF ACK 0\r\n");
    assert_int_equal(repl_replicas_acked(shared, 0), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_full_diskless),
        TEST(test_full_file),
        TEST(test_a_cut_replica_gets_no_later_bytes),
        TEST(test_no_snapshot_of_data_that_differs_from_its_offset),
        TEST(test_payload_only),
        TEST(test_payload_without_keys),
        TEST(test_payload_of_functions),
        TEST(test_tools_get_a_snapshot_with_any_feature),
        TEST(test_syncslots_reaches_only_replicas_that_know_it),
        TEST(test_log_reset_disconnects),
        TEST(test_the_log_stays_on_for_a_replica),
        TEST(test_rdb_channel),
        TEST(test_main_channel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
