/* How the large values that writers preserve for a snapshot count against its memory limit. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>
#include "test_node.h"

static struct test_node *node;
static struct test_client *client;

#define SAYS(text, want) TEST_SAYS(client, text "\r\n", want)
#define OK "+OK\r\n"

#include "testing/slow_reader.h"

static int setup(void **state)
{
    node = test_node_new(2);
    client = test_connect(node, 0);
    return 0;
}

static int teardown(void **state)
{
    test_node_free(node);
    return 0;
}

/* So many of LARGE_COUNT changes until writers are held. Keys have a letter and two digits. */
#define LARGE_COUNT 60
static int changes_until_held(const char *make, char key, const char *change)
{
    static char text[101000];
    int i = 0;
    for (; i < LARGE_COUNT; i++) {
        int head = snprintf(text, sizeof(text), "*3\r\n$%zu\r\n%s\r\n$3\r\n%c%02d\r\n$100000\r\n",
                            strlen(make), make, key, i);
        memset(text + head, 'x', 100000);
        memcpy(text + head + 100000, "\r\n", 2);
        test_send(client, text, (size_t)head + 100002);
    }
    (void)test_replies(client, NULL);
    slow_begin();
    for (i = 0; i < LARGE_COUNT && !(test_worker(node, 0)->write_limits & WRITES_HELD); i++) {
        snprintf(text, sizeof(text), change, i);
        test_send(client, text, strlen(text));
        test_node_run(node);
    }
    slow_end();
    (void)test_replies(client, NULL);
    return i;
}

/* What is handed over counts, but not what a value has in common with its next version. Up to half
 * of the megabyte are records of small keys. */
static void test_large_values_are_kept(void **state)
{
    assert_in_range(changes_until_held("SET", 'a', "SET a%02d 1\r\n"), 5, 12);
    assert_in_range(changes_until_held("RPUSH", 'b', "DEL b%02d\r\n"), 5, 12);
    assert_int_equal(changes_until_held("SET", 'c', "SETRANGE c%02d 17 y\r\n"), LARGE_COUNT);
}

/* Runs Lua statements for each of eight keys, in a slot that a paused snapshot has not reached. */
static void eight_keys_run(const char *script)
{
    char text[512];
    for (int i = 0; i < 8; i++) {
        snprintf(text, sizeof(text), "EVAL \"local k = KEYS[1] %s return 1\" 1 {a}%d\r\n", script,
                 i);
        test_send(client, text, strlen(text));
        assert_string_equal(test_replies(client, NULL), ":1\r\n");
    }
}

/* The scripts make a value, change it a little and change all of it. Returns true if writers are
 * held after one or both changes during a snapshot. maxmemory is then spare_mb above the used
 * memory, or unset if that is negative. */
static bool is_held_after(const char *const scripts[3], int changes, int spare_mb)
{
    char text[24];
    SAYS("FLUSHALL", OK);
    eight_keys_run(scripts[0]);
    slow_begin_with("16mb");
    for (int i = 1; i <= changes; i++)
        eight_keys_run(scripts[i]);
    int64_t max = (int64_t)ks_used_bytes(test_worker(node, 0)->ks->shared) + spare_mb * (1 << 20);
    snprintf(text, sizeof(text), "%" PRId64, spare_mb < 0 ? 0 : max);
    test_node_config(node, "maxmemory", text);
    for (int i = 0; i < 20; i++) {
        test_node_advance(node, 1);
        test_node_run(node);
    }
    bool held = test_worker(node, 0)->write_limits & WRITES_HELD;
    slow_end();
    test_node_config(node, "maxmemory", "0");
    return held;
}

/* Each value has 4 MB. The long changes duplicate all of its parts, one after the other. */
static void test_duplicated_parts_count_above_maxmemory(void **state)
{
    static const char *const cases[][3] = {
        {"redis.call('BF.RESERVE', k, 0.01, 3000000) for i = 1, 600 do redis.call('BF.ADD', k, i) "
         "end",
         "redis.call('BF.ADD', k, 'one')", "for i = 1, 600 do redis.call('BF.ADD', k, -i) end"},
        {"redis.call('JSON.SET', k, '$', '[' .. ('[' .. ('7,'):rep(999) .. '7],'):rep(2000) .. "
         "'1]')",
         "redis.call('JSON.SET', k, '$[5][0]', 8)",
         "for i = 0, 1999 do redis.call('JSON.SET', k, '$[' .. i .. '][0]', 8) end"},
        {"redis.call('SET', k, ('x'):rep(4000000))", "redis.call('SETRANGE', k, 17, 'y')",
         "for i = 0, 399 do redis.call('SETRANGE', k, i * 10000, ('y'):rep(20)) end"},
    };
    for (size_t i = 0; i < 3; i++) {
        assert_false(is_held_after(cases[i], 1, 1));
        assert_true(is_held_after(cases[i], 2, 1));
    }
    assert_false(is_held_after(cases[0], 2, 32));
    assert_false(is_held_after(cases[0], 2, -1));
}

/* Each list stores 360 KB in less than 8 KB. */
static void test_writers_do_not_expand_compressed_lists(void **state)
{
    test_node_config(node, "list-compress-depth", "1");
    eight_keys_run("local x = ('x'):rep(60000) redis.call('RPUSH', k, 1, x, x, x, x, x, x, 2)");
    slow_begin();
    eight_keys_run("redis.call('RPUSH', k, 3)");
    test_node_run(node);
    assert_false(test_worker(node, 0)->write_limits & WRITES_HELD);
    slow_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_writers_do_not_expand_compressed_lists, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_large_values_are_kept, setup, teardown),
        cmocka_unit_test_setup_teardown(test_duplicated_parts_count_above_maxmemory, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
