/* The commands that replicas send to a primary, and the primary's replies. */
#include "field_expiry.h"
#include "module_keys.h"
#include "one_replica.h"

static void test_replconf(void **state)
{
    TEST_SAYS(replica, "REPLCONF listening-port 7000 ip-address 10.0.0.9\r\n", OK);
    TEST_SAYS(replica, "REPLCONF capa eof capa psync2 capa later\r\n", OK);
    TEST_SAYS(replica, "REPLCONF version 8.0.1\r\n", OK);
    TEST_SAYS(replica, "REPLCONF\r\n", OK);
    TEST_SAYS(replica, "REPLCONF capa\r\n", "-ERR syntax error\r\n");
    TEST_SAYS(replica, "REPLCONF foo bar\r\n", "-ERR Unrecognized REPLCONF option: foo\r\n");
    TEST_SAYS(replica, "REPLCONF listening-port x\r\n",
              "-ERR value is not an integer or out of range\r\n");
    TEST_SAYS(replica, "REPLCONF ack 7\r\nPING\r\n", "+PONG\r\n");
    ask("PSYNC ? -1\r\n");
    assert_int_equal(asked, 1);
    assert_string_equal(seat->card.host, "10.0.0.9");
    assert_int_equal(seat->card.port, 7000);
    assert_string_equal(seat->id, "");
    assert_true(seat->eof);
}

static void test_host_cannot_add_info_columns(void **state)
{
    ask("REPLCONF ip-address a,lag=0\r\nPSYNC ? -1\r\n");
    assert_string_equal(seat->card.host, "a?lag?0");
}

static void test_partial(void **state)
{
    TEST_SAYS(client, "SET a 1\r\n", OK);
    uint64_t offset = repl_log_end(log_of());
    TEST_SAYS(client, "SET b 2\r\n", OK);
    ask("REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " 24\r\n");
    assert_string_equal(seat->id, REPLID);
    assert_int_equal(seat->offset, 24);
    test_replies(replica, NULL);
    answer(REPLICA_CONTINUE, offset);
    assert_string_equal(test_replies(replica, NULL), "+CONTINUE " REPLID "\r\n"
                                                     "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n2\r\n");
    TEST_SAYS(client, "SET c 3\r\n", OK);
    run();
    assert_string_equal(test_replies(replica, NULL), "*3\r\n$3\r\nSET\r\n$1\r\nc\r\n$1\r\n3\r\n");
}

/* While fields with TTLs exist, a replica that does not support them is disconnected before it
 * receives a command that it cannot apply. */
static void test_fields_that_expire_need_a_replica_that_knows_them(void **state)
{
    ask("REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    test_replies(replica, NULL);
    TEST_SAYS(client, "HSET h a 1\r\n", ":1\r\n");
    run();
    test_replies(replica, NULL);
    assert_false(test_is_closed(replica));
    TEST_SAYS(client, "HPEXPIRE h 100 FIELDS 1 a\r\n", "*1\r\n:1\r\n");
    run();
    assert_string_equal(test_replies(replica, NULL), "");
    assert_true(test_is_closed(replica));

    struct test_client *ignorant = test_connect(node, 0);
    TEST_SEND(ignorant, "REPLCONF capa eof capa psync2\r\nPSYNC ? -1\r\n");
    run();
    assert_int_equal(asked, 1);
    assert_true(test_is_closed(ignorant));
    replica = test_connect(node, 0);
    ask("REPLCONF capa psync2 capa json-bloom capa field-ttl\r\nPSYNC " REPLID " 1\r\n");
    assert_int_equal(asked, 2);
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    test_replies(replica, NULL);
    TEST_SAYS(client, "HPERSIST h FIELDS 1 a\r\n", "*1\r\n:1\r\n");
    run();
    assert_string_equal(test_replies(replica, NULL), "*5\r\n$8\r\nHPERSIST\r\n$1\r\nh\r\n$6\r\n"
                                                     "FIELDS\r\n$1\r\n1\r\n$1\r\na\r\n");
}

/* Returns true if a replica that sends this REPLCONF may ask for a full resync. */
static bool is_admitted(const char *replconf)
{
    char text[128];
    unsigned before = asked;
    replica = test_connect(node, 0);
    snprintf(text, sizeof(text), "REPLCONF capa psync2 %s\r\nPSYNC ? -1\r\n", replconf);
    test_stream_push(replica->stream, text, strlen(text));
    run();
    return asked > before;
}

static void test_replicas_that_support_field_ttls(void **state)
{
    TEST_SAYS(client, "HSETEX h EX 1000 FIELDS 1 a 1\r\n", ":1\r\n");
    assert_true(is_admitted("version 9.0.0"));
    assert_true(seat->valkey);
    assert_true(is_admitted("capa rdb-channel-repl"));
    assert_false(seat->valkey);
    assert_false(is_admitted("capa psync2"));
    assert_false(is_admitted("version 9"));
    test_node_config(node, "repl-assume-field-ttl", "yes");
    test_node_advance(node, 1000);
    run();
    assert_true(is_admitted("capa psync2"));
    assert_false(seat->valkey);
    assert_false(is_admitted("version 8.1.0"));
}

/* Creates the only field with a TTL and expires it, without running the replica's lcore. */
static void field_comes_and_goes(void)
{
    static const char words[] =
        "MULTI\r\nSET a 1\r\nHSET h f v\r\nHPEXPIRE h 100 FIELDS 1 f\r\nEXEC\r\n";
    struct worker *w = test_worker(node, 1);
    test_stream_push(client->stream, words, sizeof(words) - 1);
    while (test_lcore_run(node, 1))
        ;
    test_node_advance(node, 700000);
    assert_int_equal(field_expiry_cycle(w, 100), 1);
    assert_false(ks_may_have_times(w->ks->shared));
    while (test_lcore_run(node, 1))
        ;
}

/* After the last field with a TTL is gone, the log still contains commands that such a replica must
 * not receive. */
static void test_the_log_remembers_fields_that_expired(void **state)
{
    char text[128];
    uint64_t before = repl_log_end(log_of());
    ask("REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, before);
    test_replies(replica, NULL);
    field_comes_and_goes();
    run();
    assert_string_equal(test_replies(replica, NULL), "");
    assert_true(test_is_closed(replica));

    replica = test_connect(node, 0);
    snprintf(text, sizeof(text), "REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " %llu\r\n",
             (unsigned long long)before + 1);
    ask(text);
    assert_int_equal(asked, 2);
    assert_string_equal(seat->id, REPL_ID_NONE); /* full resync */

    replica = test_connect(node, 0);
    snprintf(text, sizeof(text), "REPLCONF capa field-ttl\r\nPSYNC " REPLID " %llu\r\n",
             (unsigned long long)before + 1);
    ask(text);
    assert_string_equal(seat->id, REPLID);

    replica = test_connect(node, 0);
    snprintf(text, sizeof(text), "REPLCONF capa psync2\r\nPSYNC " REPLID " %llu\r\n",
             (unsigned long long)repl_log_end(log_of()) + 1);
    ask(text);
    assert_string_equal(seat->id, REPLID); /* it supports the rest of the log */
}

static void test_capa_reply_names_the_json_rules(void **state)
{
    TEST_SAYS(client, "REPLCONF capa eof\r\nREPLCONF capa json-bloom\r\nREPLCONF version 9.0.0\r\n",
              "+OK\r\n+OK json-bloom\r\n+OK\r\n");
    ks_set_json_rules(test_worker(node, 0)->ks->shared, JSON_RULES_VALKEY);
    struct test_client *first = test_connect(node, 0), *second = test_connect(node, 0);
    TEST_SAYS(first, "REPLCONF capa json-bloom\r\n", "+OK json-bloom\r\n");
    test_node_shared(node)->follows = true;
    TEST_SAYS(second, "REPLCONF capa json-bloom\r\n", "+OK valkey-json\r\n");
    ks_set_json_rules(test_worker(node, 0)->ks->shared, JSON_RULES_REDIS);
    ks_set_json_version(test_worker(node, 0)->ks->shared, 20809);
    struct test_client *third = test_connect(node, 0);
    TEST_SAYS(third, "REPLCONF capa json-bloom\r\n", "+OK json-bloom 20809\r\n");
    test_node_shared(node)->follows = false;
}

static void test_replicas_that_support_module_types(void **state)
{
    TEST_SAYS(client, "BF.ADD f a\r\n", ":1\r\n");
    assert_true(is_admitted("capa json-bloom capa field-ttl"));
    assert_true(is_admitted("rdb-only 1"));
    assert_false(is_admitted("capa rdb-channel-repl"));
    assert_false(is_admitted("version 9.0.0"));
    test_node_config(node, "repl-assume-modules", "yes");
    test_node_advance(node, 1000);
    run();
    assert_true(is_admitted("capa rdb-channel-repl"));
}

static void test_a_replica_of_0_2_0_is_refused(void **state)
{
    test_node_config(node, "repl-assume-modules", "yes");
    TEST_SAYS(replica, "REPLCONF capa eof capa psync2 capa field-ttl\r\nPSYNC ? -1\r\n",
              "-ERR The replica runs a slotwire older than 0.6.0. Upgrade it to 0.6.0 first\r\n");
    run();
    assert_int_equal(asked, 0);
    assert_true(test_is_closed(replica));
}

static void test_replicas_return_when_module_keys_are_gone(void **state)
{
    static const char *const removals[] = {"DEL f\r\n", "SET f v\r\nDEL f\r\n", "FLUSHDB\r\n",
                                           "RENAME f g\r\nDEL g\r\n", "FLUSHALL\r\n"};
    for (size_t i = 0; i < count_of(removals); i++) {
        TEST_SAYS(client, "BF.ADD f a\r\nEXPIRE f 100\r\n", ":1\r\n:1\r\n");
        assert_false(is_admitted("capa rdb-channel-repl"));
        test_send(client, removals[i], strlen(removals[i]));
        test_replies(client, NULL);
        for (unsigned loops = 0; loops < 1000; loops++) /* FLUSHALL visits the slots afterwards */
            test_lcore_run(node, client->lcore);
        assert_true(is_admitted("capa rdb-channel-repl"));
    }
}

static void test_the_log_remembers_module_keys(void **state)
{
    uint64_t before = repl_log_end(log_of());
    ask("REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, before);
    test_replies(replica, NULL);
    TEST_SEND(client, "MULTI\r\nBF.ADD f a\r\nDEL f\r\nEXEC\r\n");
    run();
    assert_string_equal(test_replies(replica, NULL), "");
    assert_true(test_is_closed(replica));

    replica = test_connect(node, 0);
    ask("REPLCONF capa eof capa psync2\r\nPSYNC " REPLID " 1\r\n");
    assert_string_equal(seat->id, REPL_ID_NONE);
    answer(REPLICA_FULL, before); /* a snapshot that is already running */
    assert_true(test_is_closed(replica));
}

/* A replica receives only the replication stream, whatever commands it sends. */
static void test_no_replies(void **state)
{
    ask("PSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, repl_log_end(log_of()));
    test_replies(replica, NULL);
    ask("PING\r\nSET a 1\r\nGET a\r\nNOSUCH\r\nREPLCONF foo bar\r\nPSYNC ? -1\r\nSYNC\r\nRESET\r\n"
        "CLIENT REPLY ON\r\nREPLCONF ACK 1\r\n");
    assert_string_equal(test_replies(replica, NULL), "");
    assert_int_equal(asked, 1);
    TEST_SAYS(client, "GET a\r\n", "$-1\r\n");
}

/* Earlier replies are sent first. After PSYNC the client receives only the stream: no Pub/Sub
 * messages, MONITOR lines or invalidations. */
static void test_psync_ends_other_client_modes(void **state)
{
    uint64_t offset = repl_log_end(log_of());
    ask("HELLO 3\r\nCLIENT TRACKING on BCAST\r\nSUBSCRIBE news\r\nMONITOR\r\n");
    test_replies(replica, NULL);
    ask("PING\r\nPSYNC " REPLID " 1\r\n");
    answer(REPLICA_CONTINUE, offset);
    assert_non_null(strstr(test_replies(replica, NULL), "+PONG\r\n+CONTINUE\r\n"));
    TEST_SAYS(client, "PUBLISH news 1\r\nGET a\r\nSET b 1\r\n", ":0\r\n$-1\r\n+OK\r\n");
    run();
    assert_string_equal(test_replies(replica, NULL),
                        "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n"
                        "*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$1\r\n1\r\n"
                        "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n1\r\n");
}

static void test_refused(void **state)
{
    ask("PSYNC ? -1\r\n");
    seat->answered = REPLICA_REFUSED;
    seat->place = REPL_PLACE_NONE;
    snprintf(seat->error, sizeof(seat->error), "NOMASTERLINK not now");
    seat_mail_post_lcore(&seat->answer);
    run();
    assert_string_equal(test_replies(replica, NULL), "-NOMASTERLINK not now\r\n");
    assert_int_equal(gone, 1);
    TEST_SAYS(replica, "PING\r\n", "+PONG\r\n");
    ask("PSYNC ? -1\r\n");
    assert_int_equal(asked, 2);
}

static void test_gone_before_the_answer(void **state)
{
    ask("PSYNC ? -1\r\n");
    seat_mail_post_lcore(&seat->answer); /* the answer is in flight */
    seat->answered = REPLICA_CONTINUE;
    assert_true(repl_log_open(log_of(), &seat->log, repl_log_end(log_of())));
    test_stream_reset(replica->stream);
    run();
    assert_int_equal(gone, 1);
}

static void test_newlines_while_it_waits(void **state)
{
    ask("PSYNC ? -1\r\n");
    cron();
    cron();
    assert_string_equal(test_replies(replica, NULL), "\n\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_replconf),
        TEST(test_host_cannot_add_info_columns),
        TEST(test_partial),
        TEST(test_fields_that_expire_need_a_replica_that_knows_them),
        TEST(test_replicas_that_support_field_ttls),
        TEST(test_the_log_remembers_fields_that_expired),
        TEST(test_capa_reply_names_the_json_rules),
        TEST(test_replicas_that_support_module_types),
        TEST(test_a_replica_of_0_2_0_is_refused),
        TEST(test_replicas_return_when_module_keys_are_gone),
        TEST(test_the_log_remembers_module_keys),
        TEST(test_no_replies),
        TEST(test_psync_ends_other_client_modes),
        TEST(test_refused),
        TEST(test_gone_before_the_answer),
        TEST(test_newlines_while_it_waits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
