/* Applies a primary's replication stream from memory, on a node without a network. */
#include <stdio.h>
#include "cluster_view.h"
#include "command.h"
#include "metrics.h"
#include "persistence_worker.h"
#include "rdb_load.h"
#include "testing/follower_fixture.h"

#define ACK(digits, offset) "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$" digits "\r\n" offset "\r\n"

static void test_commands_and_offsets(void **state)
{
    uint64_t before = metric_sum(METRIC_net_repl_input_bytes);
    begin("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET");
    expect_sent(ACK("1", "0"));
    assert_int_equal(applied(), 23);
    feed("\r\n$1\r\na\r\n$1\r\nb\r\n");
    assert_int_equal(applied(), 50);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
    feed("*1\r\n$4\r\nPING\r\n\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n");
    assert_int_equal(applied(), 50 + 14 + 2 + 21);
    TEST_SAYS(client, "GET n\r\n", "$1\r\n1\r\n");
    expect_sent("");
    feed("*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n");
    expect_sent(ACK("2", "87")); /* excludes GETACK itself, as in Redis */
    feed(SET_A_B "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n");
    expect_sent(ACK("3", "151")); /* includes the preceding SET */
    test_node_advance(node, 1000);
    run();
    expect_sent(ACK("3", "188"));
    assert_int_equal(metric_sum(METRIC_net_repl_input_bytes) - before, 188);
    assert_int_equal(gone, 0);
}

#define SYNC_ACK(digits, offset, incarnation)                                          \
    "*5\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$" digits "\r\n" offset "\r\n$4\r\nSYNC\r\n" \
    "$1\r\n" incarnation "\r\n"

static void test_synchronous_acknowledgements(void **state)
{
    char *text;
    struct cluster_view *view = cluster_view_alloc(2, 0, 0, &text);
    struct cluster_shared shared = {.view = view};
    test_node_shared(node)->cluster = &shared;
    begin("");
    feed(SET_A_B);
    expect_sent(ACK("1", "0"));
    view->sync.acknowledge_as = 7;
    run();
    expect_sent("*7\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$2\r\n27\r\n$4\r\nSYNC\r\n$1\r\n7\r\n"
                "$4\r\nIDLE\r\n$1\r\n1\r\n");
    feed("\x16\x16"); /* LINK_IDLE_BYTE is no part of the stream */
    expect_sent("");
    feed(SET_A_B SET_A_B "*1\r\n$5\r\nMULTI\r\n" SET_A_B);
    expect_sent(SYNC_ACK("2", "81", "7"));
    feed(SET_A_B);
    expect_sent("");
    feed("*1\r\n$4\r\nEXEC\r\n");
    expect_sent(SYNC_ACK("3", "164", "7"));
    /* The AOF does not have the data set yet. */
    test_node_config(node, "appendfsync", "always");
    struct config *config = config_copy(config_get());
    config->appendonly = true;
    test_worker(node, 0)->config = config;
    test_stream_push(tcp, SET_A_B, sizeof(SET_A_B) - 1);
    assert_true(follower_run(test_worker(node, 0)));
    expect_sent("");
    test_worker(node, 0)->config = config_get();
    config_free(config);
    run();
    expect_sent(SYNC_ACK("3", "191", "7"));
    test_node_shared(node)->cluster = NULL;
    free(view);
}

static void test_any_split(void **state)
{
    static const char stream[] =
        SET_A_B "*1\r\n$5\r\nMULTI\r\n"
                "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"
                "*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n*1\r\n$4\r\nEXEC\r\n" SET_A_B;
    char total[32];
    int rounds = 0;
    begin("");
    for (size_t chunk = 1; chunk < sizeof(stream); chunk++, rounds++) {
        for (size_t at = 0; at < sizeof(stream) - 1; at += chunk) {
            size_t left = sizeof(stream) - 1 - at;
            test_stream_push(tcp, stream + at, left < chunk ? left : chunk);
            test_node_run(node);
        }
    }
    assert_int_equal(applied(), (uint64_t)rounds * (sizeof(stream) - 1));
    snprintf(total, sizeof(total), "$%d\r\n%d\r\n", rounds * 2 > 99 ? 3 : 2, rounds * 2);
    TEST_SAYS(client, "GET n\r\n", total);
    assert_int_equal(gone, 0);
}

/* An incomplete transaction is not applied and does not advance the offset. */
static void test_incomplete_transaction(void **state)
{
    begin(SET_A_B);
    feed("*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n");
    assert_int_equal(applied(), 27);
    test_stream_reset(tcp);
    run();
    assert_int_equal(gone, 1);
    assert_string_equal(link.why, "reset by the primary");
    assert_false(link.stuck);
    end();
    assert_int_equal(applied(), 27);
    TEST_SAYS(client, "GET n\r\n", "$-1\r\n");
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

static void test_long_command(void **state)
{
    char command[64];
    begin("");
    size_t elements = 20000,
           len = (size_t)sprintf(command, "*%zu\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n", elements + 2);
    test_stream_push(tcp, SET_A_B, 27);
    test_stream_push(tcp, command, len);
    for (size_t i = 0; i < elements; i++)
        test_stream_push(tcp, "$3\r\nabc\r\n", 9);
    test_stream_push(tcp, SET_A_B, 27);
    run();
    assert_int_equal(applied(), len + 9 * elements + 2 * 27);
    TEST_SAYS(client, "LLEN l\r\n", ":20000\r\n");
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

/* A client's long read holds the keys, so the primary's write waits for its claim. If the link ends
 * then, the offset must not include the write: a partial resync would skip it. */
static void test_a_cancelled_command_is_not_counted(void **state)
{
    test_node_config(node, "enable-debug-command", "yes");
    TEST_SAYS(client, "DEBUG POPULATE 2000\r\n", "+OK\r\n");
    begin("");
    test_node_job_budget(node, 0);
    test_stream_push(client->stream, "DEBUG DIGEST\r\n", 14);
    test_lcore_run(node, 1);
    test_stream_push(tcp, SET_A_B, 27);
    for (int i = 0; i < 10; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(client));
    assert_int_equal(applied(), 0);
    test_stream_reset(tcp);
    for (int i = 0; i < 10; i++)
        test_lcore_run(node, 0);
    end();
    (void)test_replies(client, NULL);
    TEST_SAYS(client, "GET a\r\n", "$-1\r\n");
    assert_int_equal(link.applied, 0);
    assert_int_equal(applied(), 0);
}

/* Redis propagates MAXLEN ~ 1 LIMIT 5 in this form. */
static void test_exact_trim_with_a_limit(void **state)
{
    begin("*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n1-1\r\n$1\r\na\r\n$1\r\nb\r\n"
          "*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n2-1\r\n$1\r\na\r\n$1\r\nb\r\n"
          "*10\r\n$4\r\nXADD\r\n$1\r\ns\r\n$6\r\nMAXLEN\r\n$1\r\n=\r\n$1\r\n1\r\n"
          "$5\r\nLIMIT\r\n$1\r\n5\r\n$3\r\n3-1\r\n$1\r\na\r\n$1\r\nb\r\n");
    TEST_SAYS(client, "XLEN s\r\n", ":1\r\n");
    TEST_SAYS(client, "XADD s MAXLEN = 1 LIMIT 5 4-1 a b\r\n",
              "-ERR syntax error, LIMIT cannot be used without the special ~ option\r\n");
}

static void test_expired_keys_are_the_primarys(void **state)
{
    struct node *shared = test_node_shared(node);
    atomic_store(&shared->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    begin(SET_A_B);
    feed("*3\r\n$9\r\nPEXPIREAT\r\n$1\r\na\r\n$3\r\n999\r\n");
    TEST_SAYS(client, "GET a\r\n", "$-1\r\n");
    TEST_SAYS(client, "DBSIZE\r\n", ":1\r\n");
    feed("*3\r\n$6\r\nAPPEND\r\n$1\r\na\r\n$1\r\nc\r\n*2\r\n$7\r\nPERSIST\r\n$1\r\na\r\n");
    TEST_SAYS(client, "GET a\r\n", "$2\r\nbc\r\n");
    feed("*3\r\n$9\r\nPEXPIREAT\r\n$1\r\na\r\n$3\r\n999\r\n*2\r\n$3\r\nDEL\r\n$1\r\na\r\n");
    TEST_SAYS(client, "DBSIZE\r\n", ":0\r\n");
    TEST_SAYS(client, "SET a x\r\n", "-READONLY You can't write against a read only replica.\r\n");
    TEST_SAYS(client, "MULTI\r\nINCR a\r\nEXEC\r\n",
              "+OK\r\n-READONLY You can't write against a read only replica.\r\n"
              "-EXECABORT Transaction discarded because of previous errors.\r\n");
    test_node_config(node, "replica-read-only", "no");
    TEST_SAYS(client, "SET a x\r\n", "+OK\r\n");
}

static void test_functions_are_kept(void **state)
{
    begin(SET_A_B);
    feed("*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$14\r\n#!lua name=a\nx\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    assert_int_equal(applied(), 27 + 49 + 27);
    struct function_library *functions = test_node_shared(node)->persistence->functions.first;
    assert_non_null(functions);
    assert_memory_equal(functions->code, "#!lua name=a\nx", functions->len);
}

static void test_unknown_commands_stop_replication(void **state)
{
    stops("*2\r\n$6\r\nFOOSET\r\n$1\r\na\r\n" SET_A_B,
          "unknown command 'FOOSET' in the command stream");
    stops("*3\r\n$7\r\nCLUSTER\r\n$8\r\nDROPSLOT\r\n$1\r\n1\r\n" SET_A_B,
          "unknown subcommand 'cluster DROPSLOT' in the command stream");
    stops("*2\r\n$6\r\nSCRIPT\r\n$5\r\nEVICT\r\n" SET_A_B,
          "unknown subcommand 'script EVICT' in the command stream");
    stops("*2\r\n$6\r\nSELECT\r\n$5\r\n65535\r\n" SET_A_B, "invalid database in SELECT 65535");
    stops("*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nSET\r\n$1\r\na\r\n*1\r\n$4\r\nEXEC\r\n",
          "the command 'SET' was rejected inside a transaction");
}

/* Slot 15495, which holds the key "a", belongs to a node other than this replica's primary. */
static void test_keys_of_other_slots_are_counted(void **state)
{
    char *text;
    struct cluster_view *view = cluster_view_alloc(4, 0, 0, &text);
    struct cluster_shared shared = {};
    uint64_t before = metric_sum(METRIC_primary_foreign_keys);
    assert_non_null(view);
    view->self_primary = 2;
    view->slots[15495] = 3;
    atomic_store(&shared.view, view);
    test_node_shared(node)->cluster = &shared;
    begin(SET_A_B);
    assert_int_equal(metric_sum(METRIC_primary_foreign_keys), before + 1);
    view->slots[15495] = 2;
    feed(SET_A_B);
    assert_int_equal(metric_sum(METRIC_primary_foreign_keys), before + 1);
    assert_int_equal(applied(), 54);
    test_node_shared(node)->cluster = NULL;
    free(view);
}

/* A snapshot whose readers lag far behind blocks writes. */
static void test_writes_are_held(void **state)
{
    struct worker *w = test_worker(node, 0);
    begin("");
    w->write_limits = WRITES_HELD;
    test_stream_push(tcp, SET_A_B, 27);
    for (int i = 0; i < 10; i++)
        test_lcore_run(node, 0);
    assert_int_equal(applied(), 0);
    w->write_limits = 0;
    run();
    assert_int_equal(applied(), 27);
}

enum { TURNS_MAX = 100000000 };
static unsigned turns;

/* Reposts itself in every loop iteration, like a long job, until the follower is gone. */
static void take_turn(struct mail *mail, void *receiver)
{
    struct worker *w = receiver;
    if (w->follower && turns++ < TURNS_MAX)
        mail_post(&w->mailbox, mail);
}

static void test_shutdown_while_loading(void **state)
{
    struct mail turn = {.run = take_turn};
    struct worker *w = test_worker(node, 0);
    begin_as(true, "");
    feed("$1000\r\nREDIS0009");
    assert_true(follower_stop(w));
    mail_post(&w->mailbox, &turn);
    follower_free(w);
    test_stream_free(tcp);
    tcp = NULL;
    run();
    assert_in_range(turns, 1, TURNS_MAX - 1);
}

static void test_silence_and_end(void **state)
{
    begin("");
    for (int i = 0; i < 60; i++)
        test_node_advance(node, 1000);
    run();
    assert_int_equal(gone, 0);
    test_node_advance(node, 1001);
    run();
    assert_int_equal(gone, 1);
    assert_string_equal(link.why, "no data nor PING received for 60 s");
    end();

    begin("");
    TEST_SAYS(client, "CLIENT PAUSE 100000\r\n", "+OK\r\n");
    feed(SET_A_B);
    for (int i = 0; i < 99; i++) {
        test_node_advance(node, 1000);
        run();
    }
    /* unapplied input does not count as a timeout of the primary */
    assert_int_equal(applied() + gone, 0);
    test_node_advance(node, 1001);
    run();
    assert_int_equal(applied(), 27);
    end();

    begin("");
    test_stream_push(tcp, SET_A_B, 27);
    test_stream_eof(tcp);
    run();
    assert_int_equal(applied(), 54);
    assert_string_equal(link.why, "closed by the primary");
    end();

    link = (struct primary_link){
        .control = &control, .gone.run = on_gone, .released.run = on_released};
    gone = released = 0;
    follower_take(&link, test_worker(node, 0), NULL, slice_from(NULL, 0));
    run();
    assert_int_equal(gone, 1);
    mail_post(&test_worker(node, 0)->mailbox, &link.end);
    run();
    assert_int_equal(released, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_commands_and_offsets),
        TEST(test_synchronous_acknowledgements),
        TEST(test_any_split),
        TEST(test_incomplete_transaction),
        TEST(test_long_command),
        TEST(test_a_cancelled_command_is_not_counted),
        TEST(test_exact_trim_with_a_limit),
        TEST(test_expired_keys_are_the_primarys),
        TEST(test_functions_are_kept),
        TEST(test_unknown_commands_stop_replication),
        TEST(test_keys_of_other_slots_are_counted),
        TEST(test_writes_are_held),
        TEST(test_shutdown_while_loading),
        TEST(test_silence_and_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
