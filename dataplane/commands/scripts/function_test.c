/* Function libraries. The expected replies are those of redis-server 7.0.15. */
#include "functions.h"
#include "one_client.h"

/* FUNCTION DUMP payloads from redis-server, with no library and with one. */
#define NONE "\"\\x0a\\x00]\\x9b\\\\@\\x0f\\x7f\\xa2\\xda\""
#define LIB                                                           \
    "\"\\xf5@D#!lua name=lib\\x0a"                                    \
    "redis.register_function('f', function() return 1 end)\\x0a\\x00" \
    "\\xaf\\xecJ\\xc1\\x0d\\xc9\\x0c\\xa3\""
#define LISTED_AS(name) \
    "$12\r\nlibrary_name\r\n" name "$6\r\nengine\r\n$3\r\nLUA\r\n$9\r\nfunctions\r\n"
#define LISTED                 \
    LISTED_AS("$3\r\nlib\r\n") \
    "*1\r\n*6\r\n$4\r\nname\r\n$1\r\nf\r\n$11\r\ndescription\r\n" NIL "$5\r\nflags\r\n*0\r\n"
#define CODE "#!lua name=lib\nredis.register_function('f', function() return 1 end)"

/* redis-cli --cluster add-node sends this empty payload. */
static void no_library_is_restored(void **state)
{
    SAYS("function list", "*0\r\n");
    SAYS("function restore " NONE, OK);
    SAYS("function list", "*0\r\n");
}

static void a_library_is_restored(void **state)
{
    SAYS("function restore " LIB, OK);
    SAYS("function list", "*1\r\n*6\r\n" LISTED);
    SAYS("function list withcode libraryname L?b",
         "*1\r\n*8\r\n" LISTED "$12\r\nlibrary_code\r\n$68\r\n" CODE "\r\n");
    SAYS("function list libraryname x*", "*0\r\n");
    SAYS("function restore " LIB, "-ERR Library lib already exists\r\n");
    SAYS("function restore " LIB " append", "-ERR Library lib already exists\r\n");
    SAYS("function restore " LIB " replace", OK);
    SAYS("function list", "*1\r\n*6\r\n" LISTED);
    SAYS("function restore " NONE " flush", OK);
    SAYS("function list", "*0\r\n");
    SAYS("function restore " LIB " flush", OK);
    SAYS("function flush async", OK);
    SAYS("function list", "*0\r\n");
}

/* redis-cli --cluster add-node copies the libraries with FUNCTION DUMP. The expected bytes are
 * those of redis-server. */
static void dump_matches_redis(void **state)
{
    static const char none[] = "$10\r\n\x0a\x00]\x9b\\@\x0f\x7f\xa2\xda\r\n";
    static const char one[] = "$81\r\n\xf5@D" CODE "\x0a\x00\xaf\xecJ\xc1\x0d\xc9\x0c\xa3\r\n";
    size_t len;
    TEST_SEND(client, "function dump\r\n");
    assert_memory_equal(test_replies(client, &len), none, sizeof(none));
    assert_int_equal(len, sizeof(none) - 1);
    SAYS("function restore " LIB, OK);
    TEST_SEND(client, "function dump\r\n");
    assert_memory_equal(test_replies(client, &len), one, sizeof(one));
    assert_int_equal(len, sizeof(one) - 1);
}

static void bad_arguments_are_rejected(void **state)
{
    static const char wrong[] = "-ERR DUMP payload version or checksum are wrong\r\n";
    SAYS("function restore x", wrong);
    SAYS("function restore \"\"", wrong);
    SAYS("function restore " LIB " now",
         "-ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.\r\n");
    SAYS("function restore " LIB " replace x", "-ERR unknown subcommand or wrong number of "
                                               "arguments for 'restore'. Try FUNCTION HELP.\r\n");
    SAYS("function list all", "-ERR Unknown argument all\r\n");
    SAYS("function list libraryname", "-ERR library name argument was not given\r\n");
    SAYS("function flush now", "-ERR FUNCTION FLUSH only supports SYNC|ASYNC option\r\n");
    SAYS("function list", "*0\r\n");
}

/* ---- functions ---- */

#define LOAD(code) "function load replace \"#!lua name=lib\\n" code "\""
#define LOADED "$3\r\nlib\r\n"

static void a_function_is_called(void **state)
{
    SAYS(LOAD("redis.register_function('f', function(keys, args) "
              "redis.call('set', keys[1], args[1]) return #keys + #args end)"),
         LOADED);
    SAYS("fcall f 1 k v", ":2\r\n");
    SAYS("fcall F 1 k w", ":2\r\n");
    SAYS("get k", ONE("w"));
    SAYS("fcall g 0", "-ERR Function not found\r\n");
    SAYS("fcall f x", "-ERR Bad number of keys provided\r\n");
    SAYS("fcall f 1", "-ERR Number of keys can't be greater than number of args\r\n");
    SAYS("fcall f -1", "-ERR Number of keys can't be negative\r\n");
    SAYS("fcall_ro f 1 k v",
         "-ERR Can not execute a script with write flag using *_ro command.\r\n");
    SAYS("function stats",
         "*4\r\n$14\r\nrunning_script\r\n" NIL "$7\r\nengines\r\n*2\r\n$3\r\nLUA\r\n"
         "*4\r\n$15\r\nlibraries_count\r\n:1\r\n$15\r\nfunctions_count\r\n:1\r\n");
    SAYS("function delete lib", OK);
    SAYS("function delete lib", "-ERR Library not found\r\n");
    SAYS("fcall f 1 k v", "-ERR Function not found\r\n");
}

/* A library's local variables persist between calls, also when another library is loaded. */
static void a_library_has_a_state(void **state)
{
    SAYS(LOAD("local n = 0 redis.register_function('f', function() n = n + 1 return n end)"),
         LOADED);
    SAYS("fcall f 0", ":1\r\n");
    SAYS("fcall f 0", ":2\r\n");
    SAYS("function load \"#!lua name=b\\nredis.register_function('g', function() end)\"", ONE("b"));
    SAYS("fcall f 0", ":3\r\n");
}

static void flags_are_kept(void **state)
{
    SAYS(LOAD("redis.register_function{function_name='f', description='d', flags={'no-writes'}, "
              "callback=function() return redis.call('set', 'a', 'b') end}"),
         LOADED);
    SAYS("function list",
         "*1\r\n*6\r\n" LISTED_AS("$3\r\nlib\r\n") "*1\r\n*6\r\n$4\r\nname\r\n$1\r\nf\r\n$"
                                                   "11\r\ndescription\r\n" ONE(
                                                       "d") "$5\r\nflags\r\n*1\r\n+no-writes\r\n");
    SAYS("fcall f 0", "-ERR Write commands are not allowed from read-only scripts. script: f, on "
                      "@user_function:2.\r\n");
    SAYS("fcall_ro f 0",
         "-ERR Write commands are not allowed from read-only scripts. script: f, on "
         "@user_function:2.\r\n");
}

/* A loading library sees only the registration API, and its functions do not see EVAL's globals. */
static void library_environment_is_restricted(void **state)
{
    static const char *const errors[][2] = {
        {"x = 1", "ERR user_function:2: Attempt to modify a readonly table"},
        {"redis.x = 1", "ERR user_function:2: Attempt to modify a readonly table"},
        {"redis.call('ping')",
         "ERR user_function:2: Script attempted to access nonexistent global variable 'call'"},
        {"local s = string",
         "ERR user_function:2: Script attempted to access nonexistent global variable 'string'"},
        {"redis.register_function()", "ERR wrong number of arguments to redis.register_function"},
        {"redis.register_function('a-b', function() end)",
         "ERR Library names can only contain letters, numbers, or underscores(_) and must be at "
         "least one character long"},
        {"redis.register_function{function_name='a'}",
         "ERR redis.register_function must get a callback argument"},
        {"redis.register_function{flags={'x'}}", "ERR unknown flag given"},
        {"while true do end", "ERR FUNCTION LOAD timeout"},
    };
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        char line[256], want[256];
        snprintf(line, sizeof(line), "function load \"#!lua name=a\\n%s\"\r\n", errors[i][0]);
        snprintf(want, sizeof(want), "-ERR Error registering functions: %s\r\n", errors[i][1]);
        test_send(client, line, strlen(line));
        assert_string_equal(test_replies(client, NULL), want);
    }
    SAYS("function list", "*0\r\n");
    SAYS("eval \"return 1\" 1 a b", ":1\r\n");
    SAYS(LOAD("redis.register_function('f', function() return KEYS end)"), LOADED);
    SAYS("fcall f 1 k", "-ERR user_function:2: Script attempted to access nonexistent global "
                        "variable 'KEYS' script: f, on @user_function:2.\r\n");
    SAYS(LOAD("redis.register_function('f', function() return type(redis.register_function) end)"),
         LOADED);
    SAYS("fcall f 0", "$3\r\nnil\r\n");
}

static void invalid_libraries_are_rejected(void **state)
{
    SAYS(LOAD("redis.register_function('f', function() end)"), LOADED);
    SAYS("function load x", "-ERR Missing library metadata\r\n");
    SAYS("function load x y", "-ERR Unknown option given: x\r\n");
    SAYS("function load \"#!js name=a\\n\"", "-ERR Engine 'js' not found\r\n");
    SAYS("function load \"#!lua name=a\\n\"", "-ERR No functions registered\r\n");
    SAYS("function load \"#!lua name=a\\n(\"", "-ERR Error compiling function: user_function:2: "
                                               "unexpected symbol near '<eof>'\r\n");
    SAYS("function load \"#!lua name=lib\\n\"", "-ERR Library 'lib' already exists\r\n");
    SAYS("function load \"#!lua name=a\\nredis.register_function('F', function() end)\"",
         "-ERR Function F already exists\r\n");
    SAYS("fcall f 0", NIL);
    SAYS(LOAD("nonsense"), "-ERR Error compiling function: user_function:2: '=' expected near "
                           "'<eof>'\r\n");
    SAYS("fcall f 0", NIL);
}

/* Each lcore compiles the libraries itself, and again after they change. */
static void each_lcore_compiles_the_libraries(void **state)
{
    test_node_free(node);
    node = test_node_new(2);
    struct test_client *a = test_connect(node, 0), *b = test_connect(node, 1);
    TEST_SAYS(a, LOAD("redis.register_function('f', function() return 1 end)") "\r\n", LOADED);
    TEST_SAYS(b, "fcall f 0\r\n", ":1\r\n");
    TEST_SAYS(b, LOAD("redis.register_function('f', function() return 2 end)") "\r\n", LOADED);
    TEST_SAYS(a, "fcall f 0\r\n", ":2\r\n");
    TEST_SAYS(b, "function flush\r\n", OK);
    TEST_SAYS(a, "fcall f 0\r\n", "-ERR Function not found\r\n");
}

/* MONITOR shows the FCALL first, then the commands that the function called. */
static void monitor_shows_all(void **state)
{
    struct test_client *monitor = test_connect(node, 0);
    SAYS(LOAD("redis.register_function('f', function(keys) return redis.call('get', keys[1]) end)"),
         LOADED);
    TEST_SAYS(monitor, "monitor\r\n", OK);
    for (int i = 0; i < 2; i++) {
        SAYS("fcall f 1 k", NIL);
        const char *lines = test_replies(monitor, NULL);
        const char *call = strstr(lines, "\"fcall\" \"f\" \"1\" \"k\"\r\n");
        const char *get = strstr(lines, " [0 lua] \"get\" \"k\"\r\n");
        assert_non_null(call);
        assert_non_null(get);
        assert_true(call < get);
    }
}

static void monitor_shows_calls_that_fail_to_start(void **state)
{
    static const char *const calls[][2] = {
        {"fcall missing 0", "\"fcall\" \"missing\" \"0\""},
        {"fcall f -1", "\"fcall\" \"f\" \"-1\""},
        {"fcall_ro f 0", "\"fcall_ro\" \"f\" \"0\""},
        {"evalsha abc 0", "\"evalsha\" \"abc\" \"0\""},
        {"evalsha 0123456789012345678901234567890123456789 0", "\"evalsha\" \"0123"},
        {"eval return x", "\"eval\" \"return\" \"x\""},
        {"eval ( 0", "\"eval\" \"(\" \"0\""},
    };
    test_node_free(node);
    node = test_node_new(2);
    client = test_connect(node, 0);
    struct test_client *monitor = test_connect(node, 0);
    SAYS(LOAD("redis.register_function('f', function() return 1 end)"), LOADED);
    TEST_SAYS(monitor, "monitor\r\n", OK);
    for (size_t i = 0; i < count_of(calls); i++) {
        /* The other lcore defers its first FCALL to compile the library. */
        struct test_client *caller = test_connect(node, 1);
        test_send(caller, calls[i][0], strlen(calls[i][0]));
        TEST_SEND(caller, "\r\n");
        assert_int_equal(*test_replies(caller, NULL), '-');
        const char *lines = test_replies(monitor, NULL);
        assert_non_null(strstr(lines, calls[i][1]));
        assert_string_equal(strchr(lines, '\r'), "\r\n"); /* one line */
    }
}

#define QUOTED "#!lua name=\"lib\"\nredis.register_function('f', function() return 1 end)"

static void the_name_may_be_quoted(void **state)
{
    SAYS("function load \"#!lua name=\\\"lib\\\"\\nredis.register_function('f', function() end)\"",
         LOADED);
    SAYS("function load \"#!lua name=lib\\nredis.register_function('g', function() end)\"",
         "-ERR Library 'lib' already exists\r\n");
    SAYS("function delete lib", OK);
    /* As if replicated from a primary. */
    const struct slice load[] = {slice_str("FUNCTION"), slice_str("LOAD"), slice_str(QUOTED)};
    assert_true(functions_apply_node(test_node_shared(node)->persistence, load, 3));
    SAYS("fcall f 0", ":1\r\n");
    /* Through the RDB loader. */
    size_t len;
    char dump[256];
    TEST_SEND(client, "function dump\r\n");
    const char *reply = test_replies(client, &len);
    assert_in_range(len, 1, sizeof(dump));
    memcpy(dump, reply, len);
    SAYS("function delete lib", OK);
    TEST_SEND(client, "*3\r\n$8\r\nfunction\r\n$7\r\nrestore\r\n");
    test_send(client, dump, len);
    assert_string_equal(test_replies(client, NULL), OK);
    SAYS("fcall f 0", ":1\r\n");
    SAYS("function delete lib", OK);
}

/* Sends text without waiting for the command to finish. */
static void begin(struct test_client *c, const char *text)
{
    test_stream_push(c->stream, text, strlen(text));
    for (unsigned i = 0; i < 200; i++)
        test_lcore_run(node, i % 2);
}

static void a_function_is_killed(void **state)
{
    test_node_free(node);
    node = test_node_new(2);
    struct test_client *a = test_connect(node, 0), *b = test_connect(node, 1);
    TEST_SAYS(a, LOAD("redis.register_function('f', function() while true do end end)") "\r\n",
              LOADED);
    TEST_SAYS(b, "function list libraryname x\r\nfunction kill\r\n",
              "*0\r\n-NOTBUSY No scripts in execution right now.\r\n");
    begin(a, "fcall f 1 k\r\n");
    assert_true(test_is_waiting(a));
    begin(b, "function stats\r\n");
    assert_non_null(strstr(test_replies(b, NULL),
                           "$4\r\nname\r\n$1\r\nf\r\n$7\r\ncommand\r\n*4\r\n$5\r\nfcall\r\n"));
    begin(b, "script kill\r\n");
    assert_non_null(strstr(test_replies(b, NULL), "You can only call FUNCTION KILL"));
    TEST_SAYS(b, "function kill\r\n", OK);
    assert_non_null(strstr(test_replies(a, NULL), "-ERR Script killed by user"));
}

/* The BUSY error names FUNCTION KILL, and a function that has written cannot be killed. */
static void a_function_is_busy(void **state)
{
    struct test_client *other = test_connect(node, 0);
    test_node_config(node, "busy-reply-threshold", "10");
    SAYS(LOAD("redis.register_function('f', function(keys) redis.call('set', keys[1], 1) "
              "for i = 1, 1e7 do end end)"),
         LOADED);
    static const char call[] = "fcall f 1 k\r\n", get[] = "get k\r\n";
    test_stream_push(client->stream, call, sizeof(call) - 1);
    while (!test_is_waiting(client))
        test_lcore_run(node, 0);
    test_stream_push(other->stream, get, sizeof(get) - 1);
    test_lcore_run(node, 0);
    test_node_advance(node, 20);
    while (test_is_waiting(other))
        test_lcore_run(node, 0);
    static const char *const busy = "-BUSY Redis is busy running a script. You can only call "
                                    "FUNCTION KILL or SHUTDOWN NOSAVE.\r\n";
    assert_string_equal(test_replies(other, NULL), busy);
    test_stream_push(other->stream, "shutdown\r\n", 10);
    test_lcore_run(node, 0);
    assert_string_equal(test_replies(other, NULL), busy);
    static const char kill[] = "function kill\r\nscript kill\r\n";
    static const char *const unkillable =
        "-UNKILLABLE Sorry the script already executed write commands against the dataset. You can "
        "either wait the script termination or kill the server in a hard way using the SHUTDOWN "
        "NOSAVE command.\r\n";
    test_stream_push(other->stream, kill, sizeof(kill) - 1);
    test_lcore_run(node, 0);
    const char *replies = test_replies(other, NULL);
    size_t length = strlen(unkillable);
    assert_memory_equal(replies, unkillable, length);
    assert_string_equal(replies + length, unkillable);
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), NIL);
    TEST_SAYS(other, "get k\r\n", ONE("1"));
}

/* The reply keeps its announced length: deleted elements become nulls. */
static void a_result_changes_while_it_is_replied(void **state)
{
    struct test_client *other = test_connect(node, 0);
    size_t len;
    static const char all[] = "fcall all 0\r\n", drop[] = "fcall fill 0\r\n";
    SAYS(LOAD("local t = {} redis.register_function('all', function() return {map = t} end) "
              "redis.register_function('fill', function(keys, args) "
              "for i = 1, 1e5 do t[i] = args[1] and i end end)"),
         LOADED);
    /* Once both functions are known as clean, they run concurrently. */
    for (int i = 0; i < 2; i++) {
        SAYS("fcall fill 0 1", NIL);
        TEST_SEND(client, "fcall all 0\r\n");
        test_replies(client, &len);
    }
    test_stream_push(client->stream, all, sizeof(all) - 1);
    while (!test_is_waiting(client))
        test_lcore_run(node, 0);
    test_stream_push(other->stream, drop, sizeof(drop) - 1);
    test_node_run(node);
    const char *reply = test_replies(client, &len);
    assert_memory_equal(reply, "*200000\r\n", 9);
    unsigned lines = 0;
    /* Under AddressSanitizer, strstr() would read the rest of the reply in each call. */
    for (const char *at = reply; *at != '\0'; at++)
        lines += at[0] == '\r' && at[1] == '\n';
    assert_int_equal(lines, 200001);
}

/* Deleting a library frees the memory that it has accumulated. */
static void deleting_a_library_frees_its_memory(void **state)
{
    static const char text[] = "eval \"return #string.rep('x', 3e7)\" 0\r\n";
    SAYS(LOAD("local t = {} redis.register_function('f', function() "
              "while true do t[#t + 1] = {} end end)"),
         LOADED);
    SAYS("fcall f 0", "-ERR Error running script f, not enough memory\r\n");
    TEST_SEND(client, text);
    assert_non_null(strstr(test_replies(client, NULL), "not enough memory"));
    SAYS("function flush", OK);
    TEST_SAYS(client, text, ":30000000\r\n");
}

/* The functions and flags of a library from a file or a primary are known before any lcore has
 * compiled it. */
static void replicated_functions_are_known_immediately(void **state)
{
    struct node *shared = test_node_shared(node);
    const struct slice load[] = {
        slice_str("FUNCTION"), slice_str("LOAD"),
        slice_str(
            "#!lua name=a\nredis.register_function{function_name='Reads', flags={'no-writes'},"
            "callback=function() return redis.call('DBSIZE') end} "
            "redis.register_function('writes', function() return 1 end)")};
    assert_true(functions_apply_node(shared->persistence, load, 3));
    TEST_SEND(client, "INFO memory\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "number_of_functions:2\r\n"));
    atomic_store(&shared->follows, true);
    SAYS("fcall writes 0", "-READONLY You can't write against a read only replica.\r\n");
    SAYS("fcall reads 0", ":0\r\n");
    atomic_store(&shared->follows, false);
    SAYS("function flush", OK);
    TEST_SEND(client, "INFO memory\r\n");
    assert_non_null(strstr(test_replies(client, NULL), "number_of_functions:0\r\n"));
}

/* A file or a primary may supply a library that this node cannot compile. */
static void a_library_that_fails_to_compile_is_kept(void **state)
{
    const struct slice load[] = {slice_str("FUNCTION"), slice_str("LOAD"),
                                 slice_str("#!lua name=a\nx")};
    assert_true(functions_apply_node(test_node_shared(node)->persistence, load, 3));
    SAYS("fcall f 0", "-ERR Function not found\r\n");
    SAYS("function list", "*1\r\n*6\r\n" LISTED_AS(ONE("a")) "*0\r\n");
    SAYS(LOAD("redis.register_function('f', function() return 1 end)"), LOADED);
    SAYS("fcall f 0", ":1\r\n");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(no_library_is_restored),
        TEST(a_library_is_restored),
        TEST(dump_matches_redis),
        TEST(bad_arguments_are_rejected),
        TEST(a_function_is_called),
        TEST(a_library_has_a_state),
        TEST(flags_are_kept),
        TEST(library_environment_is_restricted),
        TEST(invalid_libraries_are_rejected),
        TEST(each_lcore_compiles_the_libraries),
        TEST(monitor_shows_all),
        TEST(monitor_shows_calls_that_fail_to_start),
        TEST(the_name_may_be_quoted),
        TEST(a_result_changes_while_it_is_replied),
        TEST(deleting_a_library_frees_its_memory),
        TEST(a_function_is_busy),
        TEST(a_function_is_killed),
        TEST(replicated_functions_are_known_immediately),
        TEST(a_library_that_fails_to_compile_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
