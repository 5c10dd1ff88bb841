/* An execution has one time, and the log deletes an expired key before a write that treats it as
 * absent (docs/internals/dataplane-rules.md, 16). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "racing_lcore.h"
#include "shield.h"
#include "test_log.h"

static struct test_node *node;
static struct test_client *client, *other;
static struct test_log *written;

static const char *ask(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
    test_stream_push(c->stream, "\r\n", 2);
    racing_run(node);
    return test_replies(c, NULL);
}
#define SAYS(text, want) assert_string_equal(ask(client, text), want)
#define LOGGED(want) assert_string_equal(test_log_take(written), want)

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    other = test_connect(node, 1);
    written = test_log_new(node);
    racing_begin(node, 1);
    return 0;
}

static int teardown(void **state)
{
    test_log_free(written);
    test_node_free(node);
    return 0;
}

/* Creates k by the command, and lets it expire unnoticed. */
static void expired_make(const char *command)
{
    racing.claims_one_in = 0;
    (void)ask(client, "DEL k dst");
    (void)ask(client, command);
    SAYS("PEXPIRE k 1", ":1\r\n");
    racing.wall_ms += 3;
    (void)test_log_take(written);
}

#define INCR_SCRIPT "EVAL \"return redis.call('INCR', KEYS[1])\" 1 k"

static void a_later_claim_does_not_stop_the_deletion(void **state)
{
    static const char *const cases[][3] = {
        {"SET k 100", "SET k 1 NX", "DEL k\nSET k 1 NX\n"},
        {"SET k 100", "MULTI\r\nINCR k\r\nEXEC", "DEL k\nINCR k\n"},
        {"SET k 100", INCR_SCRIPT, "DEL k\nINCR k\n"},
        {"SET k 100", "BITOP ONE k string", "DEL k\nSET k a\n"},
        {"SADD k a", "SADD k b", "DEL k\nSADD k b\n"},
        {"SADD k a", "LPUSH k b", "DEL k\nLPUSH k b\n"},
        {"SADD k a", "SUNIONSTORE dst k src", "DEL k\nSUNIONSTORE dst k src\n"},
    };
    SAYS(INCR_SCRIPT, ":1\r\n");
    SAYS("SADD src a", ":1\r\n");
    SAYS("SET string a", "+OK\r\n");
    for (size_t i = 0; i < count_of(cases); i++) {
        expired_make(cases[i][0]);
        racing.claims_one_in = 1;
        (void)ask(client, cases[i][1]);
        LOGGED(cases[i][2]);
    }
}

/* The rollback does not bring the key back, so its deletion must stay in the log. */
static void a_rollback_keeps_the_deletion(void **state)
{
#define SCRIPT "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('GET', ARGV[1])\" 1 k "
    SAYS(SCRIPT "k", "$1\r\n1\r\n");
    expired_make("SET k 100");
    racing.claims_one_in = 1;
    SAYS(SCRIPT "undeclared", "$-1\r\n");
    LOGGED("DEL k\nINCR k\n");
}

/* The second call replaces a large list by a string that has expired, and is rolled back. */
static void a_rollback_deletes_an_expired_value_despite_a_claim(void **state)
{
#define REPLACES                                                 \
    "EVAL \"if ARGV[1] then redis.call('LTRIM', KEYS[1], 1, 0) " \
    "redis.call('SET', KEYS[1], 1, 'PXAT', 1) return redis.call('GET', ARGV[1]) end\" 1 k"
    (void)ask(client,
              "EVAL \"for i = 1, 400 do redis.call('RPUSH', 'k', 1e15 .. i .. 'xxxx') end\" 0");
    SAYS(REPLACES, "$-1\r\n");
    (void)test_log_take(written);
    racing.claims_one_in = 1;
    SAYS(REPLACES " undeclared", "$-1\r\n");
    LOGGED("MULTI\nLTRIM k 1 0\nSET k 1 PXAT 1\nEXEC\n");
}

static void debug_populate_replaces_an_expired_key_despite_a_claim(void **state)
{
    test_node_config(node, "enable-debug-command", "yes");
    SAYS("SET key:0 old PX 1", "+OK\r\n");
    racing.wall_ms += 3;
    racing.claims_one_in = 1;
    SAYS("DEBUG POPULATE 1\r\nGET key:0", "+OK\r\n$7\r\nvalue:0\r\n");
}

static struct claim *reader_begin(const char *name)
{
    struct key key = key_of(slice_str(name));
    struct claim *claim = claim_new(1);
    claim_add_key(claim, &key, false);
    assert_true(ks_claim(test_worker(node, 1)->ks, claim, racing_granted, NULL));
    return claim;
}

static void reader_end(struct claim *claim)
{
    ks_claim_release(test_worker(node, 1)->ks, claim);
    claim_free(claim);
    racing_run(node);
}

/* The reader may have begun before the key expired, and may still use its value. */
static void a_write_waits_for_readers_of_its_expired_source(void **state)
{
    static const char *const cases[][2] = {
        {"SUNIONSTORE dst k small", "DEL k\nSUNIONSTORE dst k small\n"},
        {"SUNIONSTORE dst large k", "DEL k\nSUNIONSTORE dst large k\n"},
        {"MULTI\r\nSUNIONSTORE dst k small\r\nEXEC", "DEL k\nSUNIONSTORE dst k small\n"},
        {"MULTI\r\nSUNIONSTORE dst large k\r\nEXEC", "DEL k\nSUNIONSTORE dst large k\n"},
        {"SORT small BY nosort GET * STORE dst", "DEL k\nSORT small BY nosort GET * STORE dst\n"},
    };
    SAYS("SADD small k", ":1\r\n");
    (void)ask(client, "EVAL \"for i = 1, 1000 do redis.call('SADD', 'large', i) end\" 0");
    for (size_t i = 0; i < count_of(cases); i++) {
        expired_make("SADD k a");
        struct claim *reader = reader_begin("k");
        (void)ask(client, cases[i][0]);
        assert_true(test_is_waiting(client));
        LOGGED("");
        reader_end(reader);
        assert_false(test_is_waiting(client));
        LOGGED(cases[i][1]);
    }
}

static void a_write_shares_a_live_source_with_readers(void **state)
{
    (void)ask(client, "SADD k a\r\nPEXPIRE k 1000");
    (void)ask(client, "EVAL \"for i = 1, 1000 do redis.call('SADD', 'large', i) end\" 0");
    struct claim *reader = reader_begin("k");
    SAYS("SUNIONSTORE dst k", ":1\r\n");
    SAYS("SUNIONSTORE dst k large", ":1001\r\n");
    reader_end(reader);
}

/* The node serves an imported slot before the import's lcore has removed the shield. */
static void a_shield_does_not_stop_the_deletion(void **state)
{
    uint64_t all[SLOTS / 64];
    memset(all, 0xff, sizeof(all));
    expired_make("SET k 100");
    ks_shield(test_worker(node, 0)->ks->shared, all, true);
    SAYS("INCR k", ":1\r\n");
    LOGGED("DEL k\nINCR k\n");
    ks_shield(test_worker(node, 0)->ks->shared, all, false);
}

static void a_watched_key_expires_although_it_is_not_deleted(void **state)
{
    SAYS("SET k v PX 5\r\nWATCH k", "+OK\r\n+OK\r\n");
    struct claim *reader = reader_begin("k");
    racing.wall_ms += 10;
    SAYS("MULTI\r\nSET a b\r\nEXEC", "+OK\r\n+QUEUED\r\n*-1\r\n");
    reader_end(reader);
}

/* A replica would judge the field by its own clock. */
static void sort_logs_its_result_if_it_reads_fields_with_ttls(void **state)
{
    (void)ask(client, "RPUSH l h\r\nHSET h f v g w\r\nHPEXPIRE h 5 FIELDS 1 f");
    (void)test_log_take(written);
    SAYS("SORT l BY nosort GET *->f STORE dst", ":1\r\n");
    LOGGED("MULTI\nDEL dst\nRPUSH dst v\nEXEC\n");
}

/* The script runs with the whole keyspace first, then under locks. */
static void a_script_or_transaction_has_one_time(void **state)
{
    racing.ticks_one_in = 1;
    SAYS("SET k v PX 100000", "+OK\r\n");
    for (int i = 0; i < 3; i++)
        SAYS("EVAL \"return redis.call('PTTL', KEYS[1]) - redis.call('PTTL', KEYS[1])\" 1 k",
             ":0\r\n");
    long first, second;
    const char *reply = strstr(ask(client, "MULTI\r\nPTTL k\r\nPTTL k\r\nEXEC"), "*2");
    assert_int_equal(sscanf(reply, "*2\r\n:%ld\r\n:%ld", &first, &second), 2);
    assert_int_equal(first, second);
}

/* Another lcore may have reported the field as expired since this one began its iteration. */
static void a_command_takes_its_time_under_its_lock(void **state)
{
    (void)ask(client, "HSET h f v g w\r\nHPEXPIRE h 5 FIELDS 1 f");
    racing.wall_ms += 10;
    TEST_SAYS(client, "HPERSIST h FIELDS 1 f\r\n", "*1\r\n:-2\r\n");
}

static void a_woken_command_takes_a_new_time(void **state)
{
    static const char script[] = "EVAL \"for i = 1, 1e6 do end redis.call('RPUSH', KEYS[1], 1) "
                                 "redis.call('PEXPIRE', KEYS[1], 5)\" 1 k\r\n";
    assert_string_equal(ask(other, "BLPOP k 0"), "");
    test_node_job_budget(node, 0);
    test_stream_push(client->stream, script, strlen(script));
    for (int i = 0; i < 20; i++)
        (void)racing_step(node, 0);
    assert_true(test_is_waiting(client));
    racing.wall_ms += 10;
    racing_run(node);
    assert_string_equal(test_replies(other, NULL), "");
    assert_true(test_is_waiting(other));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_later_claim_does_not_stop_the_deletion),
        TEST(a_rollback_keeps_the_deletion),
        TEST(a_rollback_deletes_an_expired_value_despite_a_claim),
        TEST(debug_populate_replaces_an_expired_key_despite_a_claim),
        TEST(a_write_waits_for_readers_of_its_expired_source),
        TEST(a_write_shares_a_live_source_with_readers),
        TEST(a_shield_does_not_stop_the_deletion),
        TEST(a_watched_key_expires_although_it_is_not_deleted),
        TEST(sort_logs_its_result_if_it_reads_fields_with_ttls),
        TEST(a_script_or_transaction_has_one_time),
        TEST(a_command_takes_its_time_under_its_lock),
        TEST(a_woken_command_takes_a_new_time),
    };
    return cmocka_run_group_tests_name("expiry_order", tests, NULL, NULL);
}
