/* Misbehaving scripts must neither block the lcore's other clients nor crash the node. */
#include "one_client.h"
#include "script_store.h"

static const char *eval(struct test_client *c, const char *script)
{
    char head[64];
    int len = snprintf(head, sizeof(head), "*3\r\n$4\r\nEVAL\r\n$%zu\r\n", strlen(script));
    test_stream_push(c->stream, head, (size_t)len);
    test_stream_push(c->stream, script, strlen(script));
    TEST_SEND(c, "\r\n$1\r\n0\r\n");
    return test_replies(c, NULL);
}

/* Scripts and the replies of redis-server 7.0.15. A reply without CRLF omits the suffix with the
 * script's digest and line. */
static const char *const cases[][2] = {
    {"local t={} t[1]=t return cjson.encode(t)",
     "-ERR user_script:1: Cannot serialise, excessive nesting (1001)"},
    {"local t={} local x=t for i=1,2000 do x[1]={} x=x[1] end return cjson.encode(t)",
     "-ERR user_script:1: Cannot serialise, excessive nesting (1001)"},
    {"local t={} t.a=t return cjson.encode(t)",
     "-ERR user_script:1: Cannot serialise, excessive nesting (1001)"},
    {"return cjson.decode(string.rep('[',1e6))",
     "-ERR user_script:1: Found too many nested data structures (1001) at character 1001"},
    {"return {pcall(cmsgpack.unpack,'\\129\\203\\127\\248\\0\\0\\0\\0\\0\\0\\1')}",
     "*2\r\n$-1\r\n$18\r\ntable index is NaN\r\n"},
    {"return {pcall(cmsgpack.unpack,'\\129\\192\\1')}",
     "*2\r\n$-1\r\n$18\r\ntable index is nil\r\n"},
    {"return #struct.pack('c100000000','x')",
     "-ERR user_script:1: bad argument #3 to 'pack' (string too short)"},
    {"return {load(function() return '\\27Lua' end)}", "*0\r\n"},
    {"return {loadstring('\\27Lua')}", "*0\r\n"},
    {"return redis.call()", "-ERR Please specify at least one argument for this redis lib call"},
    {"return redis.pcall()",
     "-ERR Please specify at least one argument for this redis lib call\r\n"},
    {"return redis.call({})", "-ERR Lua redis lib command arguments must be strings or integers"},
    {"return redis.call('get',{})",
     "-ERR Lua redis lib command arguments must be strings or integers"},
    {"return redis.call('get',nil)",
     "-ERR Lua redis lib command arguments must be strings or integers"},
    {"return redis.call('set','a',true)",
     "-ERR Lua redis lib command arguments must be strings or integers"},
    {"return redis.call('')", "-ERR Unknown Redis command called from script"},
    {"local t={} for i=1,8000 do t[i]=i end return redis.call('rpush','l',unpack(t))",
     "-ERR user_script:1: too many results to unpack"},
    {"local t={} for i=1,1e6 do t[i]=i end return redis.call('rpush','l',unpack(t))",
     "-ERR user_script:1: too many results to unpack"},
    {"error()", "-ERR nil"},
    {"error(nil)", "-ERR nil"},
    {"error({err='boo'})", "-boo"},
    {"error({err='bo\\r\\no'})", "-bo  o"},
    {"error({err=5})", "-5"},
    {"error(true)", "-ERR true"},
    {"error(5)", "-ERR user_script:1: 5"},
    {"error('x',0)", "-ERR x"},
    {"local function f() error('x',2) end f()", "-ERR user_script:1: x"},
    {"error('x',1e9)", "-ERR x"},
    {"error('a\\nb\\r\\nc')", "-ERR user_script:1: a b  c"},
    {"error('a\\0b')", "-ERR user_script:1: a"},
    {"error('')", "-ERR user_script:1: "},
    {"error('-FOO bar')", "-ERR user_script:1: -FOO bar"},
    {"error({err='-FOO bar'})", "--FOO bar"},
    {"local t=setmetatable({},{__index=function() error('x') end}) return t.a",
     "-ERR user_script:1: x"},
    {"return setmetatable({},{__index=function() error('x') end})", "*0\r\n"},
    {"return setmetatable({},{__call=function() error({err='X y'}) end})()", "-X y"},
    {"local function f() return 1+f() end return f()", "-ERR user_script:1: stack overflow"},
    {"local n=0 local function f() n=n+1 return (string.gsub('a','a',f)) end return f()",
     "-ERR C stack overflow"},
    {"local function f() table.sort({3,2,1},f) return true end return f()",
     "-ERR C stack overflow"},
    {"local t=setmetatable({},{}) getmetatable(t).__index=function(x,k) return x[k] end return "
     "t.a",
     "-ERR user_script:1: C stack overflow"},
    {"local t={} setmetatable(t,{__index=t}) return t.a", "-ERR user_script:1: loop in gettable"},
    {"local t=setmetatable({},{}) getmetatable(t).__tostring=function(x) return tostring(x) "
     "end return tostring(t)",
     "-ERR C stack overflow"},
    {"coroutine.yield(1)", "-ERR attempt to yield across metamethod/C-call boundary"},
    {"return {coroutine.resume(coroutine.create(function() return pcall(coroutine.yield,1) "
     "end))}",
     "*3\r\n:1\r\n$-1\r\n$50\r\nattempt to yield across metamethod/C-call boundary\r\n"},
    {"return {coroutine.resume(coroutine.create(function() return "
     "string.gsub('a','a',coroutine.yield) end))}",
     "*2\r\n$-1\r\n$50\r\nattempt to yield across metamethod/C-call boundary\r\n"},
    {"local c c=coroutine.create(function() return coroutine.resume(c) end) return "
     "{coroutine.resume(c)}",
     "*3\r\n:1\r\n$-1\r\n$31\r\ncannot resume running coroutine\r\n"},
    {"local c=coroutine.wrap(function() end) c() c()",
     "-ERR user_script:1: cannot resume dead coroutine"},
    {"return select('#',unpack({},1,1e8))", "-ERR user_script:1: too many results to unpack"},
    {"return string.char(256)", "-ERR user_script:1: bad argument #1 to 'char' (invalid value)"},
    {"return table.concat({1,{},3})",
     "-ERR user_script:1: invalid value (table) at index 2 in table for 'concat'"},
    {"return table.insert({},1,2,3)", "-ERR user_script:1: wrong number of arguments to 'insert'"},
    {"return table.sort({3,1,'x'})", "-ERR attempt to compare string with number"},
    {"local t={} t[nil]=1", "-ERR user_script:1: table index is nil"},
    {"local t={} t[0/0]=1", "-ERR user_script:1: table index is NaN"},
    {"return redis.call('eval','return 1',0)",
     "-ERR This Redis command is not allowed from script"},
    {"return redis.call('subscribe','a')", "-ERR This Redis command is not allowed from script"},
    {"return redis.call('multi')", "-ERR This Redis command is not allowed from script"},
    {"return redis.call('shutdown')", "-ERR This Redis command is not allowed from script"},
    {"return redis.call('debug','sleep',0)", "-ERR This Redis command is not allowed from script"},
    {"return redis.call('function','load','x')",
     "-ERR This Redis command is not allowed from script"},
    {"\033LuaQ", "-ERR Error compiling script (new function): user_script:1: unexpected symbol "
                 "near 'char(27)'\r\n"},
};

static void errors_are_those_of_redis(void **state)
{
    for (size_t i = 0; i < 2 * (sizeof(cases) / sizeof(cases[0])); i++) { /* each script twice */
        const char *script = cases[i / 2][0], *want = cases[i / 2][1];
        char sha[SCRIPT_SHA_LEN + 1], whole[512];
        script_digest(slice_str(script), sha);
        snprintf(whole, sizeof(whole), "%s script: %s, on @user_script:1.\r\n", want, sha);
        assert_string_equal(eval(client, script), strstr(want, "\r\n") ? want : whole);
    }
    assert_string_equal(eval(client, "return 1"), ":1\r\n");
}

/* Errors without a text, or with a metatable. Some of them crash redis-server. */
static void errors_may_be_anything(void **state)
{
    static const char *const scripts[] = {
        "error({})",
        "error({err = {}})",
        "error(setmetatable({}, {__tostring = function() while true do end end}))",
        "error(setmetatable({}, {__index = function() while true do end end, "
        "__newindex = function() while true do end end}))",
    };
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++)
        assert_non_null(strstr(eval(client, scripts[i]), "-ERR unknown error script: "));
    static const char endless[] = "return setmetatable({err = 'X y'}, {__index = function() "
                                  "while true do end end})";
    assert_string_equal(eval(client, endless), "-X y\r\n");
}

/* Other clients are served, and SCRIPT KILL aborts the script whatever errors it catches. */
static void every_script_can_be_killed(void **state)
{
    static const char *const scripts[] = {
        "while true do end",
        "while true do pcall(error) end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() while true do end end) "
        "end",
        "while true do pcall(coroutine.wrap(function() while true do end end)) end",
        "while true do coroutine.resume(coroutine.create(function() while true do end end)) end",
        "string.gsub('a', 'a', function() while true do end end)",
        "return string.find(string.rep('a', 40), string.rep('a*', 20) .. 'b')",
        "table.sort({1, 2, 3}, function() while true do end end)",
        "return setmetatable({}, {__index = function() while true do end end}).a",
        "error(setmetatable({}, {__tostring = 1}), (function() while true do end end)())",
        "local t = {} for i = 1, 60 do t = {t, t} end return t",
    };
    struct test_client *other = test_connect(node, 0);
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
        char head[64];
        snprintf(head, sizeof(head), "*3\r\n$4\r\nEVAL\r\n$%zu\r\n", strlen(scripts[i]));
        test_stream_push(client->stream, head, strlen(head));
        test_stream_push(client->stream, scripts[i], strlen(scripts[i]));
        test_stream_push(client->stream, "\r\n$1\r\n0\r\n", 9);
        while (!test_is_waiting(client))
            test_lcore_run(node, 0);
        for (int round = 0; round < 100; round++)
            test_lcore_run(node, 0);
        test_stream_push(other->stream, "ping\r\n", 6);
        test_lcore_run(node, 0);
        assert_string_equal(test_replies(other, NULL), "+PONG\r\n");
        TEST_SAYS(other, "script kill\r\n", OK);
        const char *reply = test_replies(client, NULL);
        assert_ptr_equal(strstr(reply, "-ERR Script killed by user"), reply);
    }
}

/* Runs a script and returns how often it yielded. */
static unsigned yields(const char *script)
{
    char head[64];
    unsigned count = 0;
    snprintf(head, sizeof(head), "*3\r\n$4\r\nEVAL\r\n$%zu\r\n", strlen(script));
    test_stream_push(client->stream, head, strlen(head));
    test_stream_push(client->stream, script, strlen(script));
    test_stream_push(client->stream, "\r\n$1\r\n0\r\n", 9);
    const char *reply;
    do {
        test_lcore_run(node, 0);
        count += test_is_waiting(client);
        reply = test_replies(client, NULL);
    } while (*reply == '\0');
    assert_string_equal(reply, ":1\r\n");
    return count;
}

/* Work that Lua's hooks do not see is time-sliced too. */
static void long_work_yields(void **state)
{
    test_node_job_budget(node, 0);
    assert_in_range(yields("local t = {} for i = 1, 7000 do t[i] = i end "
                           "pcall(redis.call, 'NONE', unpack(t)) return 1"),
                    20, UINT32_MAX);
    /* Few instructions, but large allocations: 1 to 32 MB. */
    assert_in_range(yields("local s = 'x' for i = 1, 25 do s = s .. s end return 1"), 5,
                    UINT32_MAX);
    static const char block[] = "do local a end ";
    enum { BLOCKS = 20000, BYTES = sizeof(block) - 1 };
    static char text[BLOCKS * BYTES + 16];
    for (unsigned i = 0; i < BLOCKS; i++)
        memcpy(text + i * BYTES, block, BYTES);
    strcpy(text + BLOCKS * BYTES, "return 1");
    assert_in_range(yields(text), 100, UINT32_MAX);
}

/* A result is either sent completely or rejected, also in the second run, which starts under
 * locks. */
static void results_are_bounded(void **state)
{
    static const char *const results[][2] = {
        {"local t = string.rep('x', 1e6) for i = 1, 60 do t = {t, t} end return t",
         "-ERR the result is larger than 512 MB\r\n"},
        {"local t = {} for i = 1, 8000 do t = {t} end return t",
         "-ERR reached lua stack limit\r\n"},
    };
    for (size_t i = 0; i < 2 * (sizeof(results) / sizeof(results[0])); i++)
        assert_string_equal(eval(client, results[i / 2][0]), results[i / 2][1]);
    static const char large[] = "local t = string.rep('x', 1e5) for i = 1, 5 do t = {t, t} end "
                                "return t";
    char *reply = strdup(eval(client, large));
    assert_int_equal(strlen(reply), 31 * 4 + 32 * (9 + 100000 + 2));
    assert_string_equal(eval(client, large), reply);
    free(reply);
}

/* The deepest nesting that 0.4.0 accepts. */
static void a_result_may_be_nested_deeply(void **state)
{
    enum { ARRAYS = 7989 };
    char text[80];
    sprintf(text, "local t = {} for i = 2, %d do t = {t} end return t", ARRAYS);
    assert_int_equal(strlen(eval(client, text)), ARRAYS * strlen("*1\r\n"));
}

/* A script runs to completion after its client disconnects, as in Redis. */
static void a_script_outlives_its_client(void **state)
{
    static const char text[] = "eval \"for i = 1, 1e6 do end redis.call('set', 'k', 'v')\" 0\r\n";
    struct test_client *gone = test_connect(node, 0);
    test_stream_push(gone->stream, text, sizeof(text) - 1);
    while (!test_is_waiting(gone))
        test_lcore_run(node, 0);
    test_stream_reset(gone->stream);
    test_node_run(node);
    SAYS("get k", ONE("v"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(errors_are_those_of_redis),     TEST(errors_may_be_anything),
        TEST(every_script_can_be_killed),    TEST(long_work_yields),
        TEST(a_script_outlives_its_client),  TEST(results_are_bounded),
        TEST(a_result_may_be_nested_deeply),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
