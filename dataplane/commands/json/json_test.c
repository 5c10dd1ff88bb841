#include "json/json_work.h"
#include "module_keys.h"
#include "one_client.h"
#include "test_log.h"
#include "text.h"

static const char *reply_flatten(const char *at, struct text *to)
{
    const char *end = strstr(at, "\r\n"), *next = end + 2;
    long count = atol(at + 1);
    if (*at == '_' || (*at == '$' && count < 0)) {
        text_printf(to, "nil");
    } else if (*at == '$') {
        text_append(to, next, (size_t)count);
        next += count + 2;
    } else if (*at == '*' || *at == '%') {
        text_printf(to, *at == '*' ? "(" : "%%(");
        for (long i = 0; i < count << (*at == '%'); i++) {
            text_append(to, " ", i > 0);
            next = reply_flatten(next, to);
        }
        text_printf(to, ")");
    } else {
        text_append(to, at, (size_t)(end - at));
    }
    return next;
}

static void swap_bytes(char *text, char from, char to)
{
    while ((text = strchr(text, from)))
        *text++ = to;
}

/* Sends words that spaces separate. Returns the reply with bare bulk strings, and with arrays in
 * parentheses. In both, a single quote stands for a double quote. */
static __attribute__((format(printf, 1, 2))) const char *ask(const char *format, ...)
{
    static struct text reply;
    struct text words = {0}, request = {0};
    char *line;
    unsigned count = 0;
    va_list args;
    va_start(args, format);
    assert_true(vasprintf(&line, format, args) > 0);
    va_end(args);
    swap_bytes(line, '\'', '"');
    for (char *rest = line, *word; (word = strsep(&rest, " ")); count++)
        text_printf(&words, "$%zu\r\n%s\r\n", strlen(word), word);
    text_printf(&request, "*%u\r\n%s", count, words.data);
    test_send(client, request.data, request.len);
    free(line);
    free(words.data);
    free(request.data);
    reply.len = 0;
    assert_string_equal(reply_flatten(test_replies(client, NULL), &reply), "");
    swap_bytes(reply.data, '"', '\'');
    return reply.data;
}

#define IS(command, want) assert_string_equal(ask("JSON." command), want)
#define SET(...) assert_string_equal(ask("JSON.SET " __VA_ARGS__), "+OK")

/* The result is valid for two calls. */
static const char *times(unsigned count, const char *part)
{
    static struct text texts[2];
    static unsigned calls;
    struct text *t = &texts[calls++ % 2];
    for (t->len = 0; count > 0; count--)
        text_append(t, part, strlen(part));
    return t->data;
}

static void test_canonical_text(void **state)
{
    SET("k $ "
        "[1.0,1e2,-0,0.10,1e16,1e15,0.00001,0.000001,18446744073709551615,18446744073709551616]");
    IS("GET k", "[1.0,100.0,-0.0,0.1,1e16,1000000000000000.0,0.00001,1e-6,18446744073709551615,1."
                "8446744073709552e19]");
    IS("TYPE k $[0,8,9]", "(number integer number)");
    SET("k . {'b':1,'a':'\\u00e9\\/\\u000A\\u001F','\\u0062':2}");
    IS("GET k", "{'b':2,'a':'\xc3\xa9/\\n\\u001f'}");
    IS("STRLEN k a", ":5");
    IS("SET k $ [1,\n2,]", "-trailing comma at line 2 column 3");
    IS("SET k $ 1e999", "-number out of range at line 1 column 5");
    SET("k $ {'v':[1,0.123456789],'x':0.123456789} FPHA FP16");
    IS("GET k", "{'v':[1.0,0.1235],'x':0.123456789}");
    SET("k $ [8192.0,8193,300.25] FPHA FP16");
    IS("GET k", "[8192.0,8192.0,300.25]");
    IS("SET k $ {}}", "-trailing characters at line 1 column 3");
    IS("SET k $ [65520] FPHA FP16", "-value out of range for F16 at line 1 column 6");
}

static void test_paths(void **state)
{
    SET("k $ {'a':[{'n':1,'s':'ab'},{'n':2.0,'s':'B'},{'n':3}],'n':2}");
    IS("GET k $..n", "[2,1,2.0,3]");
    IS("GET k ..n", "2");
    IS("GET k a[-1]['n']", "3");
    IS("GET k $.a[::2].n", "[1,3]");
    IS("GET k $.a[?@.n==$.n].s", "['B']");
    IS("GET k $.a[?(@.n>2||@.s&&@.n<=1)].n", "[1,3]");
    IS("GET k $.a[?((@.n>2||@.s)&&@.s!='ab')].n", "[2.0,3]");
    IS("GET k $.a[?@.s=~'(?i)^b'].n", "[2.0]");
    IS("GET k $.a[?@.s=~'(']", "[]");
    IS("GET k n $.x n", "{'n':[2],'$.x':[]}");
    IS("GET k x", "-ERR Path does not exist");
    IS("GET k $[1", "-Error occurred at position 3, expected one of the following: ']'");
    IS("GET k INDENT > NEWLINE | SPACE _ $.a[2]", "[|>{|>>'n':_3|>}|]");
    IS("MGET k missing $.n", "([2] nil)");
    IS("OBJKEYS k $.a[1:]", "((n s) (n))");
    IS("ARRINDEX k $.* {'s':'B','n':2.0}", "(:1 nil)");
    IS("ARRINDEX k a {'s':'B','n':2}", ":-1");
}

static void test_updates(void **state)
{
    SET("k $ {'a':[[1]],'b':true,'c':'x','d':2}");
    ask("EXPIRE k 100");
    IS("ARRINSERT k $..* 0 7 8", "(:3 nil nil nil :3 nil)");
    IS("ARRPOP k a", "[7,8,1]");
    IS("ARRTRIM k a 1 9", ":1");
    IS("TOGGLE k b", "false");
    IS("STRAPPEND k $.c 'y'", "(:2)");
    IS("NUMPOWBY k $['c','d'] 3", "[null,8]");
    IS("SET k d 1 NX", "nil");
    IS("SET k e.f 1", "nil");
    IS("SET k a[1] 1", "-ERR array index out of range");
    IS("DEL k a", ":1");
    IS("GET k", "{'d':8,'b':false,'c':'xy'}");
    IS("MERGE k $ {'b':null,'c':{'x':null,'y':1}}", "+OK");
    IS("MSET k d 9 l $ 1 k e [1]", "+OK");
    IS("GET k", "{'d':9,'c':{'y':1},'e':[1]}");
    IS("CLEAR k $..*", ":3");
    SET("k $ [[%s0]]", times(3000, "1,"));
    assert_string_equal(ask("TTL k"), ":100");
    IS("DEL k $..*", ":1");
    IS("GET k", "nil");
}

static void test_integer_ranges(void **state)
{
    SET("k $ {'n':9223372036854775807,'a':[9223372036854775807,-2]}");
    IS("NUMINCRBY k n 1", "-ERR numeric overflow");
    IS("NUMMULTBY k a[0] 2", "18446744073709551614");
    IS("NUMMULTBY k a[0] 18446744073709551614", "-ERR numeric overflow");
    IS("NUMPOWBY k a[1] -1", "-ERR numeric overflow");
    IS("NUMPOWBY k a[1] 63", "-9223372036854775808");
    IS("NUMMULTBY k n 1e300", "-ERR result is not a number");
}

static void test_resp3(void **state)
{
    SET("k $ {'a':[true,1.5,'s'],'n':1}");
    IS("RESP k", "(+{ a (+[ +true 1.5 s) n :1)");
    ask("HELLO 3");
    IS("TYPE k $.n", "((integer))");
    IS("NUMINCRBY k n 0.5", "(,1.5)");
    IS("GET k FORMAT EXPAND $", "((%(a (#t ,1.5 s) n ,1.5)))");
    IS("GET k FORMAT EXPAND1 $.*", "(([true,1.5,'s'] ,1.5))");
    IS("ARRPOP k FORMAT EXPAND $.a 0", "(#t)");
}

static void test_failed_command_changes_nothing(void **state)
{
    for (unsigned count = 1; count <= 10000; count *= 100) {
        SET("k $ [[],%s[18446744073709551615]]", times(count, "[1],"));
        char *text = strdup(ask("JSON.GET k"));
        IS("NUMINCRBY k $..* 1", "-ERR numeric overflow");
        IS("ARRINSERT k $[*] 1 0", "-ERR index out of bounds");
        IS("MSET k $[0] 1 new $ 1 k $[1] x", "-expected value at line 1 column 1");
        IS("GET k", text);
        IS("GET new", "nil");
        free(text);
    }
}

static void test_large_document_and_its_copy(void **state)
{
    SET("k $ {'a':[%s0],'s':'%s'}", times(20000, "{'x':1},"), times(30000, "\\n"));
    ask("COPY k copy");
    IS("NUMINCRBY k a[15000].x 99", "100");
    IS("STRAPPEND k s 'end'", ":30003");
    IS("ARRAPPEND k a 5", ":20002");
    IS("DEL k $.a[?@.x==1]", ":19999");
    IS("GET k a", "[{'x':100},0,5]");
    IS("GET copy $.a[15000,-1]", "[{'x':1},0]");
    assert_int_equal(strlen(ask("JSON.GET copy $..x")), 40001);
    assert_true(atol(ask("MEMORY USAGE copy") + 1) > 220000);
    IS("MSET copy a[0] 7 copy n 8 copy a[1] 9", "+OK");
    IS("GET copy $.a[:2] n", "{'$.a[:2]':[7,9],'n':[8]}");
    SET("k s 0");
    assert_true(atol(ask("MEMORY USAGE k") + 1) < 100);
}

static void test_limits(void **state)
{
    assert_string_equal(ask("JSON.SET k $ %s", times(128, "[")),
                        "-recursion limit exceeded at line 1 column 128");
    SET("k $ %s%s", times(127, "["), times(127, "]"));
    IS("ARRAPPEND k $..* []", "-ERR recursion limit exceeded");
    IS("GET k $..*..*..*..*..*..x", "-ERR path takes too many steps to evaluate");
    assert_string_equal(ask("JSON.GET k INDENT %s", times(70000, "x")),
                        "-ERR reply exceeds the size of the document by more than 1 GB");
    assert_string_equal(ask("JSON.GET k %s", times(70000, ".a")),
                        "-ERR path is longer than 131072 bytes");
    assert_string_equal(ask("JSON.GET k $%s", times(9, "[?@")),
                        "-ERR path nests more than 8 filters or 64 parentheses");
    SET("k $ ['%s!']", times(60, "a"));
    IS("GET k $[?@=~'^(a|aa)+$']", "[]");
    IS("GET k $[?@=~'^(?=a)(a|aa)+$']", "-ERR path takes too many steps to evaluate");
    IS("GET k $[?@=~'(a)\\\\1']", "[]");
    SET("r $ ['%s1%s']", times(19999, "a"), times(19999, "a"));
    IS("GET r $[?@=~'[a-z]{20000}']", "[]");
    IS("GET r $[?@=~'(?=a)[a-z]{20000}']", "-ERR path takes too many steps to evaluate");
    SET("r $ %s%s", times(60, "["), times(60, "]"));
    assert_string_equal(ask("JSON.MGET %s$..*..*..x", times(100, "r ")),
                        "-ERR path takes too many steps to evaluate");
    SET("r $ [['%s'],{}]", times(100000, "a"));
    assert_string_equal(ask("JSON.ARRINDEX r $[%s0] 1", times(1000, "0,")),
                        "-ERR path takes too many steps to evaluate");
    assert_string_equal(
        ask("JSON.MERGE r $[%s1] {'b':1,'%s':null}", times(30000, "1,"), times(3000, "a")),
        "-ERR path takes too many steps to evaluate");
    IS("GET r [1]", "{}");
    test_node_config(node, "json-max-document-size", "10");
    IS("ARRAPPEND k $ 1", "-ERR document exceeds maximum allowed size (json-max-document-size)");
    SET("k [0] 'still-too-long'");
}

/* The document is small, so only the path makes these requests long. */
static void test_expensive_path_lets_others_run(void **state)
{
    static const char *const requests[] = {
        "JSON.GET k $..*..*..x\r\n", "MULTI\r\nJSON.GET k $..*..*..x\r\nEXEC\r\n",
        "EVAL \"return redis.call('JSON.GET', KEYS[1], '$..*..*..x')\" 1 k\r\n"};
    SET("k $ %s%s", times(60, "["), times(60, "]"));
    test_node_job_budget(node, 0);
    for (size_t i = 0; i < count_of(requests); i++) {
        test_stream_push(client->stream, requests[i], strlen(requests[i]));
        for (int loop = 0; loop < 10; loop++)
            test_lcore_run(node, 0);
        assert_true(test_is_waiting(client));
        test_node_run(node);
        assert_non_null(strstr(test_replies(client, NULL), "$2\r\n[]\r\n"));
    }
}

/* The other operations never touch their memory. */
static void test_temporary_memory_of_all_commands(void **state)
{
    static struct json_work others[2];
    TEST_SAYS(client,
              "EVAL \"return redis.call('JSON.SET', KEYS[1], '$', '[' .. ('1,'):rep(50000) .. "
              "'1]')\" 1 k\r\n",
              "+OK\r\n");
    for (size_t i = 0; i < 2; i++) {
        json_work_init(&others[i]);
        assert_non_null(json_scratch(&others[i], JSON_SCRATCH_MAX));
    }
    assert_non_null(strstr(ask("JSON.DEL k $[1:]"), "1 GB of temporary memory"));
    assert_string_equal(ask("JSON.DEL k $[1:11]"), ":10");
    json_work_end(&others[0]);
    assert_string_equal(ask("JSON.DEL k $[1:]"), ":49990");
    json_work_init(&others[0]); /* both commands have returned their share */
    assert_non_null(json_scratch(&others[0], JSON_SCRATCH_MAX));
    for (size_t i = 0; i < 2; i++)
        json_work_end(&others[i]);
}

static void test_restore_beyond_the_string_limit(void **state)
{
    SET("k $ '%s'", times(70000, "0123456789abcdef"));
    test_node_config(node, "proto-max-bulk-len", "1mb");
    SAYS("EVAL \"return redis.call('RESTORE', 'l', 0, redis.call('DUMP', 'k'))\" 2 k l", OK);
    IS("STRLEN l", ":1120000");
}

static void test_match_limit(void **state)
{
    SET("k $ [[%s0]]", times(200000, "0,"));
    assert_string_equal(ask("JSON.GET k $[%s0][*]", times(24, "0,")),
                        "-ERR path has more than 5000000 matches");
}

static void test_propagation(void **state)
{
    SET("k $ {'a':[1,5,7],'q\\'':2}");
    struct test_log *log = test_log_new(node);
    ask("SET first 1");
    test_log_take(log);
    static const char *const cases[][2] = {
        {"NUMINCRBY k $.a[*] 1", "JSON.NUMINCRBY k $.a[*] 1\n"},
        {"SET k $.x.y 1", ""},
        {"DEL k $.a[?@>2]", "MULTI\nJSON.DEL k $[\"a\"][2]\nJSON.DEL k $[\"a\"][1]\nEXEC\n"},
        {"NUMPOWBY k $.* 3", "JSON.SET k $[\"q\\\"\"] 8\n"},
        {"MERGE k $ {'a':null,'q\\'':null}", "MULTI\nJSON.DEL k $[\"a\"]\nJSON.SET k $ {}\nEXEC\n"},
        {"MERGE k $ {'b':{'c':1,'d':null}}", "JSON.SET k $[\"b\"] {\"c\":1}\n"},
        {"SET k b [0.12345] FPHA BF16", "JSON.SET k $[\"b\"] [0.1235]\n"},
        {"FORGET k b", "JSON.DEL k $\n"},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        ask("JSON.%s", cases[i][0]);
        assert_string_equal(test_log_take(log), cases[i][1]);
    }
    SET("k $ {'%s':[%s1]}", times(2000, "n"), times(9000, "2,"));
    ask("PEXPIREAT k 9000000000000");
    test_log_take(log);
    IS("DEL k $.*[?@>1]", ":9000"); /* 18 MB of effects */
    struct text want = {0};
    text_printf(&want, "MULTI\nJSON.SET k $ {\"%s\":[1]}\nPEXPIREAT k 9000000000000\nEXEC\n",
                times(2000, "n"));
    assert_string_equal(test_log_take(log), want.data);
    free(want.data);
    test_log_free(log);
}

static void test_repeated_matches(void **state)
{
    SET("k $ {'r':{'r':{'t':['old','keep']}}}");
    IS("DEL k $..r..t[?(@=='old')]", ":1");
    IS("GET k r.r.t", "['keep']");
    SET("k $ [[1,2,3],[4,5,6]]");
    IS("DEL k $[1,0,-1][1,-2]", ":2");
    IS("ARRPOP k $[0,1,0]", "(3 6 1)");
    SET("k $ %s1%s", times(127, "["), times(127, "]"));
    IS("CLEAR k $..*..*..*", "-ERR path takes too many steps to evaluate");
    test_node_job_budget(node, 0);
    struct slice request = slice_str("JSON.DEL k $..*..*..*\r\n");
    test_stream_push(client->stream, request.data, request.len);
    unsigned slices = 0;
    do {
        test_lcore_run(node, 0);
    } while (++slices < 10 || test_is_waiting(client));
    assert_in_range(slices, 11, 100000); /* for 333,375 matches */
    test_node_run(node);
    assert_string_equal(test_replies(client, NULL), ":1\r\n");
    IS("GET k", "[[[]]]");
    struct ks *ks = test_worker(node, 0)->ks;
    ks_set_json_rules(ks->shared, JSON_RULES_VALKEY);
    ks->applying = true;
    IS("ARRTRIM k $[0,0] 1 2", "(:0 nil)");
    ks->applying = false;
}

#define CLIENT UINT32_MAX
#define TWELVE "[0,1,2,3,4,5,6,7,8,9,10,11]"

/* The results for a version are derived from RedisJSON's source. Those for JSON_VERSION_UNKNOWN
 * apply to the AOFs of slotwire 0.3.0. NULL: the command fails. */
static const struct versioned {
    uint32_t version;
    const char *document, *command, *result;
} versioned[] = {
    {20819, "{'a':1}", "DEL k $.a", "{}"},
    {JSON_VERSION_ANY_2, "[1]", "FORGET k [0]", "[]"},
    {80000, "{'a':1}", "DEL k $.a", "nil"},
    {JSON_VERSION_UNKNOWN, "{'a':1}", "DEL k $.a", "nil"},
    {CLIENT, "{'a':1}", "DEL k $.a", "nil"},
    {80800, "[1,2,3]", "DEL k $[0,0]", "[3]"},
    {JSON_VERSION_UNKNOWN, "[1,2,3]", "DEL k $[0,0]", "[3]"},
    {CLIENT, "[1,2,3]", "DEL k $[0,0]", "[2,3]"},
    {20809, "0", "SET k $ {'a':1}}", "{'a':1}"},
    {20809, "[]", "ARRAPPEND k $ 1,2 'a'b truer", "[1,'a',true]"},
    {80400, "[1,2]", "CLEAR k $[0] $[1]", "[0,2]"},
    {20809, TWELVE, "DEL k $[1:]", "[0,10,11]"},
    {80200, TWELVE, "DEL k $[1:]", "[0,10,11]"},
    {20621, TWELVE, "DEL k $[1:]", "[0]"},
    {CLIENT, TWELVE, "DEL k $[1:]", "[0]"},
    {20809, "{'ab':{'a':1},'a':1}", "SET k $..a 2", "{'ab':{'a':1},'a':2}"},
    {20803, "{'ab':{'a':1},'a':1}", "SET k $..a 2", "{'ab':{'a':2},'a':2}"},
    {20803, "[[1]]", "SET k $..* [2]", "[[[2]]]"},
    {20809, "{'1':0,'b':5,'c':5}", "DEL k $[?@==5]", "{'c':5,'b':5}"},
    {20809, "[{'a':{'n':1}},[{'n':1}]]", "SET k $.*[?@.n].n 2", "[{'a':{'n':1}},[{'n':2}]]"},
    {20814, "{'1':0,'b':5,'c':5}", "DEL k $[?@==5]", "{'1':0}"},
    {80600, "[[[1]]]", "ARRINSERT k $..* 0 []", "[[[[]],[1]]]"},
    {80601, "[[[1]]]", "ARRINSERT k $..* 0 []", "[[[],[[],1]]]"},
    {CLIENT, "[[[1]]]", "ARRINSERT k $..* 0 []", "[[[],[[],1]]]"},
    {20817, "{'a':5}", "NUMINCRBY k $.a[?@>1] 1", "{'a':6}"},
    {20818, "{'a':5}", "NUMINCRBY k $.a[?@>1] 1", "{'a':5}"},
    {20817, "[5,0,1]", "DEL k $..[?@>1]", "[1]"},
    {80209, "[[1],[1,2],[3]]", "DEL k $[?@.*==1]", "[[1,2],[3]]"},
    {80210, "[[1],[1,2],[3]]", "DEL k $[?@.*==1]", "[[3]]"},
    {20809, "[9223372036854775807]", "NUMINCRBY k [0] 1", NULL},
    {CLIENT, "[9223372036854775807]", "NUMINCRBY k [0] 1", "[9223372036854775808]"},
    {80400, "[127]", "NUMINCRBY k [0] 1", NULL},
    {80604, "[0.5]", "NUMINCRBY k [0] 0.1", NULL},
    {80400, "[127,1000]", "NUMINCRBY k [0] 1", "[128,1000]"},
    {80400, "[127,null]", "NUMINCRBY k [0] 1", "[128,null]"},
    {80400, "[1]", "NUMINCRBY k [0] 0.1", "[1.1]"},
    {CLIENT, "[1,127]", "NUMINCRBY k $.* 1", "[2,128]"},
};

/* Runs a command as if it came from a primary with that version of RedisJSON. */
static bool apply(uint32_t version, const char *prefix, const char *command)
{
    struct ks *ks = test_worker(node, 0)->ks;
    ks_set_json_version(ks->shared, version == CLIENT ? 20809 : version);
    ks->applying = version != CLIENT;
    bool done = ask("%s%s", prefix, command)[0] != '-';
    ks->applying = false;
    return done;
}

static void document_reset(const struct versioned *v)
{
    SET("k $ %s", v->document);
    ask("PEXPIREAT k 9000000000000");
}

static void document_check(const struct versioned *v)
{
    const char *want = v->result ?: v->document;
    IS("GET k", want);
    assert_string_equal(ask("PEXPIRETIME k"), strcmp(want, "nil") ? ":9000000000000" : ":-2");
}

/* The propagated commands must have the same result under the rules of every version. */
static void test_versions_of_redisjson(void **state)
{
    static const uint32_t readers[] = {JSON_VERSION_UNKNOWN, 20606, 20809, 80400};
    struct test_log *log = test_log_new(node);
    for (const struct versioned *v = versioned; v < versioned + count_of(versioned); v++) {
        for (size_t i = 0; i < count_of(readers); i++) {
            document_reset(v);
            test_log_take(log);
            assert_int_equal(apply(v->version, "JSON.", v->command), v->result != NULL);
            document_check(v);
            char *lines = strdup(test_log_take(log));
            document_reset(v);
            for (char *rest = lines, *line; *(line = strsep(&rest, "\n"));)
                assert_true(apply(readers[i], "", line));
            document_check(v);
            free(lines);
        }
    }
    test_log_free(log);
    SET("k $ %s1%s", times(127, "["), times(127, "]"));
    assert_true(apply(80800, "JSON.", "SET k $..[?@==1] []"));
    assert_false(apply(80604, "JSON.", "SET k $..[?@==1] []"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_canonical_text, setup, teardown),
        cmocka_unit_test_setup_teardown(test_paths, setup, teardown),
        cmocka_unit_test_setup_teardown(test_updates, setup, teardown),
        cmocka_unit_test_setup_teardown(test_integer_ranges, setup, teardown),
        cmocka_unit_test_setup_teardown(test_resp3, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_command_changes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large_document_and_its_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(test_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_expensive_path_lets_others_run, setup, teardown),
        cmocka_unit_test_setup_teardown(test_match_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_temporary_memory_of_all_commands, setup, teardown),
        cmocka_unit_test_setup_teardown(test_restore_beyond_the_string_limit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_propagation, setup, teardown),
        cmocka_unit_test_setup_teardown(test_repeated_matches, setup, teardown),
        cmocka_unit_test_setup_teardown(test_versions_of_redisjson, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
