/* A script has its caller's permissions, and leaves no state for other scripts. */
#include "one_client.h"

#define READ_ONLY "Attempt to modify a readonly table"

__attribute__((format(printf, 2, 3))) static const char *request(struct test_client *c,
                                                                 const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    assert_in_range(len, 1, sizeof(text) - 1);
    test_send(c, text, (size_t)len);
    TEST_SEND(c, "\r\n");
    return test_replies(c, NULL);
}

static const char *by_eval(struct test_client *c, const char *code)
{
    return request(c, "EVAL \"%s\" 0", code);
}

static const char *by_function(struct test_client *c, const char *code)
{
    assert_string_equal(request(client,
                                "FUNCTION LOAD REPLACE \"#!lua name=l\\n"
                                "redis.register_function('f', function() %s end)\"",
                                code),
                        ONE("l"));
    return request(c, "FCALL f 0");
}

static const char *(*const ways[])(struct test_client *, const char *) = {by_eval, by_function};

static void assert_contains(const char *reply, const char *want, const char *code)
{
    if (!strstr(reply, want))
        fail_msg("%s\nreplied %s\ninstead of %s", code, reply, want);
}

static struct test_client *limited_client(void)
{
    struct test_client *c = test_connect(node, 0);
    SAYS("ACL SETUSER ann reset on >a ~a* ~0.1 %R~ro &news +eval +fcall +get +set "
         "+mset +sort +publish +object|encoding (~h +hset)",
         OK);
    TEST_SAYS(c, "AUTH ann a\r\n", OK);
    return c;
}

/* The expected replies are those of redis-server. */
static void test_acl_check_cmd(void **state)
{
    static const char *const cases[][2] = {
        {"'get','a1'", ":1"},
        {"'GET','b'", NIL},
        {"'del','a1'", NIL},
        {"'get','ro'", ":1"},
        {"'set','ro','v'", NIL},
        {"'mset','a1',1,'a2',2", ":1"},
        {"'mset','a1',1,'b',2", NIL},
        {"'hset','h','f','v'", ":1"},
        {"'hset','a1','f','v'", NIL},
        {"'publish','news','m'", ":1"},
        {"'publish','other','m'", NIL},
        {"'object','encoding','a1'", ":1"},
        {"'object','encoding','b'", NIL},
        {"'object','freq','a1'", NIL},
        {"'get',0.1", ":1"},
        {"'get'", ":1"},
        {"'del'", NIL},
        {"'sort'", ":1"},
        {"'publish'", ":1"},
        {"'object','encoding'", ":1"},
        {"'mset','b'", NIL},
        {"'get','a1','b'", ":1"},
        {"'object','nonsense'", "-ERR Invalid command passed to redis.acl_check_cmd()"},
        {"'nonsense'", "-ERR Invalid command passed to redis.acl_check_cmd()"},
        {"'get',{}", "-ERR Lua redis lib command arguments must be strings or integers"},
        {"", "-ERR Please specify at least one argument for this redis lib call"},
    };
    struct test_client *limited = limited_client();
    for (size_t way = 0; way < count_of(ways); way++) {
        for (size_t i = 0; i < count_of(cases); i++) {
            char code[128];
            snprintf(code, sizeof(code), "return redis.acl_check_cmd(%s)", cases[i][0]);
            assert_contains(ways[way](limited, code), cases[i][1], code);
            assert_contains(ways[way](client, code), *cases[i][1] == '-' ? cases[i][1] : ":1",
                            code);
        }
    }
    SAYS("ACL LOG", "*0\r\n");
}

static void test_shared_tables_stay_read_only(void **state)
{
    static const char *const tables[] = {"_G",
                                         "redis",
                                         "server",
                                         "os",
                                         "string",
                                         "table",
                                         "math",
                                         "coroutine",
                                         "cjson",
                                         "cmsgpack",
                                         "struct",
                                         "bit",
                                         "getmetatable('')",
                                         "getmetatable(_G)"};
    static const char *const writes[] = {
        "error(t)",
        "coroutine.wrap(function() error(t) end)()",
        "t.line = 42",
        "rawset(t, 'line', 42)",
        "table.insert(t, 42)",
        "setmetatable(t, {})",
    };
    char code[256];
    for (size_t way = 0; way < count_of(ways); way++) {
        for (size_t t = 0; t < count_of(tables); t++) {
            for (size_t w = 0; w < count_of(writes); w++) {
                snprintf(code, sizeof(code), "local t = %s %s", tables[t], writes[w]);
                assert_contains(ways[way](client, code), READ_ONLY, code);
            }
            snprintf(code, sizeof(code), "local t = %s return t.line or t.source", tables[t]);
            const char *reply = ways[way](client, code);
            assert_true(strcmp(reply, NIL) == 0 || strstr(reply, "nonexistent global variable"));
        }
        assert_contains(ways[way](client, "line = 42"), READ_ONLY, "line = 42");
        assert_contains(ways[way](client, "loadstring('line = 42')()"), READ_ONLY, "loadstring");
    }
}

/* Scripts see the error handler, as in Redis. */
static void test_the_error_handler_takes_any_arguments(void **state)
{
    assert_contains(by_eval(client, "return __redis__err__handler(math)"), READ_ONLY, "math");
    assert_string_equal(by_eval(client, "return math.line"), NIL);
    assert_string_equal(by_eval(client, "return __redis__err__handler()"), "-ERR nil\r\n");
}

/* A command with many keys yields to other scripts while its keys are hashed. If it is then
 * rejected, its script must still continue with its own arguments and user. */
static void test_a_refused_call_continues_as_itself(void **state)
{
    static const char slow[] =
        "EVAL \"local t = {} for i = 1, 7000 do t[i] = 'a' .. i end "
        "local refused = redis.pcall('mset', unpack(t)).err "
        "return {refused:sub(1, 3), ARGV[1], redis.acl_check_cmd('del', 'a')}"
        "\" 0 mine\r\n";
    static const char other[] = "EVAL \"return 1\" 0 other\r\n";
    struct test_client *limited = limited_client();
    SAYS("EVAL \"return 1\" 0 other", ":1\r\n");
    SAYS("SET a1 v", OK);
    test_node_config(node, "maxmemory", "1");
    test_node_job_budget(node, 0);
    test_stream_push(limited->stream, slow, sizeof(slow) - 1);
    for (int i = 0; i < 1000; i++) {
        test_lcore_run(node, 0);
        test_stream_push(client->stream, other, sizeof(other) - 1);
    }
    test_node_run(node);
    assert_string_equal(test_replies(limited, NULL), "*3\r\n$3\r\nOOM\r\n$4\r\nmine\r\n" NIL);
}

/* Two scripts take turns, in the script itself, in nested calls and in coroutines. Each keeps its
 * own KEYS and ARGV, with its changes to them, and its own replies. */
static void test_suspended_scripts_keep_their_arguments(void **state)
{
    static const char code[] = "local key, wrong = KEYS[1], 0 ARGV.mark = key "
                               "local function check() for i = 1, 2000 do "
                               "if KEYS[1] ~= key or ARGV[1] ~= key or ARGV.mark ~= key or "
                               "redis.call('get', key) ~= key then wrong = wrong + 1 end end end "
                               "check() pcall(pcall, check) "
                               "coroutine.wrap(function() check() coroutine.wrap(check)() end)() "
                               "return {wrong, ARGV[1]}";
    struct test_client *clients[] = {client, test_connect(node, 0)};
    SAYS("MSET a a b b", OK);
    /* After its first run, the script no longer needs the whole keyspace. */
    assert_string_equal(request(client, "EVAL \"%s\" 1 a a", code), "*2\r\n:0\r\n" ONE("a"));
    test_node_job_budget(node, 0);
    for (int i = 0; i < 2; i++) {
        char text[512];
        int len = snprintf(text, sizeof(text), "EVAL \"%s\" 1 %c %c\r\n", code, 'a' + i, 'a' + i);
        test_stream_push(clients[i]->stream, text, (size_t)len);
    }
    test_node_run(node);
    assert_string_equal(test_replies(clients[0], NULL), "*2\r\n:0\r\n" ONE("a"));
    assert_string_equal(test_replies(clients[1], NULL), "*2\r\n:0\r\n" ONE("b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_acl_check_cmd, setup, teardown),
        cmocka_unit_test_setup_teardown(test_shared_tables_stay_read_only, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_error_handler_takes_any_arguments, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_refused_call_continues_as_itself, setup, teardown),
        cmocka_unit_test_setup_teardown(test_suspended_scripts_keep_their_arguments, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
