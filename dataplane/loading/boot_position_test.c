/* The position of a copy (copy_position.h) survives a restart from an RDB file or the AOF. The
 * first lcore's mailbox replaces the control thread's. */
#include <stdio.h>
#include <sys/stat.h>
#include "boot_aof.h"
#include "persistence_worker.h"
#include "qsbr.h"
#include "repl_log.h"
#include "testing/aof_node.h"

#define INCREMENT DIR "appendonly.aof.1.incr.aof"

constexpr unsigned POLLS_MAX = 100000;
constexpr uint64_t LABEL = 77;

static bool loaded;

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

#define AWAIT(condition)                              \
    for (unsigned polls = 0; !(condition); polls++) { \
        assert_true(polls < POLLS_MAX);               \
        run_briefly();                                \
    }

static struct node *shared(void)
{
    return test_node_shared(node);
}

static struct copy_position position(void)
{
    return copy_tracker_get(&shared()->repl.copy, repl_log_end(shared()->repl_log));
}

static void expect_position(uint64_t label, uint64_t offset)
{
    assert_int_equal(position().label, label);
    assert_int_equal(position().offset, offset);
}

/* Returns the offset after the write. */
static uint64_t set(void)
{
    TEST_SAYS(client, "SET k v\r\n", "+OK\r\n");
    run_briefly();
    uint64_t end = repl_log_end(shared()->repl_log);
    AWAIT(!aof_runs(shared()->persistence->aof) || shared()->persistence->aof->written == end);
    return end;
}

static void stop(void)
{
    test_node_config(node, "appendonly", "no");
    AWAIT(!aof_runs(shared()->persistence->aof));
}

static void node_replace(void)
{
    test_node_free(node);
    node = test_node_new(1);
    client = test_connect(node, 0);
    loaded = false;
}

static void start_from_aof(void)
{
    static struct boot_aof boot;
    node_replace();
    boot = (struct boot_aof){.node = shared(),
                             .control = &test_worker(node, 0)->mailbox,
                             .loaded = on_loaded,
                             .failed = on_failed};
    enum boot_load_begun begun = boot_aof_begin(&boot);
    test_node_config(node, "appendonly", "yes");
    AWAIT(begun == BOOT_LOAD_NONE || loaded);
    load_state_set(&shared()->load, LOAD_NONE);
}

static void restart(void)
{
    stop();
    start_from_aof();
}

static void truncate_by(size_t bytes)
{
    struct stat file;
    assert_int_equal(stat(INCREMENT, &file), 0);
    assert_int_equal(truncate(INCREMENT, file.st_size - (off_t)bytes), 0);
}

static void test_the_aof_has_the_position_of_its_end(void **state)
{
    start_from_aof();
    set();
    restart();
    expect_position(0, 0);
    test_node_config(node, "aof-timestamp-enabled", "yes");
    copy_tracker_follow(&shared()->repl.copy, LABEL);
    set();
    set();
    copy_tracker_follow(&shared()->repl.copy, LABEL + 1);
    set();
    test_node_advance(node, 2000);
    uint64_t end = set();
    restart();
    assert_non_null(strstr(content(INCREMENT), "#TS:"));
    expect_position(LABEL + 1, end);
    stop();
}

static void test_a_truncated_aof_has_an_earlier_position(void **state)
{
    start_from_aof();
    copy_tracker_follow(&shared()->repl.copy, LABEL);
    set();
    set();
    uint64_t third = set();
    set();
    stop();
    truncate_by(3); /* within the last command */
    start_from_aof();
    expect_position(LABEL, third);
    stop();
    truncate_by(strlen(content(INCREMENT)) -
                (size_t)(strstr(content(INCREMENT), "#COPY:") - content(INCREMENT)) - 8);
    start_from_aof();
    expect_position(0, 0);
    stop();
}

/* Such writes, for example expiries, belong to no term. */
static void test_writes_after_a_restart_do_not_advance_it(void **state)
{
    start_from_aof();
    copy_tracker_follow(&shared()->repl.copy, LABEL);
    set();
    uint64_t end = set();
    for (unsigned i = 0; i < 2; i++) {
        restart();
        set();
        expect_position(LABEL, end);
    }
    stop();
}

static bool info_has(const char *line)
{
    TEST_SEND(client, "INFO persistence\r\n");
    return strstr(test_replies(client, nullptr), line) != nullptr;
}

static void test_a_rewrite_keeps_it(void **state)
{
    start_from_aof();
    copy_tracker_follow(&shared()->repl.copy, LABEL);
    for (unsigned writes_after = 0; writes_after <= 2; writes_after += 2) {
        uint64_t end = set();
        TEST_SAYS(client, "BGREWRITEAOF\r\n", "+Background append only file rewriting started\r\n");
        AWAIT(info_has("aof_rewrite_in_progress:0\r\n"));
        for (unsigned i = 0; i < writes_after; i++)
            end = set();
        restart();
        expect_position(LABEL, end);
        copy_tracker_follow(&shared()->repl.copy, LABEL);
    }
    stop();
}

static void test_an_rdb_file_has_the_position_of_its_snapshot(void **state)
{
    start_from_aof();
    copy_tracker_follow(&shared()->repl.copy, LABEL);
    uint64_t saved = set();
    TEST_SAYS(client, "BGSAVE\r\n", "+Background saving started\r\n");
    AWAIT(info_has("rdb_bgsave_in_progress:0\r\n"));
    set();
    stop();
    node_replace();
    struct boot_load boot = {.node = shared(),
                             .control = &test_worker(node, 0)->mailbox,
                             .loaded = on_loaded,
                             .failed = on_failed,
                             .base_fd = -1};
    assert_int_equal(boot_load_begin(&boot), BOOT_LOAD_BEGUN);
    AWAIT(loaded);
    expect_position(LABEL, saved);
    assert_int_equal(unlink("dump.rdb"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_aof_has_the_position_of_its_end),
        TEST(test_a_truncated_aof_has_an_earlier_position),
        TEST(test_writes_after_a_restart_do_not_advance_it),
        TEST(test_a_rewrite_keeps_it),
        TEST(test_an_rdb_file_has_the_position_of_its_snapshot),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
