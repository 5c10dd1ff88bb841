/* The end of loading at startup. The first lcore's mailbox stands in for the control thread's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <cmocka.h>
#include "boot_aof.h"
#include "persistence_worker.h"
#include "qsbr.h"
#include "test_node.h"

#define LOADING "-LOADING Redis is loading the dataset in memory\r\n"

static char directory[32];
static struct test_node *node;
static bool loaded;

static int set_up(void **state)
{
    static const char empty_rdb[18] = "REDIS0009\xff"; /* a zero checksum is not verified */
    snprintf(directory, sizeof(directory), "/tmp/slotwire-boot-XXXXXX");
    assert_non_null(mkdtemp(directory));
    assert_int_equal(chdir(directory), 0);
    FILE *file = fopen("dump.rdb", "w");
    assert_non_null(file);
    assert_int_equal(fwrite(empty_rdb, sizeof(empty_rdb), 1, file), 1);
    assert_int_equal(fclose(file), 0);
    node = test_node_new(1);
    loaded = false;
    return 0;
}

static int tear_down(void **state)
{
    test_node_free(node);
    int removed = system("rm -rf appendonlydir dump.rdb");
    return removed | chdir("/") | rmdir(directory);
}

static void on_loaded(void *arg, const struct rdb_load_info *info)
{
    loaded = true;
}

static void on_failed(void *arg)
{
    fail_msg("loading failed");
}

static void run_briefly(void)
{
    test_node_advance(node, 1);
    test_node_run(node);
    qsbr_offline();
    usleep(200);
    qsbr_online();
}

/* An empty primary may have to protect its replicas' data, which only the control thread knows. */
static void assert_refuses_until_released(void)
{
    struct test_client *c = test_connect(node, 0);
    while (!loaded)
        run_briefly();
    TEST_SAYS(c, "SET k v\r\nDBSIZE\r\n", LOADING LOADING);
    load_state_set(&test_node_shared(node)->load, LOAD_NONE);
    TEST_SAYS(c, "DBSIZE\r\n", ":0\r\n");
}

static void test_clients_are_refused_after_an_rdb_file(void **state)
{
    struct boot_load boot = {.node = test_node_shared(node),
                             .control = &test_worker(node, 0)->mailbox,
                             .loaded = on_loaded,
                             .failed = on_failed,
                             .base_fd = -1};
    assert_int_equal(boot_load_begin(&boot), BOOT_LOAD_BEGUN);
    assert_refuses_until_released();
}

/* The RDB file becomes the base of the AOF. */
static void test_clients_are_refused_after_an_aof(void **state)
{
    struct boot_aof boot = {.node = test_node_shared(node),
                            .control = &test_worker(node, 0)->mailbox,
                            .loaded = on_loaded,
                            .failed = on_failed};
    assert_int_equal(boot_aof_begin(&boot), BOOT_LOAD_BEGUN);
    test_node_config(node, "appendonly", "yes");
    assert_refuses_until_released();
    test_node_config(node, "appendonly", "no");
    while (aof_runs(boot.node->persistence->aof))
        run_briefly();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(test_clients_are_refused_after_an_rdb_file),
        TEST(test_clients_are_refused_after_an_aof),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
