/* Scripts that EVAL caches are bounded in number and bytes, on every lcore. */
#include "one_client.h"
#include "script_state.h"

#define NO_SCRIPT "-NOSCRIPT No matching script. Please use EVAL.\r\n"

/* About 250 scripts of this size reach the byte limit. */
enum { LARGE = 64 << 10, LARGE_OVERFLOW = SCRIPT_EVAL_BYTES_MAX / LARGE + 10 };

static struct test_client *other;

static int setup_two(void **state)
{
    (void)setup; /* the shared setup() creates only one lcore */
    node = test_node_new(2);
    client = test_connect(node, 0);
    other = test_connect(node, 1);
    return 0;
}

static const char *by_sha(struct test_client *c, const char *format, const char *script)
{
    char sha[SCRIPT_SHA_LEN + 1], text[128];
    script_digest(slice_str(script), sha);
    test_send(c, text, (size_t)snprintf(text, sizeof(text), format, sha));
    return test_replies(c, NULL);
}

#define EVALSHA(c, script, want) assert_string_equal(by_sha(c, "EVALSHA %s 0\r\n", script), want)

/* Runs scripts that were never seen before, padded with a comment. */
static void flood(struct test_client *c, unsigned count, int bytes)
{
    static unsigned number;
    char *text = malloc((size_t)bytes + 64);
    for (unsigned i = 0; i < count; i++) {
        int len = sprintf(text, "*3\r\n$4\r\nEVAL\r\n$%d\r\nreturn 7 --%0*u\r\n$1\r\n0\r\n", bytes,
                          bytes - 11, number++);
        test_send(c, text, (size_t)len);
        assert_string_equal(test_replies(c, NULL), ":7\r\n");
    }
    free(text);
}

static uint64_t info_field(const char *name)
{
    TEST_SEND(client, "INFO memory stats\r\n");
    const char *at = strstr(test_replies(client, NULL), name);
    assert_non_null(at);
    return strtoull(at + strlen(name), NULL, 10);
}

static uint32_t compiled_on(unsigned lcore)
{
    const struct script_state *scripts = test_worker(node, lcore)->scripts;
    return scripts->compiled.count + scripts->forgotten.count;
}

static void test_count_is_bounded(void **state)
{
    uint64_t evicted = info_field("evicted_scripts:");
    SAYS("EVAL \"return 1\" 0", ":1\r\n");
    flood(client, SCRIPT_EVAL_COUNT_MAX - 1, 20);
    assert_int_equal(info_field("evicted_scripts:"), evicted);
    flood(client, 100, 20);
    assert_int_equal(info_field("evicted_scripts:"), evicted + 100);
    assert_int_equal(info_field("number_of_cached_scripts:"), SCRIPT_EVAL_COUNT_MAX);
    EVALSHA(client, "return 1", NO_SCRIPT);
    assert_int_equal(compiled_on(0), SCRIPT_EVAL_COUNT_MAX);
    SAYS("EVAL \"return 1\" 0", ":1\r\n");
    EVALSHA(other, "return 1", ":1\r\n");
}

/* The other lcore applies few evictions one by one, and after many it starts over. */
static void test_bytes_are_bounded_on_all_lcores(void **state)
{
    for (unsigned rounds = 1; rounds <= 3; rounds += 2) {
        TEST_SAYS(other, "EVAL \"return 1\" 0\r\n", ":1\r\n");
        flood(other, 20, LARGE);
        flood(client, rounds * LARGE_OVERFLOW, LARGE);
        assert_in_range(info_field("used_memory_scripts_eval:"), SCRIPT_EVAL_BYTES_MAX / 2,
                        SCRIPT_EVAL_BYTES_MAX);
        assert_string_equal(by_sha(other, "SCRIPT EXISTS %s\r\n", "return 1"), "*1\r\n:0\r\n");
        EVALSHA(other, "return 1", NO_SCRIPT);
        EVALSHA(other, "return 1", NO_SCRIPT);
        assert_int_equal(compiled_on(1), 0);
    }
}

/* Unlike a comment, a string constant is also in each lcore's compiled copy. */
static void test_compiled_copies_count(void **state)
{
    static char text[LARGE + 64];
    const struct worker *first = test_worker(node, 0), *second = test_worker(node, 1);
    for (unsigned i = 0; i < 2 * LARGE_OVERFLOW; i++) {
        int len = sprintf(text, "*3\r\n$4\r\nEVAL\r\n$%d\r\nreturn '%0*u'==1\r\n$1\r\n0\r\n", LARGE,
                          LARGE - 12, i / 2);
        test_send(i % 2 ? other : client, text, (size_t)len);
        assert_string_equal(test_replies(i % 2 ? other : client, NULL), "$-1\r\n");
    }
    assert_in_range(info_field("used_memory_scripts_eval:") + first->scripts->used_bytes +
                        second->scripts->used_bytes,
                    SCRIPT_EVAL_BYTES_MAX / 2, SCRIPT_EVAL_BYTES_MAX * 5 / 4);
}

static void test_loaded_scripts_stay(void **state)
{
    TEST_SEND(client, "SCRIPT LOAD \"return 1\"\r\nEVAL \"return 1\" 0\r\n"
                      "EVAL \"return 2\" 0\r\nSCRIPT LOAD \"return 2\"\r\nEVAL \"return 3\" 0\r\n");
    TEST_SEND(other, "SCRIPT LOAD \"return 3\"\r\n");
    test_replies(client, NULL);
    test_replies(other, NULL);
    flood(client, 3 * LARGE_OVERFLOW, LARGE);
    for (int i = 0; i < 2; i++) {
        EVALSHA(i ? other : client, "return 1", ":1\r\n");
        EVALSHA(i ? other : client, "return 2", ":2\r\n");
        EVALSHA(i ? other : client, "return 3", ":3\r\n");
    }
    SAYS("SCRIPT FLUSH", OK);
    EVALSHA(other, "return 1", NO_SCRIPT);
    flood(client, LARGE_OVERFLOW, LARGE);
}

static void test_a_script_in_use_stays(void **state)
{
    SAYS("EVAL \"return 1\" 0", ":1\r\n");
    for (int i = 0; i < 8; i++) {
        flood(client, LARGE_OVERFLOW / 4, LARGE);
        EVALSHA(other, "return 1", ":1\r\n");
    }
}

static void test_a_queued_script_survives_its_eviction(void **state)
{
    TEST_SAYS(other, "EVAL \"return 1\" 0\r\nMULTI\r\nEVAL \"return 1\" 0\r\n",
              ":1\r\n+OK\r\n+QUEUED\r\n");
    EVALSHA(other, "return 1", "+QUEUED\r\n");
    flood(client, LARGE_OVERFLOW, LARGE);
    EVALSHA(client, "return 1", NO_SCRIPT);
    TEST_SAYS(other, "EXEC\r\n", "*2\r\n:1\r\n:1\r\n");
}

#define SLOW "for i = 1, ARGV[1] do end error('done')"

static void test_a_running_script_survives_its_eviction(void **state)
{
    static const char slow[] = "EVAL \"" SLOW "\" 0 1000000\r\n";
    struct test_client *runner = test_connect(node, 0);
    struct worker *w = test_worker(node, 0);
    char sha[SCRIPT_SHA_LEN + 1];
    test_node_job_budget(node, 0);
    test_stream_push(runner->stream, slow, sizeof(slow) - 1);
    for (int i = 0; i < 20; i++)
        test_lcore_run(node, 0);
    assert_true(test_is_waiting(runner));
    assert_int_equal(compiled_on(0), 1);
    /* Add a script as large as the whole byte limit, as another lcore could. */
    struct slice text = slice_from(calloc(1, SCRIPT_EVAL_BYTES_MAX), SCRIPT_EVAL_BYTES_MAX);
    script_digest(text, sha);
    script_release(script_add(w->node->scripts, script_new(text, sha, 0, 0), SCRIPT_CACHED));
    free((void *)text.data);
    script_state_follow(w->scripts, w->node->scripts);
    assert_int_equal(compiled_on(0), 0);
    test_node_run(node);
    script_digest(slice_str(SLOW), sha);
    const char *reply = test_replies(runner, NULL);
    assert_non_null(strstr(reply, "done"));
    assert_non_null(strstr(reply, sha));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_two, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_count_is_bounded),
        TEST(test_bytes_are_bounded_on_all_lcores),
        TEST(test_compiled_copies_count),
        TEST(test_loaded_scripts_stay),
        TEST(test_a_script_in_use_stays),
        TEST(test_a_queued_script_survives_its_eviction),
        TEST(test_a_running_script_survives_its_eviction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
