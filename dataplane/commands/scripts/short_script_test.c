/* The first run of a script claims the whole keyspace; later runs only lock its keys. The reply,
 * the replication log and the statistics must be the same either way. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include "stats.h"
#include "test_log.h"

struct fixture {
    struct test_node *node;
    struct test_client *c;
    struct test_log *log;
};

static int setup(void **state)
{
    static struct fixture f;
    f.node = test_node_new(1);
    f.c = test_connect(f.node, 0);
    f.log = test_log_new(f.node);
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_log_free(f->log);
    test_node_free(f->node);
    return 0;
}

static const char *request(struct fixture *f, const char *text)
{
    test_send(f->c, text, strlen(text));
    return test_replies(f->c, NULL);
}

#define LIMIT                                                                                     \
    "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[2])" \
    " end if n > tonumber(ARGV[1]) then return 0 end return 1"
#define UNLOCK \
    "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"

#define NEGATE "return redis.call('INCRBY', KEYS[1], tonumber(ARGV[1]) * -1)"

/* before is the initial value of k: a string, "-" for none, or "list" for a list. */
static const struct {
    const char *script, *before, *argv;
} cases[] = {
    {"return redis.call('GET', KEYS[1])", "value", ""},
    {"return redis.call('GET', KEYS[1])", "-", ""},
    {"return redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])", "-", "me 5000000000000"},
    {NEGATE, "-", "0"},
    {NEGATE, "5", "2"},
    {LIMIT, "-", "3 100"},
    {LIMIT, "3", "3 100"},
    {UNLOCK, "me", "me"},
    {UNLOCK, "you", "me"},
    {UNLOCK, "-", "me"},
    {"local a = redis.call('GET', KEYS[1]) local b return b == nil and not a", "-", ""},
    {"local a = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[1], 5 - 7) return a", "value",
     ""},
    {"return KEYS[0] or KEYS[2] or ARGV[2] or ARGV[1]", "-", "one"},
    {"return (ARGV[1] and KEYS or ARGV)[1]", "-", ""},
    {"return (ARGV[1] and KEYS or ARGV)[1]", "-", "one"},
    {"return redis.call('GET', KEYS[1])", "''", ""},
    {"return KEYS[1.5]", "-", ""},
    {"return 2.9 * 1", "-", ""},
    {"return {redis.call('GET', KEYS[1])}", "value", ""},
    {"return redis.call('INCR', KEYS[1])", "value", ""},
    {"redis.call('SET', KEYS[1], 'new') return redis.call('LPUSH', KEYS[1], 1)", "value", ""},
    {"redis.call('RPUSH', KEYS[1], 'c') return redis.call('LRANGE', KEYS[1], 0, -1)", "list", ""},
    {"redis.call('RPOP', KEYS[1]) return redis.call('LLEN', KEYS[1]) < ARGV[1]", "list", "x"},
    {"redis.call('APPEND', KEYS[1], 'x') return redis.call('GET', KEYS[1], 1, 2)", "value", ""},
};

static void prepare(struct fixture *f, const char *before)
{
    char text[64];
    request(f, "DEL k\r\n");
    snprintf(text, sizeof(text), "SET k %s\r\n", before);
    if (strcmp(before, "list") == 0)
        request(f, "RPUSH k a b\r\n");
    else if (strcmp(before, "-") != 0)
        request(f, text);
    command_stats_reset(test_worker(f->node, 0)->node);
    test_log_take(f->log);
}

/* Appends the call and failure counts to seen. Durations are left out, because they vary. */
static void add_statistics(struct fixture *f, char *seen, size_t size)
{
    const char *at = request(f, "INFO commandstats\r\n");
    while ((at = strstr(at, "cmdstat_"))) {
        const char *calls = strstr(at, "calls="), *failed = strstr(at, "rejected_calls=");
        size_t len = strlen(seen);
        snprintf(seen + len, size - len, "%.*s %.*s %.*s\n", (int)strcspn(at, ":"), at,
                 (int)strcspn(calls, ","), calls, (int)strcspn(failed, "\r"), failed);
        at++;
    }
    size_t len = strlen(seen);
    snprintf(seen + len, size - len, "%s", request(f, "INFO errorstats\r\n"));
}

/* Runs a case and writes its reply, log, statistics and resulting value to seen. */
static void run(struct fixture *f, unsigned at, char *seen, size_t size)
{
    char text[1024];
    snprintf(text, sizeof(text), "EVAL \"%s\" 1 k %s\r\n", cases[at].script, cases[at].argv);
    prepare(f, cases[at].before);
    snprintf(seen, size, "%s", request(f, text));
    size_t len = strlen(seen);
    snprintf(seen + len, size - len, "log: %s\n", test_log_take(f->log));
    add_statistics(f, seen, size);
    len = strlen(seen);
    snprintf(seen + len, size - len, "%s", request(f, "DUMP k\r\n"));
}

static void test_each_run_gives_the_same(void **state)
{
    struct fixture *f = *state;
    request(f, "SET k selects-the-database-in-the-log\r\n");
    for (unsigned i = 0; i < count_of(cases); i++) {
        char first[8192], second[8192];
        TEST_SAYS(f->c, "SCRIPT FLUSH\r\n", "+OK\r\n");
        run(f, i, first, sizeof(first));
        run(f, i, second, sizeof(second));
        assert_string_equal(first, second);
    }
}

/* Redis 7.4 passes -0 as "0". */
static void test_negative_zero_is_an_integer(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 3; i++)
        assert_string_equal(request(f, "EVAL \"" NEGATE "\" 1 k 0\r\n"), ":0\r\n");
}

static void test_arguments_do_not_reach_the_next_script(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 3; i++) {
        request(f, "EVAL \"ARGV[2]='old' ARGV[4]='old' ARGV[5]='old'\" 0\r\n");
        TEST_SAYS(f->c, "EVAL \"return ARGV\" 0 b\r\n", "*1\r\n$1\r\nb\r\n");
        request(f, "EVAL \"KEYS[2]='old' KEYS[4]='old' KEYS[5]='old'\" 0\r\n");
        TEST_SAYS(f->c, "EVAL \"return KEYS\" 1 b\r\n", "*1\r\n$1\r\nb\r\n");
    }
}

/* The script returns the first number that a command does not receive with its exact value. */
static void test_numbers_are_passed_with_full_precision(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(
        f->c,
        "EVAL \"local numbers = {0, 0.1, 1.5, 1e16, 1e17 - 16, 1e17, 1e17 + 16, 1e300, 1e-300, "
        "1 / 0, 0 / 0} "
        "for i = 0, 65 do for d = -1, 1 do numbers[#numbers + 1] = 2 ^ i + d end end "
        "for _, n in ipairs(numbers) do for _, m in ipairs({n, -n}) do "
        "local text = string.format('%.17g', m) "
        "if m == m and tonumber(redis.call('echo', m)) ~= m then return text end end end "
        "return #numbers\" 0\r\n",
        ":209\r\n");
}

/* A statement's reply is not converted, but its error still ends the script. */
static void test_discarded_replies_keep_their_errors(void **state)
{
    struct fixture *f = *state;
    for (int run = 0; run < 2; run++) {
        TEST_SAYS(f->c,
                  "EVAL \"redis.call('SET', KEYS[1], string.rep('x', 50000)) "
                  "redis.call('GET', KEYS[1]) redis.pcall('INCR', KEYS[1]) "
                  "return {redis.call('STRLEN', KEYS[1]), redis.call('TYPE', KEYS[1])}\" 1 k\r\n",
                  "*2\r\n:50000\r\n+string\r\n");
        const char *reply = request(f, "EVAL \"redis.call('LLEN', KEYS[1]) return 1\" 1 k\r\n");
        assert_ptr_equal(strstr(reply, "-WRONGTYPE "), reply);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_each_run_gives_the_same, setup, teardown),
        cmocka_unit_test_setup_teardown(test_negative_zero_is_an_integer, setup, teardown),
        cmocka_unit_test_setup_teardown(test_arguments_do_not_reach_the_next_script, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_numbers_are_passed_with_full_precision, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_discarded_replies_keep_their_errors, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
