/* Applies a primary's replication stream from memory, on a node without a network. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "cluster_view.h"
#include "command.h"
#include "follower.h"
#include "local_expiry.h"
#include "log.h"
#include "metrics.h"
#include "persistence_worker.h"
#include "rdb_load.h"
#include "repl_log.h"
#include "test_node.h"

static struct test_node *node;
static struct test_client *client;
static struct test_stream *tcp;
static struct primary_link link;
static struct mailbox control;
static unsigned synced, gone, released;

static void on_synced(struct mail *mail, void *arg)
{
    synced++;
}

static void on_gone(struct mail *mail, void *arg)
{
    gone++;
}

static void on_released(struct mail *mail, void *arg)
{
    released++;
}

static uint64_t applied(void)
{
    return repl_log_end(test_node_shared(node)->repl_log);
}

static void run(void)
{
    test_node_run(node);
    (void)mailbox_run(&control, NULL, 64);
}

/* Hands the connection to the lcore; `unused` holds the bytes received after the handshake. */
static void begin_as(bool full, const char *unused)
{
    tcp = test_stream_new("10.0.0.1:6379");
    link = (struct primary_link){.control = &control,
                                 .offset = applied(),
                                 .full = full,
                                 .synced.run = on_synced,
                                 .gone.run = on_gone,
                                 .released.run = on_released};
    synced = gone = released = 0;
    follower_take(&link, test_worker(node, 0), &tcp->stream, slice_str(unused));
    run();
}

static void begin(const char *unused)
{
    begin_as(false, unused);
}

static void end(void)
{
    mail_post(&test_worker(node, 0)->mailbox, &link.end);
    run();
    assert_int_equal(released, 1);
    assert_null(test_worker(node, 0)->follower);
    test_stream_free(tcp);
    tcp = NULL;
}

static void feed_len(const char *text, size_t len)
{
    test_stream_push(tcp, text, len);
    run();
}

static void feed(const char *text)
{
    feed_len(text, strlen(text));
}

static void expect_sent(const char *expected)
{
    char *text = test_stream_take(tcp, NULL);
    assert_string_equal(text, expected);
    free(text);
}

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 1);
    assert_true(mailbox_init(&control));
    return 0;
}

static int teardown(void **state)
{
    if (tcp)
        end();
    test_node_free(node);
    mailbox_fini(&control);
    return 0;
}

#define ACK(digits, offset) "*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$" digits "\r\n" offset "\r\n"
#define SET_A_B "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nb\r\n" /* 27 bytes */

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
    expect_sent(SYNC_ACK("2", "27", "7"));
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

static void stops(const char *text, const char *why)
{
    uint64_t before = applied();
    begin(SET_A_B);
    feed(text);

    assert_int_equal(gone, 1);
    assert_true(link.stuck);
    assert_string_equal(link.why, why);
    assert_true(tcp->aborted);
    end();
    assert_int_equal(applied() - before, 27);
}

/* proto-max-bulk-len limits only clients, not the primary. */
/* The primary sends no DEL for keys that it does not know. */
static void test_a_writable_replica_expires_its_own_keys(void **state)
{
    struct worker *w = test_worker(node, 1);
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(w->ks->shared, true);
    test_node_config(node, "replica-read-only", "no");
    begin(SET_A_B);
    feed("*3\r\n$7\r\nPEXPIRE\r\n$1\r\na\r\n$3\r\n500\r\n");
    uint64_t offset = applied();
    TEST_SAYS(client, "SET direct 1 PX 500\r\nCOPY a copied\r\n", "+OK\r\n:1\r\n");
    TEST_SAYS(client, "SET later 1 PX 5000\r\nSET kept 1 PX 500\r\nPERSIST kept\r\n",
              "+OK\r\n+OK\r\n:1\r\n");
    TEST_SAYS(client, "EVAL \"return redis.call('SET', 'scripted', 1, 'PX', 500)\" 0\r\n",
              "+OK\r\n");
    TEST_SAYS(client, "MULTI\r\nSADD queued m\r\nPEXPIRE queued 500\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    assert_int_equal(local_expiry_cycle(w, 100), 2); /* kept has no TTL, queued does not exist */
    TEST_SAYS(client, "EXEC\r\nDBSIZE\r\n", "*2\r\n:1\r\n:1\r\n:7\r\n");
    test_node_advance(node, 1000);
    run();
    assert_int_equal(local_expiry_cycle(w, 100), 4);
    TEST_SAYS(client, "DBSIZE\r\nEXISTS later kept\r\n", ":3\r\n:2\r\n");
    assert_int_equal(applied(), offset);
    feed("*2\r\n$7\r\nPERSIST\r\n$1\r\na\r\n"); /* the primary's key was only hidden */
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

static void test_strings_longer_than_those_of_clients(void **state)
{
    test_node_config(node, "proto-max-bulk-len", "1mb");
    begin(SET_A_B);
    feed("*4\r\n$8\r\nSETRANGE\r\n$1\r\na\r\n$7\r\n2000000\r\n$1\r\nx\r\n"
         "*3\r\n$6\r\nAPPEND\r\n$1\r\na\r\n$1\r\ny\r\n"
         "*4\r\n$6\r\nSETBIT\r\n$1\r\nb\r\n$8\r\n24000000\r\n$1\r\n1\r\n");
    TEST_SAYS(client, "STRLEN a\r\nSTRLEN b\r\n", ":2000002\r\n:3000001\r\n");
    TEST_SAYS(client, "APPEND a z\r\n",
              "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n");
}

static void test_functions_are_kept(void **state)
{
    begin(SET_A_B);
    feed("*3\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$14\r\n#!lua name=a\nx\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    assert_int_equal(applied(), 27 + 49 + 27);
    struct function_library *functions = test_node_shared(node)->persistence->functions;
    assert_non_null(functions);
    assert_memory_equal(functions->code, "#!lua name=a\nx", functions->len);
}

#define SCRIPT_LOAD \
    "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n$43\r\nreturn redis.call('INCRBY',KEYS[1],ARGV[1])\r\n"
#define EVALSHA                                                                              \
    "*5\r\n$7\r\nEVALSHA\r\n$40\r\nfb8144401c089a1dbddf5fc7eb24a42b93c7cb92\r\n$1\r\n1\r\n$" \
    "1\r\nn\r\n"                                                                             \
    "$2\r\n10\r\n"

/* Primaries before Redis 7.0 propagate scripts verbatim, also to their AOFs. */
static void test_scripts_of_older_primaries(void **state)
{
    static const char fails[] = "*4\r\n$4\r\nEVAL\r\n$72\r\nredis.call('SET',KEYS[1],'x') "
                                "redis.call('SET','m','y') return nothing.x\r\n"
                                "$1\r\n1\r\n$1\r\ns\r\n";
    atomic_store(&test_node_shared(node)->follows, true);
    begin(SCRIPT_LOAD EVALSHA "*1\r\n$5\r\nMULTI\r\n" EVALSHA EVALSHA "*1\r\n$4\r\nEXEC\r\n");
    feed(fails);
    assert_int_equal(gone, 0);
    assert_int_equal(applied(),
                     strlen(SCRIPT_LOAD) + 3 * strlen(EVALSHA) + 15 + 14 + strlen(fails));
    TEST_SAYS(client, "GET n\r\nGET s\r\nGET m\r\n", "$2\r\n30\r\n$1\r\nx\r\n$1\r\ny\r\n");
    feed("*2\r\n$6\r\nSCRIPT\r\n$5\r\nFLUSH\r\n");
    TEST_SAYS(client, "SCRIPT EXISTS fb8144401c089a1dbddf5fc7eb24a42b93c7cb92\r\n", "*1\r\n:0\r\n");
    feed("*2\r\n$6\r\nSELECT\r\n$2\r\n99\r\n" EVALSHA);
    assert_int_equal(gone, 1);
    assert_true(link.stuck);
}

/* The stream uses the original command names, because rename-command is local to each node. */
static void test_renamed_commands_keep_their_names(void **state)
{
    static const char script[] = "*5\r\n$4\r\nEVAL\r\n$33\r\nredis.call('set',KEYS[1],ARGV[1])\r\n"
                                 "$1\r\n1\r\n$1\r\ns\r\n$1\r\nx\r\n";
    assert_null(command_rename(slice_str("SET"), slice_str("put")));
    assert_null(command_rename(slice_str("EVAL"), slice_str("")));
    atomic_store(&test_node_shared(node)->follows, true);
    begin(SET_A_B "*1\r\n$5\r\nMULTI\r\n" SET_A_B "*1\r\n$4\r\nEXEC\r\n");
    feed(script);
    feed(script); /* a cached script takes another code path */
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "GET a\r\nGET s\r\n", "$1\r\nb\r\n$1\r\nx\r\n");
    end();
    stops("*3\r\n$3\r\nPUT\r\n$1\r\na\r\n$1\r\nb\r\n",
          "unknown command 'PUT' in the command stream");
}

/* This node rejects the count from clients, but Redis 7.0 accepts and propagates it. */
static void test_lrem_with_int64_min(void **state)
{
    begin("*5\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\na\r\n");
    feed("*4\r\n$4\r\nLREM\r\n$1\r\nl\r\n$20\r\n-9223372036854775808\r\n$1\r\na\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "LRANGE l 0 -1\r\n", "*1\r\n$1\r\nb\r\n");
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

static void test_arguments_can_be_hidden_from_the_log(void **state)
{
    log_hide_user_data(true);
    stops("*2\r\n$6\r\nSELECT\r\n$6\r\nsecret\r\n", "invalid database in SELECT (redacted)");
    log_hide_user_data(false);
}

/* Valkey 9 sends SYNCSLOTS while it imports slots; the keys come as ordinary commands. */
static void test_subcommands_that_do_not_write_are_skipped(void **state)
{
    begin("*3\r\n$7\r\nCLUSTER\r\n$9\r\nSYNCSLOTS\r\n$3\r\nACK\r\n"
          "*2\r\n$7\r\nCLUSTER\r\n$5\r\nRESET\r\n*2\r\n$6\r\nCLIENT\r\n$3\r\nNEW\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

/* The key "a" is in slot 15495. An expired key is deleted too: no DEL will come for it. */
static void test_flushdb(void **state)
{
    static const char flush[] = "*1\r\n$7\r\nFLUSHDB\r\n";
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    begin("");
    feed(flush); /* of an empty database */
    feed("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n");
    feed(flush);
    TEST_SAYS(client, "DBSIZE\r\n", ":1\r\n");
    feed("*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n");
    feed(flush);
    TEST_SAYS(client, "DBSIZE\r\n", ":0\r\n");
    assert_int_equal(gone, 0);
    end();
}

static void test_flushslot(void **state)
{
    atomic_store(&test_node_shared(node)->follows, true);
    ks_follow(test_worker(node, 0)->ks->shared, true);
    begin(SET_A_B "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\nb\r\n"
                  "*5\r\n$3\r\nSET\r\n$4\r\n{a}1\r\n$1\r\nb\r\n$4\r\nPXAT\r\n$1\r\n1\r\n"
                  "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n" SET_A_B);
    TEST_SAYS(client, "DBSIZE\r\n", ":3\r\n");
    feed("*3\r\n$7\r\ncluster\r\n$9\r\nflushslot\r\n$5\r\n15495\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "DBSIZE\r\nGET b\r\nSELECT 1\r\nDBSIZE\r\n",
              ":1\r\n$1\r\nb\r\n+OK\r\n:0\r\n");
}

#define SELECT_99 "*2\r\n$6\r\nSELECT\r\n$2\r\n99\r\n" /* 24 bytes */
#define PUBLISH "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$1\r\nm\r\n"

/* A database that this node does not have stops replication only when keys are written to it. */
static void test_missing_database_matters_only_for_writes(void **state)
{
    static const char harmless[] = "*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n$8\r\nreturn 1\r\n"
                                   "*2\r\n$6\r\nSCRIPT\r\n$5\r\nFLUSH\r\n"
                                   "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n" PUBLISH SELECT_99 PUBLISH
                                   "*2\r\n$7\r\nPFCOUNT\r\n$1\r\na\r\n*1\r\n$7\r\nFLUSHDB\r\n"
                                   "*1\r\n$5\r\nMULTI\r\n" PUBLISH "*1\r\n$4\r\nEXEC\r\n"
                                   "*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$1\r\nm\r\n";
    struct test_client *listener = test_connect(node, 1);
    TEST_SAYS(listener, "SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    begin(SET_A_B);
    feed(harmless);
    assert_int_equal(gone, 0);
    assert_int_equal(applied(), 27 + sizeof(harmless) - 1);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
    size_t len;
    free(test_stream_take(tcp, NULL));
    (void)test_replies(listener, &len);
    assert_int_equal(len, 4 * strlen("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n"));
    /* The selected database survives a reconnect. */
    end();
    begin("");
    feed(SET_A_B);
    assert_int_equal(gone, 1);
    assert_true(link.stuck);
    assert_string_equal(link.why,
                        "the command stream writes to database 99, which this node does "
                        "not have: increase 'databases' (in a cluster, 'cluster-databases')");
    end();
    assert_int_equal(repl_log_database(test_node_shared(node)->repl_log), 99);
    begin("*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "SELECT 1\r\nGET a\r\n", "+OK\r\n$1\r\nb\r\n");
}

/* Only the subcommands of XGROUP have the write flag. */
static void test_subcommands_that_write(void **state)
{
    begin("*6\r\n$6\r\nXGROUP\r\n$6\r\nCREATE\r\n$1\r\ns\r\n$1\r\ng\r\n$1\r\n$\r\n"
          "$8\r\nMKSTREAM\r\n");
    TEST_SAYS(client, "EXISTS s\r\n", ":1\r\n");
    end();
    stops("*4\r\n$6\r\nXGROUP\r\n$5\r\nNEWER\r\n$1\r\ns\r\n$1\r\ng\r\n",
          "unknown subcommand 'xgroup NEWER' in the command stream");
}

static void test_client_commands_are_skipped(void **state)
{
    static const char *const commands[] = {
        "*2\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n",
        "*1\r\n$3\r\nGET\r\n",
        "*1\r\n$4\r\nQUIT\r\n",
        "*1\r\n$5\r\nRESET\r\n",
        "*2\r\n$9\r\nSUBSCRIBE\r\n$1\r\nc\r\n",
        "*4\r\n$6\r\nCONFIG\r\n$3\r\nSET\r\n$9\r\nmaxmemory\r\n$3\r\n1mb\r\n",
    };
    for (unsigned i = 0; i < count_of(commands); i++) {
        char text[400];
        uint64_t before = applied();
        int len =
            snprintf(text, sizeof(text), "%s*1\r\n$5\r\nMULTI\r\n%s" SET_A_B "*1\r\n$4\r\nEXEC\r\n",
                     commands[i], commands[i]);
        begin(SET_A_B);
        feed(text);
        assert_int_equal(gone, 0);
        assert_int_equal(applied() - before, 27 + len);
        end();
    }
    TEST_SAYS(client, "CONFIG GET maxmemory\r\n", "*2\r\n$9\r\nmaxmemory\r\n$1\r\n0\r\n");
}

#define SADD_A_C "*3\r\n$4\r\nSADD\r\n$1\r\na\r\n$1\r\nc\r\n"

/* A command that fails stops replication, so that the data never diverges silently. The first case
 * is an option that is newer than this node. */
static void test_failed_commands_stop_replication(void **state)
{
    static char many[8192] = "*602\r\n$4\r\nSADD\r\n$1\r\na\r\n";
    stops("*5\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\nc\r\n$4\r\nIFOO\r\n$1\r\nb\r\n" SET_A_B,
          "the command 'set' failed on this node, so the data would diverge");
    assert_false(link.lost);
    stops(SADD_A_C, "the command 'sadd' failed on this node, so the data would diverge");
    /* The same holds for a command that runs in time slices. */
    for (int i = 0; i < 600; i++)
        strcat(many, "$1\r\nc\r\n");
    stops(many, "the command 'sadd' failed on this node, so the data would diverge");
    /* Half of a transaction was executed, so a partial resync is no longer possible. */
    stops("*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n" SADD_A_C "*1\r\n$4\r\nEXEC\r\n",
          "the command 'exec' failed on this node, so the data would diverge");
    assert_true(link.lost);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
}

/* Older versions ignored a stray byte after a HyperLogLog, so their streams and AOFs may rely on
 * it. */
static void test_truncated_hyperloglog_of_older_primaries(void **state)
{
    begin("*3\r\n$5\r\nPFADD\r\n$3\r\nhll\r\n$1\r\nx\r\n"
          "*3\r\n$6\r\nAPPEND\r\n$3\r\nhll\r\n$1\r\nA\r\n"
          "*3\r\n$7\r\nPFMERGE\r\n$5\r\nunion\r\n$3\r\nhll\r\n");
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "PFCOUNT union\r\n", ":1\r\n");
}

/* Failures are tolerated on a writable replica, which may diverge anyway, and while loading an
 * AOF. */
static void test_failures_tolerated_where_data_may_diverge(void **state)
{
    uint64_t before = metric_sum(METRIC_primary_commands_refused);
    test_node_config(node, "replica-read-only", "no");
    begin(SET_A_B SADD_A_C SET_A_B);
    assert_int_equal(gone, 0);
    test_node_config(node, "replica-read-only", "yes");
    link.file = true;
    feed(SADD_A_C SET_A_B);
    assert_int_equal(gone, 0);
    assert_int_equal(metric_sum(METRIC_primary_commands_refused), before + 2);
}

static void payload_fails(const char *text, bool lost, const char *why)
{
    begin_as(true, text);
    assert_int_equal(gone, 1);
    assert_string_equal(link.why, why);
    assert_int_equal(link.lost, lost);
    assert_false(link.stuck);
    end();
}

/* Redis sends +FULLRESYNC before it forks. A failed fork does not mean that its data is bad. */
static void test_a_payload_that_does_not_begin(void **state)
{
    payload_fails("\n-ERR BGSAVE failed, replication can't continue\r\n", false,
                  "the primary sent an error instead of its dataset: -ERR BGSAVE failed, "
                  "replication can't continue");
    payload_fails("+OK\r\n", true, "invalid full resync payload from the primary");
}

/* Asserts that the commands before `text` are applied, that `text` is not, and that a full resync
 * is required. */
static void expect_protocol_error(const char *text, const char *why)
{
    uint64_t before = applied();
    begin("");
    test_stream_push(tcp, SET_A_B, 27);
    feed(text);
    assert_int_equal(gone, 1);
    assert_string_equal(link.why, why);
    assert_true(link.lost);
    assert_false(link.stuck);
    end();
    assert_int_equal(applied() - before, 27);
    TEST_SAYS(client, "EXISTS text\r\n", ":0\r\n");
}

static void test_protocol_errors(void **state)
{
    expect_protocol_error("*1\r\n$-5\r\nMULTI\r\n",
                          "protocol error in the command stream: invalid bulk length");
    expect_protocol_error("SET text 1\r\n" SET_A_B,
                          "protocol error in the command stream: expected '*'");
    expect_protocol_error("$4\r\ntext\r\n", "protocol error in the command stream: expected '*'");
    expect_protocol_error("#TS:1700000000\r\n",
                          "protocol error in the command stream: expected '*'");
}

/* Redis writes these lines with aof-timestamp-enabled. */
static void test_times_in_a_file(void **state)
{
    begin("");
    link.file = true;
    feed("#TS:1700000000\r\n" SET_A_B);
    assert_int_equal(gone, 0);
    TEST_SAYS(client, "GET a\r\n", "$1\r\nb\r\n");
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
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_commands_and_offsets),
        TEST(test_synchronous_acknowledgements),
        TEST(test_any_split),
        TEST(test_incomplete_transaction),
        TEST(test_long_command),
        TEST(test_a_writable_replica_expires_its_own_keys),
        TEST(test_a_cancelled_command_is_not_counted),
        TEST(test_exact_trim_with_a_limit),
        TEST(test_expired_keys_are_the_primarys),
        TEST(test_strings_longer_than_those_of_clients),
        TEST(test_functions_are_kept),
        TEST(test_scripts_of_older_primaries),
        TEST(test_renamed_commands_keep_their_names),
        TEST(test_lrem_with_int64_min),
        TEST(test_unknown_commands_stop_replication),
        TEST(test_arguments_can_be_hidden_from_the_log),
        TEST(test_subcommands_that_do_not_write_are_skipped),
        TEST(test_flushdb),
        TEST(test_flushslot),
        TEST(test_failed_commands_stop_replication),
        TEST(test_truncated_hyperloglog_of_older_primaries),
        TEST(test_failures_tolerated_where_data_may_diverge),
        TEST(test_missing_database_matters_only_for_writes),
        TEST(test_subcommands_that_write),
        TEST(test_client_commands_are_skipped),
        TEST(test_a_payload_that_does_not_begin),
        TEST(test_protocol_errors),
        TEST(test_times_in_a_file),
        TEST(test_keys_of_other_slots_are_counted),
        TEST(test_writes_are_held),
        TEST(test_shutdown_while_loading),
        TEST(test_silence_and_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
