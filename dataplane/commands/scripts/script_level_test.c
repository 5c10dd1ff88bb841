/* What scripts see of later Redis versions and of Valkey. */
#include "one_client.h"
#include "test_log.h"

#define EVAL(code, want) SAYS("EVAL \"" code "\" 0", want)
#define TRUE ":1\r\n"

/* Both tables have the version: in scripts, in functions and in libraries that are loading. */
static void both_tables_have_the_version(void **state)
{
    static const char want[] = "*2\r\n$5\r\n7.4.7\r\n:459783\r\n";
    SAYS("FUNCTION LOAD \"#!lua name=a\\nredis.register_function('running', function() "
         "return {server.REDIS_VERSION, redis.REDIS_VERSION_NUM} end)\"",
         ONE("a"));
    EVAL("return {redis.REDIS_VERSION, server.REDIS_VERSION_NUM}", want);
    SAYS("FCALL running 0", want);
    SAYS("FUNCTION LOAD REPLACE \"#!lua name=b\\nlocal v = {server.REDIS_VERSION, "
         "redis.REDIS_VERSION_NUM} server.register_function('loaded', function() return v end)\"",
         ONE("b"));
    SAYS("FCALL loaded 0", want);
}

static void only_server_has_valkeys_constants(void **state)
{
    EVAL("return server.call('ECHO', server.SERVER_NAME)", "$8\r\nslotwire\r\n");
    EVAL("return {server.VALKEY_VERSION, server.VALKEY_VERSION_NUM}",
         "*2\r\n$5\r\n7.2.5\r\n:459269\r\n");
    EVAL("return redis.SERVER_NAME or redis.VALKEY_VERSION", NIL);
    SAYS("FUNCTION LOAD \"#!lua name=a\\nlocal name = server.SERVER_NAME "
         "server.register_function('f', function() return server.call('ECHO', name) end)\"",
         ONE("a"));
    SAYS("FCALL f 0", "$8\r\nslotwire\r\n");
}

static void os_has_only_a_clock(void **state)
{
    EVAL("local r = {} for name in pairs(os) do r[#r + 1] = name end return r",
         "*1\r\n$5\r\nclock\r\n");
    EVAL("local start = os.clock() repeat until os.clock() > start return 1", TRUE);
}

#define TIME_ADVANCES                                                                 \
    "local function now() return table.concat(redis.call('TIME'), ' ') end "          \
    "local first, start = now(), os.clock() repeat until os.clock() > start + 0.002 " \
    "return now() ~= first"

static void time_is_frozen_for_one_run(void **state)
{
    char first[64];
    TEST_SEND(client, "EVAL \"return redis.call('TIME')\" 0\r\n");
    snprintf(first, sizeof(first), "%s", test_replies(client, NULL));
    EVAL(TIME_ADVANCES, NIL);
    EVAL(TIME_ADVANCES, NIL); /* starts under locks */
    TEST_SEND(client, "EVAL \"return redis.call('TIME')\" 0\r\n");
    assert_string_not_equal(test_replies(client, NULL), first);
}

static void blocking_commands_return_immediately(void **state)
{
    static const char forbidden[] = "-ERR This Redis command is not allowed from script\r\n";
    struct test_log *log = test_log_new(node);
    EVAL("return redis.pcall('BLPOP', 'l', 0)", NIL);
    EVAL("return redis.pcall('WAIT', 1, 0)", ":0\r\n");
    EVAL("return redis.pcall('WAITAOF', 0, 1, 0)", "*2\r\n:0\r\n:0\r\n");
    EVAL("return redis.pcall('SUBSCRIBE', 'c')", forbidden);
    SAYS("RPUSH l a", TRUE);
    (void)test_log_take(log);
    EVAL("return redis.call('BLPOP', 'l', 0)[2]", ONE("a"));
    const char *propagated = test_log_take(log);
    assert_non_null(strstr(propagated, "LPOP l\n"));
    assert_null(strstr(propagated, "BLPOP"));
    test_log_free(log);
}

/* The second run pops under locks, reaches for an undeclared key, and is rolled back and rerun. */
static void blocking_commands_are_rolled_back(void **state)
{
#define POPS                                                                                \
    "EVAL \"redis.call('BLPOP', KEYS[1], 0) redis.call('BZPOPMIN', KEYS[2], 0) "            \
    "redis.call('BLMOVE', KEYS[1], KEYS[3], 'LEFT', 'LEFT', 0) redis.call('GET', ARGV[1]) " \
    "return {redis.call('LLEN', KEYS[1]), redis.call('ZCARD', KEYS[2]), "                   \
    "redis.call('LLEN', KEYS[3])}\" 4 l z moved s "
    SAYS("RPUSH l a b c d e f", ":6\r\n");
    SAYS("ZADD z 1 a 2 b 3 c", ":3\r\n");
    SAYS(POPS "s", "*3\r\n:4\r\n:2\r\n:1\r\n");
    SAYS(POPS "undeclared", "*3\r\n:2\r\n:1\r\n:2\r\n");
}

static void numbers_are_passed_in_shortest_form(void **state)
{
#define NUMBERS                                                                   \
    "local z = 0 redis.call('DEL', 'l') redis.call('RPUSH', 'l', 0.1, 2^62, -z) " \
    "return table.concat(redis.call('LRANGE', 'l', 0, -1), ' ')"
    EVAL(NUMBERS, "$25\r\n0.1 4611686018427387904 0\r\n");
}

/* The expected texts are those of Redis 8.8. */
static void cjson_keeps_empty_arrays_on_request(void **state)
{
    EVAL("return cjson.encode(cjson.decode('[[],{}]'))", "$7\r\n[{},{}]\r\n");
    EVAL("return cjson.decode_array_with_array_mt(true)", TRUE);
    EVAL("return cjson.encode(cjson.decode('[[],{}]'))", "$7\r\n[[],{}]\r\n");
    EVAL("local t = cjson.decode('[1]') t.x = 2 t[30] = 3 return cjson.encode(t)", "$3\r\n[1]\r\n");
    EVAL("return cjson.encode(setmetatable({}, {__is_cjson_array = true}))", "$2\r\n[]\r\n");
    EVAL("return cjson.encode(setmetatable({}, {__is_cjson_array = false}))", "$2\r\n{}\r\n");
    /* A script cannot change the metatable for later ones. */
    EVAL("local mt = getmetatable(cjson.decode('[]')) "
         "return {pcall(function() mt.__is_cjson_array = nil end) or pcall(rawset, mt, 'x', 1), "
         "mt.__is_cjson_array, cjson.encode(setmetatable({}, mt))}",
         "*3\r\n" NIL TRUE "$2\r\n[]\r\n");
    EVAL("return cjson.encode(cjson.decode('[]'))", "$2\r\n[]\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(both_tables_have_the_version, setup, teardown),
        cmocka_unit_test_setup_teardown(only_server_has_valkeys_constants, setup, teardown),
        cmocka_unit_test_setup_teardown(os_has_only_a_clock, setup, teardown),
        cmocka_unit_test_setup_teardown(time_is_frozen_for_one_run, setup, teardown),
        cmocka_unit_test_setup_teardown(blocking_commands_return_immediately, setup, teardown),
        cmocka_unit_test_setup_teardown(blocking_commands_are_rolled_back, setup, teardown),
        cmocka_unit_test_setup_teardown(numbers_are_passed_in_shortest_form, setup, teardown),
        cmocka_unit_test_setup_teardown(cjson_keeps_empty_arrays_on_request, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
