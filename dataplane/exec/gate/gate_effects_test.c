/* Expiry, keyspace events, messages and invalidations while replies are held. */
#include "clock.h"
#include "cluster_mail.h"
#include "gated_node.h"
#include "snapshot.h"

#define ONE "$1\r\n1\r\n"
#define NIL "$-1\r\n"
#define MESSAGE(text) "*3\r\n$7\r\nmessage\r\n$2\r\nch\r\n$1\r\n" text "\r\n"
#define EVENT(name) "*3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n$3\r\n" name "\r\n"

/* ---- expiry ---- */

static void test_expired_key(void **state)
{
    expect_committed("SET a 1 PX 10\r\n");
    test_node_advance(node, 11);
    test_log_take(written);
    expect_held(other, "GET a\r\n", NIL);
    assert_string_equal(test_log_take(written), "DEL a\n");
}

static void test_expired_key_that_cannot_be_deleted_yet(void **state)
{
    static const char *const reads[][2] = {
        {"GET a\r\n", NIL},       {"MGET a a\r\n", "*2\r\n" NIL NIL}, {"LLEN a\r\n", ":0\r\n"},
        {"KEYS *\r\n", "*0\r\n"}, {"EXISTS a\r\n", ":0\r\n"},         {"TTL a\r\n", ":-2\r\n"},
    };
    for (size_t i = 0; i < count_of(reads); i++) {
        expect_committed("SET a 1 PX 10\r\n");
        TEST_SAYS(client, "CLIENT PAUSE 100000 WRITE\r\n", OK);
        test_node_advance(node, 11);
        test_log_take(written);
        send_text(other, reads[i][0]);
        commit();
        REPLIES(other, "");
        TEST_SAYS(client, "GET b\r\nCLIENT UNPAUSE\r\n", NIL OK);
        assert_string_equal(test_log_take(written), "DEL a\n");
        expect_held(other, "", reads[i][1]);
    }
}

static void test_expired_field(void **state)
{
    static const char *const reads[][2] = {
        {"HGET a f\r\n", NIL},
        {"HLEN a\r\n", ":1\r\n"},
        {"HKEYS a\r\n", "*1\r\n$1\r\ng\r\n"},
        {"HRANDFIELD a\r\n", "$1\r\ng\r\n"},
        {"HSCAN a 0\r\n", "*2\r\n$1\r\n0\r\n*2\r\n$1\r\ng\r\n" ONE},
        {"HTTL a FIELDS 1 f\r\n", "*1\r\n:-2\r\n"},
    };
    for (size_t i = 0; i < count_of(reads); i++) {
        expect_committed("HSET a f 1 g 1\r\nHPEXPIRE a 10 FIELDS 1 f\r\n");
        TEST_SAYS(other, "HGET a f\r\n", ONE);
        test_node_advance(node, 11);
        test_log_take(written);
        expect_held(other, reads[i][0], reads[i][1]);
        assert_string_equal(test_log_take(written), "HDEL a f\n");
    }
}

static struct {
    struct snapshot *snapshot;
    struct chain_reader reader;
    bool ended, ok;
} saving;

static void on_cut(void *arg, uint64_t log_end)
{
    assert_true(chain_reader_open(&saving.reader, snapshot_bytes(saving.snapshot), 0));
}

static void on_end(void *arg, bool ok)
{
    saving.ended = true;
    saving.ok = ok;
}

/* Starts a snapshot that has yet to reach the large hash a, whose field `expired` has expired. */
static void snapshot_of_large_hash_begin(void)
{
    static const struct snapshot_options options = {.on_cut = on_cut, .on_end = on_end};
    static char set[20000];
    snprintf(set, sizeof(set), "HSET a expired 1 g %016000d\r\n", 1);
    test_node_config(node, "rdbcompression", "no");
    expect_committed(set);
    expect_committed("HPEXPIRE a 10 FIELDS 1 expired\r\n");
    policy->replica_count = 0;
    saving.ended = false;
    saving.snapshot = snapshot_start(test_worker(node, 0), &options);
    run_loops(20);
    test_node_advance(node, 11);
}

/* The snapshot has the hash as it was at the cut, and only once. */
static void expect_saved(void)
{
    static char file[65536];
    size_t len = 0;
    run();
    assert_true(saving.ended && saving.ok);
    for (struct slice piece; (piece = chain_reader_peek(&saving.reader)).len > 0;
         len += piece.len) {
        assert_true(len + piece.len <= sizeof(file));
        memcpy(file + len, piece.data, piece.len);
        chain_reader_skip(&saving.reader, piece.len);
    }
    chain_reader_close(&saving.reader);
    assert_in_range(len, 16000, 17000);
    assert_non_null(memmem(file, len, "expired", 7));
}

/* The field cannot be deleted before the snapshot has the hash. */
static void test_expired_field_does_not_wait_for_a_whole_snapshot(void **state)
{
    snapshot_of_large_hash_begin();
    push_text(other, "HGET a expired\r\n");
    run_loops(100);
    assert_false(saving.ended);
    REPLIES(other, NIL);
    expect_saved();
}

static void test_snapshot_fails_while_it_writes_such_a_hash(void **state)
{
    snapshot_of_large_hash_begin();
    push_text(other, "HGET a expired\r\n");
    run_loops(1);
    REPLIES(other, "");
    snapshot_give_up(saving.snapshot);
    run();
    assert_true(saving.ended && !saving.ok);
    REPLIES(other, NIL);
    chain_reader_close(&saving.reader);
}

/* ---- messages ---- */

static unsigned to_cluster;

static void count_publication(struct mail *mail, void *receiver)
{
    to_cluster++;
    cluster_publication_free(container_from(mail, struct cluster_publication, mail));
}

static struct test_client *subscribe(const char *request)
{
    struct test_client *subscriber = test_connect(node, 1);
    test_node_shared(node)->cluster_publish = count_publication;
    to_cluster = 0;
    send_text(subscriber, request);
    test_replies(subscriber, NULL);
    return subscriber;
}

static void test_events_keep_their_order(void **state)
{
    struct test_client *subscriber = subscribe("SUBSCRIBE __keyspace@0__:a\r\n");
    test_node_config(node, "notify-keyspace-events", "KA");
    TEST_SAYS(client, "SET a 1\r\n", "");
    uint64_t first = log_end();
    TEST_SAYS(other, "EVAL \"redis.call('DEL', KEYS[1])\" 1 a\r\n", "");
    REPLIES(subscriber, "");
    acknowledge_as(INCARNATION, first);
    REPLIES(subscriber, EVENT("set"));
    expect_held(subscriber, "", EVENT("del"));
}

/* The horizons stand still here, so the SUBSCRIBE counts as older than the event. */
static void test_queued_subscribe_gets_events(void **state)
{
    struct test_client *subscriber = test_connect(node, 0), *writer = test_connect(node, 1);
    for (unsigned i = 0; i < test_node_shared(node)->lcore_count; i++)
        test_worker(node, i)->recent.clock = clock_now_us;
    test_node_config(node, "notify-keyspace-events", "KA");
    expect_held(writer, "SET a 1\r\n", OK);
    send_text(subscriber, "SUBSCRIBE __keyspace@0__:a\r\n");
    subscriptions_catch_up(test_worker(node, 0));
    run();
    REPLIES(subscriber, "*3\r\n$9\r\nsubscribe\r\n$16\r\n__keyspace@0__:a\r\n:1\r\n" EVENT("set"));
}

static void test_publish_waits_for_its_transaction(void **state)
{
    static const char *const requests[] = {
        "MULTI\r\nPUBLISH ch 1\r\nSET a 1\r\nEXEC\r\n",
        "EVAL \"redis.call('PUBLISH', 'ch', 1) redis.call('SET', KEYS[1], 1)\" 1 a\r\n",
        "EVAL \"redis.call('PUBLISH', 'ch', 1) for i = 1, 3000000 do end "
        "redis.call('SET', KEYS[1], 1)\" 1 a\r\n",
    };
    struct test_client *subscriber = subscribe("SUBSCRIBE ch\r\n");
    for (size_t i = 0; i < count_of(requests); i++) {
        send_text(client, requests[i]);
        send_text(client, "PUBLISH ch 2\r\n");
        run();
        assert_int_equal(to_cluster, 2 * i);
        expect_held(subscriber, "", MESSAGE("1") MESSAGE("2"));
        assert_int_equal(to_cluster, 2 * i + 2);
    }
}

static void test_plain_publish_does_not_wait(void **state)
{
    struct test_client *subscriber = subscribe("SUBSCRIBE ch\r\n");
    TEST_SAYS(client, "SET a 1\r\n", "");
    TEST_SAYS(other, "PUBLISH ch 1\r\n", ":1\r\n");
    run();
    REPLIES(subscriber, MESSAGE("1"));
}

static void test_new_tenure_drops_messages(void **state)
{
    struct test_client *subscriber = subscribe("SUBSCRIBE ch\r\n");
    send_text(client, "MULTI\r\nSET a 1\r\nPUBLISH ch 1\r\nEXEC\r\n");
    TEST_SAYS(other, "PUBLISH ch 2\r\n", ":1\r\n");
    policy->tenure++;
    commit();
    REPLIES(subscriber, MESSAGE("2"));
    assert_int_equal(to_cluster, 1);
}

/* If it came first, the client would cache the old value for ever. */
static void test_invalidation_stays_behind_the_reply(void **state)
{
    send_text(other, "HELLO 3\r\nCLIENT TRACKING on\r\n");
    test_replies(other, NULL);
    TEST_SAYS(client, "SET a 1\r\n", "");
    TEST_SAYS(other, "GET a\r\n", "");
    TEST_SAYS(client, "SET a 2\r\n", "");
    REPLIES(other, "");
    commit();
    REPLIES(other, ONE ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n");
}

static void test_blocked_subscriber_gets_messages(void **state)
{
    struct test_client *subscriber = subscribe("HELLO 3\r\nSUBSCRIBE ch\r\nBLPOP a 0\r\n");
    TEST_SAYS(other, "PUBLISH ch 1\r\n", ":1\r\n");
    run();
    REPLIES(subscriber, ">3\r\n$7\r\nmessage\r\n$2\r\nch\r\n" ONE);
}

/* ---- consumer groups ---- */

static void test_reads_of_a_group_wait_for_their_effects(void **state)
{
    static const char nothing[] = "*1\r\n*2\r\n$1\r\nx\r\n*0\r\n";
    expect_committed("XADD x 1 f v\r\nXGROUP CREATE x g 0\r\n"
                     "XREADGROUP GROUP g c STREAMS x >\r\n");
    expect_held(other, "XREADGROUP GROUP g c STREAMS x 0\r\n",
                "*1\r\n*2\r\n$1\r\nx\r\n*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
    test_log_take(written);
    test_node_advance(node, 1000);
    expect_held(other, "XREADGROUP GROUP g c STREAMS x 1\r\n", nothing);
    assert_string_equal(test_log_take(written), "XCLAIM x g c 0 0-0 JUSTID\n");
    TEST_SAYS(other, "XREADGROUP GROUP g c STREAMS x 1\r\n", nothing);
}

/* ---- the script cache ---- */

#define SHA "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
#define LOAD "SCRIPT LOAD \"return 1\"\r\n"
#define LOADED "$40\r\n" SHA "\r\n"

static void test_script_load_and_flush(void **state)
{
    test_log_take(written);
    expect_held(client, LOAD, LOADED);
    assert_non_null(strstr(test_log_take(written), "SCRIPT LOAD return 1\n"));
    TEST_SAYS(other, LOAD, LOADED);
    TEST_SAYS(other, "MULTI\r\nSCRIPT FLUSH\r\n" LOAD, OK "+QUEUED\r\n+QUEUED\r\n");
    assert_string_equal(test_log_take(written), "");
    expect_held(other, "EXEC\r\n", "*2\r\n" OK LOADED);
    assert_string_equal(test_log_take(written), "SCRIPT FLUSH\nSCRIPT LOAD return 1\n");
    expect_held(client, "SCRIPT FLUSH\r\n", OK);
}

static void test_script_load_during_a_pause(void **state)
{
    struct test_client *asker = test_connect(node, 1);
    TEST_SAYS(other, "CLIENT PAUSE 100000 WRITE\r\n", OK);
    test_log_take(written);
    TEST_SAYS(client, LOAD, "");
    TEST_SAYS(asker, "SCRIPT EXISTS " SHA "\r\n", "");
    commit();
    REPLIES(client, "");
    REPLIES(asker, "");
    assert_string_equal(test_log_take(written), "");
    TEST_SAYS(other, "CLIENT UNPAUSE\r\n", OK);
    expect_held(client, "", LOADED);
    REPLIES(asker, "*1\r\n:1\r\n");
}

static void test_scripts_and_the_mode(void **state)
{
    policy->holds = false;
    run();
    test_log_take(written);
    TEST_SAYS(client, "SCRIPT FLUSH\r\n" LOAD "EVAL \"return 2\" 0\r\n", OK LOADED ":2\r\n");
    assert_string_equal(test_log_take(written), "");
    policy->holds = true;
    run();
    assert_non_null(strstr(test_log_take(written), "SCRIPT LOAD return 1\n"));
    policy->holds = false;
    run();
    TEST_SAYS(client, "SCRIPT FLUSH\r\n", OK);
    assert_string_equal(test_log_take(written), "SCRIPT FLUSH\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GATED_TEST(test_expired_key),
        GATED_TEST(test_expired_key_that_cannot_be_deleted_yet),
        GATED_TEST(test_expired_field),
        GATED_TEST(test_expired_field_does_not_wait_for_a_whole_snapshot),
        GATED_TEST(test_snapshot_fails_while_it_writes_such_a_hash),
        GATED_TEST(test_events_keep_their_order),
        GATED_TEST(test_queued_subscribe_gets_events),
        GATED_TEST(test_publish_waits_for_its_transaction),
        GATED_TEST(test_plain_publish_does_not_wait),
        GATED_TEST(test_new_tenure_drops_messages),
        GATED_TEST(test_invalidation_stays_behind_the_reply),
        GATED_TEST(test_blocked_subscriber_gets_messages),
        GATED_TEST(test_reads_of_a_group_wait_for_their_effects),
        GATED_TEST(test_script_load_and_flush),
        GATED_TEST(test_script_load_during_a_pause),
        GATED_TEST(test_scripts_and_the_mode),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
