/* EVAL and SCRIPT: on one lcore and on several. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "test_log.h"

#define LCORES 2

struct fixture {
    struct test_node *node;
    struct test_client *c, *other, *third;
};

static int setup(void **state)
{
    static struct fixture f;
    f.node = test_node_new(LCORES);
    f.c = test_connect(f.node, 0);
    f.other = test_connect(f.node, 1);
    f.third = test_connect(f.node, 1);
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    test_node_free(f->node);
    return 0;
}

/* Sends EVAL script 1 key, and returns the reply. */
static const char *eval(struct test_client *c, const char *script, const char *key)
{
    char text[4096];
    int len =
        snprintf(text, sizeof(text), "*4\r\n$4\r\nEVAL\r\n$%zu\r\n%s\r\n$1\r\n1\r\n$%zu\r\n%s\r\n",
                 strlen(script), script, strlen(key), key);
    test_send(c, text, (size_t)len);
    return test_replies(c, NULL);
}

#define EVAL_REPLIES(client, script, key, want) assert_string_equal(eval(client, script, key), want)
/* The first run claims the whole keyspace; the second locks only its keys. */
#define TWICE(client, script, key, want)         \
    do {                                         \
        EVAL_REPLIES(client, script, key, want); \
        EVAL_REPLIES(client, script, key, want); \
    } while (0)

static void test_values(void **state)
{
    struct fixture *f = *state;
    TWICE(f->c, "return {1, 2.9, 'a', true, {ok = 'S'}, false, nil, 3}", "k",
          "*6\r\n:1\r\n:2\r\n$1\r\na\r\n:1\r\n+S\r\n$-1\r\n");
    TWICE(f->c, "return redis.call('SET', KEYS[1], 'v')", "k", "+OK\r\n");
    TWICE(f->c, "return redis.call('GET', KEYS[1])", "k", "$1\r\nv\r\n");
    TWICE(f->other, "return redis.call('STRLEN', KEYS[1])", "k", ":1\r\n");
}

static void test_undeclared_key_restarts_the_script(void **state)
{
    struct fixture *f = *state;
    const char *script = "redis.call('INCR', KEYS[1]) "
                         "if redis.call('GET', KEYS[1]) == '3' then redis.call('INCR', 'u') end "
                         "return redis.call('GET', KEYS[1])";
    EVAL_REPLIES(f->c, script, "n", "$1\r\n1\r\n");
    EVAL_REPLIES(f->c, script, "n", "$1\r\n2\r\n");
    /* The script is now known as clean. It changes its key and then accesses an undeclared one. */
    EVAL_REPLIES(f->c, script, "n", "$1\r\n3\r\n");
    TEST_SAYS(f->other, "GET n\r\nGET u\r\n", "$1\r\n3\r\n$1\r\n1\r\n");
    EVAL_REPLIES(f->c, script, "n", "$1\r\n4\r\n");
}

/* A script that gets the whole keyspace immediately does not park its client: the pipelined
 * commands after it are answered in the same loop iteration. */
#define COUNTS "EVAL \"redis.call('INCR', KEYS[1]) return redis.call('INCR', 'u')\" 1 n\r\n"
static void test_undeclared_keys_cost_no_loop(void **state)
{
    struct fixture *f = *state;
    static const char text[] = COUNTS COUNTS COUNTS;
    TEST_SAYS(f->c, COUNTS, ":1\r\n");
    TEST_SAYS(f->other, COUNTS, ":2\r\n"); /* both lcores have compiled it */
    test_stream_push(f->c->stream, text, sizeof(text) - 1);
    test_stream_push(f->other->stream, text, sizeof(text) - 1);
    test_lcore_run(f->node, 0);
    assert_string_equal(test_replies(f->c, NULL), ":3\r\n:4\r\n:5\r\n");
    test_lcore_run(f->node, 1);
    assert_string_equal(test_replies(f->other, NULL), ":6\r\n:7\r\n:8\r\n");
}

/* The most arguments that unpack() can return, and as many values in the reply. */
static void test_many_arguments(void **state)
{
    struct fixture *f = *state;
    const char *push = "local t = {} for i = 1, 7999 do t[i] = i end "
                       "return redis.call('RPUSH', KEYS[1], unpack(t))";
    const char *get = "local t = {} for i = 1, 7999 do t[i] = KEYS[1] end "
                      "return #redis.call('MGET', unpack(t))";
    EVAL_REPLIES(f->c, push, "many", ":7999\r\n");
    EVAL_REPLIES(f->c, push, "many", ":15998\r\n");
    TWICE(f->c, get, "k", ":7999\r\n");
}

static void test_undone_values_of_all_types(void **state)
{
    struct fixture *f = *state;
    const char *script =
        "redis.call('RPUSH', KEYS[1], 'x') if redis.call('LLEN', KEYS[1]) > 2 then "
        "redis.call('DEL', KEYS[1]) redis.call('SET', 'others', redis.call('EXISTS', KEYS[1])) end "
        "return redis.call('LLEN', KEYS[1])";
    EVAL_REPLIES(f->c, script, "l", ":1\r\n");
    EVAL_REPLIES(f->c, script, "l", ":2\r\n");
    EVAL_REPLIES(f->c, script, "l", ":0\r\n");
    TEST_SAYS(f->c, "GET others\r\nEXISTS l\r\n", "$1\r\n0\r\n:0\r\n");
}

static void test_long_script_is_time_sliced(void **state)
{
    struct fixture *f = *state;
    const char *script = "redis.call('SET', KEYS[1], 'begun') local i = 0 "
                         "while i < 100000 do i = i + 1 end "
                         "redis.call('SET', KEYS[1], KEYS[1]) return i";
    TWICE(f->c, script, "long", ":100000\r\n");
    TEST_SAYS(f->other, "GET long\r\n", "$4\r\nlong\r\n");
}

static void test_errors_end_a_script(void **state)
{
    struct fixture *f = *state;
    const char *reply =
        eval(f->c, "redis.call('LPUSH', KEYS[1], 1) redis.call('INCR', KEYS[1])", "e");
    assert_non_null(strstr(reply, "-WRONGTYPE Operation against a key holding the wrong kind of "
                                  "value script: "));
    TEST_SAYS(f->c, "LLEN e\r\n", ":1\r\n");
    TWICE(f->c, "return redis.pcall('INCR', KEYS[1]).err", "e",
          "$65\r\nWRONGTYPE Operation against a key holding the wrong kind of value\r\n");
    EVAL_REPLIES(f->c, "return {select('#', pcall(error, {})), tostring(coroutine.running())}", "e",
                 "*2\r\n:3\r\n$3\r\nnil\r\n");
}

/* Assigning a global fails wherever it appears in a script, and whatever precedes it. */
static void test_globals_are_read_only(void **state)
{
    static const char *const scripts[] = {
        "redis = 1",
        "KEYS = {}",
        "ARGV = nil",
        "function tostring() end",
        "if #ARGV == 0 then tostring = nil end",
        "local a = 5 redis, a = a, redis",
        "local f = function(x) redis = x end f(1)",
        "local f = function(...) return function(...) redis = ... end end f()()",
        "local t = {nil, true, false, '', 'a', 7} local f = function() redis = t end f()",
        "for i = 1, 3 do local f = function() return function() redis = i end end f()() end",
        "local f = function() end loadstring('redis = 1')()",
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < count_of(scripts); i++) {
        assert_non_null(strstr(eval(f->c, scripts[i], "k"), "Attempt to modify a readonly table"));
        EVAL_REPLIES(f->c, "return tostring(redis.sha1hex('')):sub(1, 4)", "k", "$4\r\nda39\r\n");
    }
}

static void test_tables_select_reply_types(void **state)
{
    struct fixture *f = *state;
    EVAL_REPLIES(f->c, "return {verbatim_string = {format = 'mkd', string = 'a'}}", "k",
                 "$1\r\na\r\n");
    EVAL_REPLIES(f->c, "return {verbatim_string = {format = 'mkd'}, map = {a = 1}}", "k",
                 "*2\r\n$1\r\na\r\n:1\r\n");
    EVAL_REPLIES(f->c, "return {{big_number = '1\\r2'}, {ok = 'a\\nb\\0c'}}", "k",
                 "*2\r\n$3\r\n1 2\r\n+a b\r\n");
    TEST_SEND(f->other, "HELLO 3\r\n");
    test_replies(f->other, NULL);
    EVAL_REPLIES(f->other, "return {verbatim_string = {format = 'm', string = 'a'}}", "k",
                 "=5\r\nm  :a\r\n");
    EVAL_REPLIES(f->other, "return {{big_number = '1\\r2'}, true}", "k", "*2\r\n(1 2\r\n:1\r\n");
    EVAL_REPLIES(f->other, "redis.setresp(3) return {true, {set = {a = 1}}}", "k",
                 "*2\r\n#t\r\n~1\r\n$1\r\na\r\n");
}

/* After SELECT or SWAPDB, the name of a declared key refers to a different key. */
static void test_databases_within(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c, "SET k zero\r\n", "+OK\r\n");
    TWICE(f->c,
          "redis.call('SELECT', 3) redis.call('SET', KEYS[1], 'three') redis.call('SELECT', 0) "
          "local r = {redis.call('GET', KEYS[1])} redis.call('SWAPDB', 3, 0) "
          "r[2] = redis.call('GET', KEYS[1]) redis.call('SWAPDB', 3, 0) return r",
          "k", "*2\r\n$4\r\nzero\r\n$5\r\nthree\r\n");
}

static void test_texts_of_errors(void **state)
{
    struct fixture *f = *state;
    EVAL_REPLIES(f->c, "return {redis.error_reply('\\nMY\\n'), redis.error_reply('-MY  x')}", "k",
                 "*2\r\n-ERR MY\r\n-MY  x\r\n");
    EVAL_REPLIES(f->c, "return redis.pcall('SELECT', 2147483648)", "k",
                 "-ERR value is out of range, value must between -2147483648 and 2147483647\r\n");
    EVAL_REPLIES(f->c, "return redis.pcall('SELECT', -1)", "k",
                 "-ERR DB index is out of range\r\n");
    EVAL_REPLIES(f->c, "return redis.pcall('xread', 'BLOCK', 0, 'STREAMS', KEYS[1], 0)", "k",
                 "$-1\r\n");
    EVAL_REPLIES(f->c, "return __redis__err__handler(true).err", "k", "$8\r\nERR true\r\n");
    assert_non_null(strstr(eval(f->c, "error('-MY x', 0)", "k"), "-ERR -MY x script: "));
    TEST_SAYS(f->c, "EVALSHA short x\r\n", "-NOSCRIPT No matching script. Please use EVAL.\r\n");
}

/* A command's error is counted once, even if the script raises or returns it. */
static void test_errors_are_counted(void **state)
{
    struct fixture *f = *state;
    eval(f->c, "return redis.call('GET')", "k");
    eval(f->c, "return redis.pcall('GET')", "k");
    eval(f->c, "return redis.pcall('SET', KEYS[1], 1, 'x')", "k");
    eval(f->c, "return redis.error_reply('MY own')", "k");
    eval(f->c, "error({err = 'alone'})", "k");
    TEST_SEND(f->c, "INFO errorstats commandstats\r\n");
    const char *info = test_replies(f->c, NULL);
    assert_non_null(strstr(info, "errorstat_ERR:count=3\r\n"));
    assert_non_null(strstr(info, "errorstat_alone:count=1\r\n"));
    assert_non_null(strstr(info, "errorstat_MY:count=1\r\n"));
    assert_non_null(strstr(strstr(info, "cmdstat_get:"), "rejected_calls=2,failed_calls=0\r\n"));
    assert_non_null(strstr(strstr(info, "cmdstat_set:"), "rejected_calls=0,failed_calls=1\r\n"));
    assert_non_null(strstr(strstr(info, "cmdstat_eval:"), "rejected_calls=0,failed_calls=5\r\n"));
}

static void test_shebang(void **state)
{
    struct fixture *f = *state;
    TWICE(f->c, "#!lua\t\"flags=no-writes\" \nreturn 1", "k", ":1\r\n");
    EVAL_REPLIES(f->c, "#!lua flags='no-writes\nreturn 1", "k",
                 "-ERR Invalid engine in script shebang\r\n");
    EVAL_REPLIES(f->c, "#!lua flags=no-writes,\nreturn 1", "k",
                 "-ERR Unexpected flag in script shebang: \r\n");
    EVAL_REPLIES(f->c, "#!lua flags=no-writes\nreturn redis.pcall('DEL', KEYS[1])", "k",
                 "-ERR Write commands are not allowed from read-only scripts.\r\n");
}

/* Sends text without waiting for the command to finish. */
static void start(struct fixture *f, struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
    for (unsigned i = 0; i < 200; i++)
        test_lcore_run(f->node, i % LCORES);
}

/* A script keeps its KEYS and ARGV when a command that it calls yields. The second script has no
 * keys, so it can run concurrently. */
static void test_arguments_survive_a_yield(void **state)
{
    struct fixture *f = *state;
    struct test_client *concurrent = test_connect(f->node, 0);
    test_node_job_budget(f->node, 0);
    EVAL_REPLIES(f->c, "for i = 1, 20000 do redis.call('RPUSH', KEYS[1], i) end return 1", "list",
                 ":1\r\n");
    for (int i = 0; i < 2; i++)
        TEST_SAYS(concurrent, "EVAL \"return {#KEYS, ARGV[1]}\" 0 a\r\n",
                  "*2\r\n:0\r\n$1\r\na\r\n");
    const char *script =
        "EVAL \"redis.call('LRANGE', KEYS[1], 0, -1) return {KEYS[1], ARGV[1]}\" 1 list b\r\n";
    test_stream_push(f->c->stream, script, strlen(script));
    for (int i = 0; i < 5; i++)
        test_lcore_run(f->node, 0);
    const char *other = "EVAL \"return {#KEYS, ARGV[1]}\" 0 a\r\n";
    test_stream_push(concurrent->stream, other, strlen(other));
    test_lcore_run(f->node, 0);
    assert_string_equal(test_replies(concurrent, NULL), "*2\r\n:0\r\n$1\r\na\r\n");
    assert_true(test_is_waiting(f->c));
    test_node_run(f->node);
    assert_string_equal(test_replies(f->c, NULL), "*2\r\n$4\r\nlist\r\n$1\r\nb\r\n");
}

static void test_script_kill(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->other, "SCRIPT KILL\r\n", "-NOTBUSY No scripts in execution right now.\r\n");
    start(f, f->c, "EVAL \"while true do pcall(function() while true do end end) end\" 1 k\r\n");
    assert_true(test_is_waiting(f->c));
    start(f, f->other, "SET k v\r\n");
    assert_true(test_is_waiting(f->other)); /* the first run may touch any key */
    TEST_SAYS(f->third, "SCRIPT KILL\r\n", "+OK\r\n");
    assert_non_null(
        strstr(test_replies(f->c, NULL), "-ERR Script killed by user with SCRIPT KILL"));
    assert_string_equal(test_replies(f->other, NULL), "+OK\r\n");
}

static void test_busy(void **state)
{
    struct fixture *f = *state;
    test_node_config(f->node, "busy-reply-threshold", "10");
    start(f, f->c, "EVAL \"redis.call('SET', KEYS[1], 1) for i = 1, 3e8 do end\" 1 k\r\n");
    start(f, f->other, "GET k\r\n");
    assert_string_equal(test_replies(f->other, NULL), "");
    test_node_advance(f->node, 20);
    for (unsigned i = 0; i < 20000 && test_is_waiting(f->other); i++)
        test_lcore_run(f->node, i % LCORES);
    assert_non_null(strstr(test_replies(f->other, NULL), "-BUSY Redis is busy running a script."));
    start(f, f->other, "MULTI\r\nGET k\r\nEXEC\r\nDISCARD\r\n");
    for (unsigned i = 0; i < 20000 && test_is_waiting(f->other); i++)
        test_lcore_run(f->node, i % LCORES);
    assert_string_equal(test_replies(f->other, NULL),
                        "+OK\r\n+QUEUED\r\n-EXECABORT Transaction discarded because of: BUSY Redis "
                        "is busy running a script. You can only call SCRIPT KILL or SHUTDOWN "
                        "NOSAVE.\r\n-ERR DISCARD without MULTI\r\n");
    start(f, f->other, "SCRIPT KILL\r\n");
    assert_non_null(strstr(test_replies(f->other, NULL), "-UNKILLABLE Sorry the script already"));
}

/* A script fails at the memory limit, and its garbage does not starve the next one. */
static void test_memory_is_limited(void **state)
{
    struct fixture *f = *state;
    for (int i = 0; i < 2; i++) {
        const char *reply = eval(f->c, "local t = {} while true do t[#t + 1] = {} end", "k");
        assert_non_null(strstr(reply, "not enough memory"));
        EVAL_REPLIES(f->c, "return #string.rep('x', 3e7)", "k", ":30000000\r\n");
    }
}

/* Lua's operators create large garbage without calling collector_follow(). */
static void test_long_strings_grow(void **state)
{
    struct fixture *f = *state;
    EVAL_REPLIES(f->c,
                 "local kept = {} for i = 1, 100000 do kept[i] = {i} end "
                 "local s = string.rep('x', 1e6) for i = 1, 1000 do s = s .. 'x' end return #s",
                 "k", ":1001000\r\n");
}

static void test_flush(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c, "SCRIPT LOAD \"return 1\"\r\n",
              "$40\r\ne0e1f9fabfc9d4800c877a703b823ac0578ff8db\r\n");
    TEST_SAYS(f->other, "EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0\r\n", ":1\r\n");
    TEST_SAYS(f->c, "SCRIPT FLUSH\r\nSCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db\r\n",
              "+OK\r\n*1\r\n:0\r\n");
    TEST_SAYS(f->other, "EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0\r\n",
              "-NOSCRIPT No matching script. Please use EVAL.\r\n");
}

/* FLUSHALL and FLUSHDB wait for the other lcores in the middle of the script. */
static void test_all_keys_are_flushed(void **state)
{
    struct fixture *f = *state;
    static const char *const commands[] = {"FLUSHALL", "FLUSHDB"};
    for (unsigned i = 0; i < 2; i++) {
        char script[200];
        snprintf(script, sizeof(script),
                 "redis.call('SET', KEYS[1], 1) redis.call('%s') local left = redis.call('DBSIZE') "
                 "redis.call('SET', KEYS[1], 2) return left",
                 commands[i]);
        TEST_SAYS(f->other, "SET a 1\r\n", "+OK\r\n");
        TWICE(f->c, script, "k", ":0\r\n");
        TEST_SAYS(f->other, "EXISTS a\r\nGET k\r\n", ":0\r\n$1\r\n2\r\n");
    }
}

static void test_in_a_transaction(void **state)
{
    struct fixture *f = *state;
    TEST_SAYS(f->c,
              "MULTI\r\nSET t 1\r\nEVAL \"return redis.call('INCR', KEYS[1])\" 1 t\r\nEXEC\r\n",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:2\r\n");
}

static unsigned long_commands(struct fixture *f)
{
    TEST_SEND(f->c, "INFO slotwire\r\n");
    const char *at = strstr(test_replies(f->c, NULL), "\nlong_commands:");
    assert_non_null(at);
    return (unsigned)strtoul(at + 15, NULL, 10);
}

/* Whether a command counts as long depends on the elements that it accesses, not on the size of the
 * value. */
static void test_large_values_are_not_long_work(void **state)
{
    struct fixture *f = *state;
    EVAL_REPLIES(f->c, "for i = 1, 2000 do redis.call('RPUSH', KEYS[1], i) end", "queue",
                 "$-1\r\n");
    const char *first = "return redis.call('LMOVE', KEYS[1], KEYS[1], 'LEFT', 'RIGHT')";
    const char *all = "return #redis.call('LRANGE', KEYS[1], 0, -1)";
    EVAL_REPLIES(f->c, first, "queue", "$1\r\n1\r\n");
    EVAL_REPLIES(f->c, all, "queue", ":2000\r\n");
    unsigned before = long_commands(f);
    EVAL_REPLIES(f->c, first, "queue", "$1\r\n2\r\n");
    assert_int_equal(long_commands(f), before);
    EVAL_REPLIES(f->c, all, "queue", ":2000\r\n");
    assert_int_equal(long_commands(f), before + 1);
}

/* redis.set_repl() suppresses the propagation of the script's writes, but not of keys that expire
 * meanwhile. */
static void test_set_repl(void **state)
{
    struct fixture *f = *state;
    struct test_log *log = test_log_new(f->node);
    const char *script =
        "redis.call('SET', KEYS[1], 1) redis.set_repl(redis.%s) redis.call('SADD', KEYS[1] .. 's', "
        "1) "
        "redis.call('INCR', KEYS[1]) redis.call('GET', 'gone') redis.set_repl(redis.REPL_ALL) "
        "redis.call('DECR', KEYS[1]) return redis.replicate_commands() and 1";
    const struct {
        const char *flag, *want;
    } cases[] = {
        {"REPL_ALL", "MULTI\nSET r 1\nSADD rs 1\nINCR r\nDEL gone\nDECR r\nEXEC\n"},
        {"REPL_NONE", "MULTI\nSET r 1\nDEL gone\nDECR r\nEXEC\n"},
        {"REPL_AOF", "MULTI\nSET r 1\nDEL gone\nDECR r\nEXEC\n"}, /* the AOF is off */
        {"REPL_REPLICA", "MULTI\nSET r 1\nSADD rs 1\nINCR r\nDEL gone\nDECR r\nEXEC\n"},
        {"REPL_SLAVE", "MULTI\nSET r 1\nSADD rs 1\nINCR r\nDEL gone\nDECR r\nEXEC\n"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[1024];
        TEST_SAYS(f->c, "DEL r rs\r\nSET gone 1 PX 5\r\n", i ? ":2\r\n+OK\r\n" : ":0\r\n+OK\r\n");
        test_node_advance(f->node, 10);
        test_log_take(log);
        snprintf(text, sizeof(text), script, cases[i].flag);
        EVAL_REPLIES(f->c, text, "r", ":1\r\n");
        assert_string_equal(test_log_take(log), cases[i].want);
        TEST_SAYS(f->c, "GET r\r\n", "$1\r\n1\r\n");
    }
    EVAL_REPLIES(f->c,
                 "return redis.pcall('SET', KEYS[1], 1) and pcall(redis.set_repl, 4) and 1 or 0",
                 "r", ":0\r\n");
    test_log_free(log);
}

/* Changes to KEYS and ARGV do not outlive the run. */
static void test_arguments_are_new(void **state)
{
    static const char *const changes[] = {
        "KEYS[3] = 'x' return 1",
        "KEYS.foo = 'x' ARGV.foo = 'x' return 1",
        "KEYS[1] = nil ARGV[1] = 'x' return 1",
        "table.insert(KEYS, 1, 'x') table.insert(ARGV, 'x') return 1",
        "setmetatable(KEYS, {__index = function() return 'x' end}) return 1",
        "for i = 1, 100 do ARGV[i] = i end return 1",
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        TWICE(f->c, changes[i], "k", ":1\r\n");
        TWICE(f->c, "return {#KEYS, KEYS[1], KEYS[3] or 0, KEYS.foo or 0, #ARGV, ARGV.foo or 0}",
              "k", "*6\r\n:1\r\n$1\r\nk\r\n:0\r\n:0\r\n:0\r\n:0\r\n");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_values, setup, teardown),
        cmocka_unit_test_setup_teardown(test_arguments_are_new, setup, teardown),
        cmocka_unit_test_setup_teardown(test_undeclared_key_restarts_the_script, setup, teardown),
        cmocka_unit_test_setup_teardown(test_undeclared_keys_cost_no_loop, setup, teardown),
        cmocka_unit_test_setup_teardown(test_many_arguments, setup, teardown),
        cmocka_unit_test_setup_teardown(test_undone_values_of_all_types, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_script_is_time_sliced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors_end_a_script, setup, teardown),
        cmocka_unit_test_setup_teardown(test_globals_are_read_only, setup, teardown),
        cmocka_unit_test_setup_teardown(test_tables_select_reply_types, setup, teardown),
        cmocka_unit_test_setup_teardown(test_databases_within, setup, teardown),
        cmocka_unit_test_setup_teardown(test_texts_of_errors, setup, teardown),
        cmocka_unit_test_setup_teardown(test_errors_are_counted, setup, teardown),
        cmocka_unit_test_setup_teardown(test_shebang, setup, teardown),
        cmocka_unit_test_setup_teardown(test_arguments_survive_a_yield, setup, teardown),
        cmocka_unit_test_setup_teardown(test_script_kill, setup, teardown),
        cmocka_unit_test_setup_teardown(test_busy, setup, teardown),
        cmocka_unit_test_setup_teardown(test_memory_is_limited, setup, teardown),
        cmocka_unit_test_setup_teardown(test_long_strings_grow, setup, teardown),
        cmocka_unit_test_setup_teardown(test_flush, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_keys_are_flushed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_in_a_transaction, setup, teardown),
        cmocka_unit_test_setup_teardown(test_set_repl, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large_values_are_not_long_work, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
