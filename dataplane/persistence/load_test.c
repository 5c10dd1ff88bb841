/* A data set takes the place of the node's while clients are connected, and what they hear while it
 * loads. Argument: a file that redis-server 7.0.15 wrote, of 20 keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <fcntl.h>
#include <unistd.h>
#include <cmocka.h>
#include "check.h"
#include "load_place.h"
#include "persistence_worker.h"
#include "qsbr.h"
#include "test_node.h"

#define LOADING "-LOADING Redis is loading the dataset in memory\r\n"

static const char *file_path;

struct bench {
    struct test_node *node;
    struct load *load;
    bool ended, placed;
};

static void on_ended(void *arg, struct load *load)
{
    struct bench *b = arg;
    assert_ptr_equal(load, b->load);
    b->ended = true;
}

static void on_placed(void *arg, uint64_t log_end)
{
    ((struct bench *)arg)->placed = true;
}

static void bench_load(struct bench *b, struct test_node *n, int fd, bool check_only)
{
    struct load_options options = {.fd = fd,
                                   .check_only = check_only,
                                   .progress = &test_node_shared(n)->load,
                                   .mailbox = &test_worker(n, 0)->mailbox,
                                   .ended = on_ended,
                                   .arg = b};
    *b = (struct bench){.node = n, .load = load_new(&options)};
    assert_non_null(b->load);
}

static void bench_wait(struct bench *b)
{
    while (!b->ended) {
        test_node_run(b->node);
        qsbr_offline();
        usleep(200);
        qsbr_online();
    }
}

static void test_takes_the_place(void **state)
{
    struct bench b;
    struct test_node *n = test_node_new(2);
    struct test_client *c = test_connect(n, 0), *watcher = test_connect(n, 1);
    struct test_client *waiter = test_connect(n, 1);
    TEST_SAYS(c, "SET old v\r\n", "+OK\r\n");
    TEST_SAYS(watcher, "WATCH s:int\r\n", "+OK\r\n");
    TEST_SAYS(watcher, "MULTI\r\nPING\r\n", "+OK\r\n+QUEUED\r\n");
    TEST_SAYS(waiter, "BLPOP l:small 0\r\n", "");
    int fd = open(file_path, O_RDONLY);
    bench_load(&b, n, fd, false);
    bench_wait(&b);
    close(fd);
    assert_true(load_result(b.load)->good);
    TEST_SAYS(c, "DBSIZE\r\n", ":1\r\n");
    load_place(test_worker(n, 0), load_result(b.load), on_placed, &b);
    test_node_run(n);
    assert_true(b.placed);
    assert_string_equal(test_replies(waiter, NULL), "*2\r\n$7\r\nl:small\r\n$1\r\na\r\n");
    TEST_SAYS(c, "GET old\r\nGET s:int\r\nDBSIZE\r\n", "$-1\r\n$5\r\n12345\r\n:20\r\n");
    TEST_SAYS(watcher, "EXEC\r\n", "*-1\r\n");
    assert_non_null(test_node_shared(n)->persistence->functions.first);
    load_free(b.load);
    b.placed = false;
    load_drop_old(test_worker(n, 1), on_placed, &b);
    test_node_run(n);
    assert_true(b.placed);
    TEST_SAYS(c, "DBSIZE\r\n", ":0\r\n");
    assert_null(test_node_shared(n)->persistence->functions.first);
    test_node_free(n);
}

/* Nobody is let in before the old data goes, and looks for a key behind that. */
static void test_clients_wait_while_the_old_data_goes(void **state)
{
    struct bench b = {.node = test_node_new(2)};
    struct node *shared = test_node_shared(b.node);
    struct test_client *c = test_connect(b.node, 0);
    bool waited = false;
    TEST_SAYS(c, "SET old v\r\n", "+OK\r\n");
    load_drop_old(test_worker(b.node, 1), on_placed, &b);
    for (unsigned i = 0; !b.placed; i++) {
        assert_true(i < 1000);
        waited |= atomic_load(&shared->holds) & HOLD_ALL &&
                  ks_count(test_worker(b.node, 0)->ks->shared) == 1;
        test_stream_push(c->stream, "GET old\r\n", 9);
        test_lcore_run(b.node, 0);
        test_lcore_run(b.node, 1);
    }
    assert_true(waited);
    assert_int_equal(atomic_load(&shared->holds), 0);
    test_node_run(b.node);
    test_replies(c, NULL);
    TEST_SAYS(c, "DBSIZE\r\n", ":0\r\n");
    test_node_free(b.node);
}

/* SWAPDB comes while it is loaded: who waits or watches goes by the number, as ever. */
static void test_databases_were_swapped_meanwhile(void **state)
{
    struct bench b;
    struct test_node *n = test_node_new(2);
    struct test_client *c = test_connect(n, 0), *watcher = test_connect(n, 1);
    struct test_client *waiter = test_connect(n, 1), *other = test_connect(n, 0);
    TEST_SAYS(watcher, "WATCH new\r\nMULTI\r\nPING\r\n", "+OK\r\n+OK\r\n+QUEUED\r\n");
    TEST_SAYS(waiter, "BLPOP none l:small 0\r\n", "");
    TEST_SAYS(other, "SELECT 1\r\nBLPOP l:small l:new 0\r\n", "+OK\r\n");
    int fd = open(file_path, O_RDONLY);
    bench_load(&b, n, fd, false);
    bench_wait(&b);
    close(fd);
    TEST_SAYS(c, "SWAPDB 0 1\r\n", "+OK\r\n");
    load_place(test_worker(n, 0), load_result(b.load), on_placed, &b);
    test_node_run(n);
    assert_true(b.placed);
    load_free(b.load);
    assert_string_equal(test_replies(waiter, NULL), "*2\r\n$7\r\nl:small\r\n$1\r\na\r\n");
    TEST_SAYS(c, "DBSIZE\r\nRPUSH l:new 0\r\nSET new v\r\n", ":20\r\n:1\r\n+OK\r\n");
    TEST_SAYS(watcher, "EXEC\r\n", "*-1\r\n");
    assert_string_equal(test_replies(other, NULL), "");
    TEST_SAYS(c, "SELECT 1\r\nRPUSH l:new 1\r\n", "+OK\r\n:1\r\n");
    assert_string_equal(test_replies(other, NULL), "*2\r\n$5\r\nl:new\r\n$1\r\n1\r\n");
    test_node_free(n);
}

static void test_failures(void **state)
{
    struct bench b;
    int ends[2];
    char head[200];
    struct test_node *n = test_node_new(1);
    struct test_client *c = test_connect(n, 0);
    TEST_SAYS(c, "SET old v\r\n", "+OK\r\n");
    int fd = open(file_path, O_RDONLY);
    assert_int_equal(read(fd, head, sizeof(head)), sizeof(head));
    /* What feeds it ends too early; it was cancelled; it is only looked at. */
    for (int i = 0; i < 3; i++) {
        assert_int_equal(pipe(ends), 0);
        lseek(fd, 0, SEEK_SET);
        bench_load(&b, n, i == 2 ? fd : ends[0], i == 2);
        assert_int_equal(write(ends[1], head, sizeof(head)), sizeof(head));
        if (i == 1)
            load_cancel(b.load);
        close(ends[1]);
        bench_wait(&b);
        struct load_result *result = load_result(b.load);
        assert_int_equal(result->good, i == 2);
        assert_null(result->data);
        assert_true(i == 2 || result->error[0] != '\0');
        assert_true(i != 2 || result->info.keys == 20);
        load_free(b.load);
        close(ends[0]);
    }
    close(fd);
    TEST_SAYS(c, "GET old\r\n", "$1\r\nv\r\n");
    test_node_free(n);
}

static void test_what_is_answered(void **state)
{
    struct test_node *n = test_node_new(1);
    struct load_progress *progress = &test_node_shared(n)->load;
    struct test_client *c = test_connect(n, 0), *queued = test_connect(n, 0);
    TEST_SAYS(queued, "MULTI\r\nGET k\r\nECHO x\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    load_state_set(progress, LOAD_ALL);
    TEST_SAYS(c, "GET k\r\n", LOADING);
    TEST_SAYS(c, "PING\r\n", LOADING);
    TEST_SAYS(c, "ECHO x\r\n", "$1\r\nx\r\n");
    TEST_SAYS(c, "MULTI\r\nECHO x\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n$1\r\nx\r\n");
    TEST_SAYS(c, "MULTI\r\nSET k v\r\nEXEC\r\n",
              "+OK\r\n" LOADING "-EXECABORT Transaction discarded because of previous errors.\r\n");
    TEST_SAYS(
        queued, "EXEC\r\n",
        "-EXECABORT Transaction discarded because of: LOADING Redis is loading the dataset in "
        "memory\r\n");
    load_state_set(progress, LOAD_ASIDE);
    TEST_SAYS(c, "SET k v\r\n", "+OK\r\n");
    TEST_SAYS(c, "FLUSHALL\r\n", "+OK\r\n");
    TEST_SAYS(c, "PSYNC ? -1\r\n", LOADING);
    TEST_SAYS(c, "REPLICAOF x\r\n", "-ERR wrong number of arguments for 'replicaof' command\r\n");
    load_state_set(progress, LOAD_NONE);
    TEST_SAYS(c, "PING\r\n", "+PONG\r\n");
    test_node_free(n);
}

static void cluster_says(struct test_client *c, const char *subcommand, const char *want)
{
    char request[64];
    int len = snprintf(request, sizeof(request), "CLUSTER %s\r\n", subcommand);
    test_send(c, request, (size_t)len);
    assert_string_equal(test_replies(c, NULL), want);
}

/* Tools and clients look for the way through the cluster while a replica gets its first data. What
 * is admitted hears here that there is no cluster. */
static void test_the_cluster_is_shown(void **state)
{
    static const char *const shown[] = {"NODES",
                                        "INFO",
                                        "SLOTS",
                                        "SHARDS",
                                        "LINKS",
                                        "MYID",
                                        "MYSHARDID",
                                        "KEYSLOT k",
                                        "REPLICAS n",
                                        "SLAVES n",
                                        "COUNT-FAILURE-REPORTS n"};
    /* What changes something, and what nobody can tell before the data is there. */
    static const char *const refused[] = {
        "ADDSLOTS 1",         "REPLICATE n", "FORGET n",          "RESET",
        "MEET 10.0.0.1 7000", "FAILOVER",    "COUNTKEYSINSLOT 1", "GETKEYSINSLOT 1 1"};
    struct test_node *n = test_node_new(1);
    struct test_client *c = test_connect(n, 0);
    load_state_set(&test_node_shared(n)->load, LOAD_ALL);
    for (size_t i = 0; i < count_of(shown); i++)
        cluster_says(c, shown[i], "-ERR This instance has cluster support disabled\r\n");
    for (size_t i = 0; i < count_of(refused); i++)
        cluster_says(c, refused[i], LOADING);
    test_node_free(n);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_takes_the_place),
        cmocka_unit_test(test_clients_wait_while_the_old_data_goes),
        cmocka_unit_test(test_databases_were_swapped_meanwhile),
        cmocka_unit_test(test_failures),
        cmocka_unit_test(test_what_is_answered),
        cmocka_unit_test(test_the_cluster_is_shown),
    };
    CHECK(argc == 2);
    file_path = argv[1];
    return cmocka_run_group_tests(tests, NULL, NULL);
}
