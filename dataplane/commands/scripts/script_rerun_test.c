/* A script that is rolled back and rerun has the effects of a single run: each kind of state
 * outside the keyspace, with each cause of a rerun. Functions without such effects run only once.
 */
#include <unistd.h>
#include "log.h"
#include "one_client.h"
#include "script_memo.h"
#include "users_change.h"

#define COUNT_RUN "memo((memo(nil) or 0) + 1) "

static struct test_client *other;

static int start(void **state)
{
    setup(state);
    other = test_connect(node, 0);
    script_memo_install(test_worker(node, 0));
    return 0;
}

[[gnu::format(printf, 2, 3)]] static void push(struct test_client *c, const char *format, ...)
{
    char text[2048];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof(text) - 2, format, args);
    va_end(args);
    assert_in_range(len, 1, sizeof(text) - 3);
    memcpy(text + len, "\r\n", 2);
    test_stream_push(c->stream, text, (size_t)len + 2);
}

static const char *replies(struct test_client *c)
{
    test_node_run(node);
    return test_replies(c, nullptr);
}

/* Returns the number of runs since the last call. */
static int runs_take(void)
{
    push(client, "EVAL \"return memo(nil) or 0\" 0");
    return atoi(replies(client) + 1);
}

/* Loads the function f. Its first call, without arguments, runs only init. Later calls start under
 * the lock of their key. */
static void load(const char *top, const char *init, const char *body, const char *cause)
{
    push(client,
         "FUNCTION LOAD REPLACE \"#!lua name=l\\n%s redis.register_function('f', function(k, a) "
         "if #a == 0 then %s return end " COUNT_RUN
         "local function body() %s end local result = body() %s return result end)\"",
         top, init, body, cause);
    push(client, "FCALL f 1 {t}k");
    assert_string_equal(replies(client), ONE("l") NIL);
    (void)runs_take();
}

/* ---- the causes of a rerun ---- */

static const struct cause {
    const char *code;
    bool meets_claim, in_transaction;
} causes[] = {
    {.code = "redis.call('GET', 'undeclared')"},
    {.code = "for i = 1, 1e5 do end redis.call('GET', 'undeclared')"},
    {.code = "pcall(redis.call, 'SWAPDB', 1, 2)"},
    {.code = "for i = 1, 1100 do redis.call('SET', '{t}' .. i, i) end"},
    {.code = "redis.call('SET', '{t}claimed', 1)", .meets_claim = true},
    {.code = "redis.call('GET', 'undeclared')", .in_transaction = true},
};

/* Leaves the other client's script suspended, with a claim on its key. */
static void suspend_other(const char *before, const char *after)
{
    for (unsigned i = 0; i < 2; i++) {
        push(other, "EVAL \"if ARGV[1] then %s for i = 1, 3e6 do end %s end\" 1 {t}claimed %s",
             before, after, i ? "long" : "");
        if (i == 0)
            assert_string_equal(replies(other), NIL);
    }
    test_node_job_budget(node, 0);
    while (!test_is_waiting(other))
        test_lcore_run(node, 0);
}

/* Calls f, and returns its integer result. */
static long call(const struct cause *cause)
{
    if (cause->meets_claim)
        suspend_other("", "");
    push(client,
         cause->in_transaction ? "MULTI\r\nFCALL f 1 {t}k go\r\nEXEC" : "FCALL f 1 {t}k go");
    const char *reply = replies(client), *number = strrchr(reply, ':');
    if (!number || strchr(reply, '-'))
        fail_msg("%s: %s", cause->code, reply);
    long result = atol(number + 1);
    (void)replies(other);
    return result;
}

static void assert_was_rerun(const struct cause *cause)
{
    int runs = runs_take();
    if (runs != (cause->in_transaction ? 1 : 2))
        fail_msg("%s: %d runs", cause->code, runs);
}

/* ---- a library's variables ---- */

/* Each body returns 1 in its first call, 2 in its second, and so on. */
static const struct {
    const char *top, *init, *body;
} counters[] = {
    {"local n = 0", "", "n = n + 1 return n"},
    {"local n, m = 0, 0", "", "m, n = n, n + 1 return n"},
    {"local n", "", "n = n and n + 1 or 1 return n"},
    {"local n = 0", "", "pcall(function() n = n + 1 end) return n"},
    {"local n = 0", "", "xpcall(error, function() n = n + 1 end) return n"},
    {"local n = 0", "", "local old = n load(function() n = old + 1 end) return n"},
    {"local n = 0", "", "coroutine.wrap(function() n = n + 1 end)() return n"},
    {"local n = 0", "", "string.gsub('x', '.', function() n = n + 1 end) return n"},
    {"local function new() local n = 0 return function() n = n + 1 return n end end "
     "local count = new()",
     "", "return count()"},
    {"local count", "count = loadstring('local n = 0 return function() n = n + 1 return n end')()",
     "return count()"},
    {"local t = {n = 0}", "", "t.n = t.n + 1 return t.n"},
    {"local t = {{{}}}", "", "local u = t[1][1] u[#u + 1] = {} return #u"},
    {"local t = {}", "t.made = {}", "t.made[#t.made + 1] = 1 return #t.made"},
    {"local t = {}", "", "rawset(t, #t + 1, 1) return #t"},
    {"local t = {}", "", "table.insert(t, 1) return #t"},
    {"local t = {1, 2, 3, 4, 5}", "", "table.remove(t) return 5 - #t"},
    {"local t = {2, 1}", "",
     "local up = t[1] > t[2] table.sort(t, function(a, b) return a < b == up end) return t[1]"},
    {"local t = {}", "", "setmetatable(t, {__index = {n = (t.n or 0) + 1}}) return t.n"},
    {"local t = {}", "", "setmetatable({}, {__newindex = t})[#t + 1] = 1 return #t"},
    {"local c", "c = coroutine.wrap(function() for i = 1, 9 do coroutine.yield(i) end end)",
     "return c()"},
    {"local c", "c = coroutine.create(function() for i = 1, 9 do coroutine.yield(i) end end)",
     "return select(2, coroutine.resume(c))"},
    {"local c, count",
     "c = coroutine.wrap(function() local n = 0 "
     "coroutine.yield(function() n = n + 1 return n end) end) count = c()",
     "return count()"},
    {"local digits = ('12345'):gmatch('.')", "", "return tonumber(digits())"},
    {"local j", "j = cjson.new()", "return j.encode_max_depth(j.encode_max_depth() + 1) - 1000"},
    {"", "cjson.encode_max_depth(100)",
     "return cjson.encode_max_depth(cjson.encode_max_depth() + 1) - 100"},
};

static void each_call_changes_a_variable_once(void **)
{
    for (size_t i = 0; i < count_of(counters); i++) {
        for (const struct cause *cause = causes; cause < causes + count_of(causes); cause++) {
            load(counters[i].top, counters[i].init, counters[i].body, cause->code);
            long first = call(cause);
            assert_was_rerun(cause);
            long second = call(cause);
            if (first != 1 || second != 2)
                fail_msg("%s, then %s: %ld and %ld", counters[i].body, cause->code, first, second);
        }
    }
}

/* Each body returns 3. */
static void functions_that_change_no_variable_run_once(void **)
{
    static const struct {
        const char *top, *init, *body;
    } cases[] = {
        {"local t = {1, 2}", "", "local u = {n = t[2]} u.n = u.n + 1 u[1] = t return u.n"},
        {"", "", "local n = 0 string.gsub('abc', '.', function() n = n + 1 end) return n"},
        {"local function new() local n = 0 return function() n = n + 1 return n end end", "",
         "local count = new() return count() + count()"},
        {"local decode", "decode = cjson.decode",
         "if not decode then decode = cjson.decode end return decode('[[3]]')[1][1]"},
        {"local floor, on", "floor, on = math.floor, true",
         "floor, on = math.floor, true return floor(3.5)"},
        {"local C = {} C.__index = C", "", "local o = setmetatable({}, C) o.n = 3 return o.n"},
        {"", "", "local t = {3, 1} table.insert(t, 2) table.sort(t) return table.remove(t)"},
        {"", "", "return coroutine.wrap(function() local t = {} t.n = 3 return t.n end)()"},
        {"", "", "local n for digit in ('123'):gmatch('.') do n = digit end return tonumber(n)"},
        {"", "", "cjson.new().encode_max_depth(3) return cjson.encode_max_depth(3)"},
        {"", "", "math.randomseed(1) redis.log(redis.LOG_DEBUG, 'x') return math.random(3, 3)"},
        {"", "collectgarbage()",
         "collectgarbage() return #cmsgpack.unpack(cmsgpack.pack{1, 2, 3})"},
        {"", "", "pcall(function() x = 1 end) redis.pcall('INCR') pcall(error, {}) return 3"},
        {"", "", "local t = {} for i = 1, 3e5 do t[i] = {} end return #t / 1e5"},
    };
    for (size_t i = 0; i < count_of(cases); i++) {
        load(cases[i].top, cases[i].init, cases[i].body, "redis.call('SET', k[1], 1)");
        long result = call(&(struct cause){.code = cases[i].body});
        int runs = runs_take();
        if (result != 3 || runs != 1)
            fail_msg("%s: %ld after %d runs", cases[i].body, result, runs);
    }
}

static void a_cache_costs_a_rerun_only_when_it_changes(void **)
{
    load("local cache = {}", "", "if not cache.n then cache.n = 3 end return cache.n", "");
    for (int i = 0; i < 3; i++) {
        assert_int_equal(call(&(struct cause){.code = ""}), 3);
        assert_int_equal(runs_take(), i == 0 ? 2 : 1);
    }
}

/* ---- the state that scripts share ---- */

static void random_numbers_are_drawn_once(void **)
{
    push(client, "EVAL \"math.randomseed(7) return math.random(1e9)\" 0");
    long expected = atol(replies(client) + 1);
    for (const struct cause *cause = causes; cause < causes + count_of(causes); cause++) {
        load("", "math.randomseed(7)", "return math.random(1e9)", cause->code);
        assert_int_equal(call(cause), expected);
        assert_was_rerun(cause);
        assert_int_not_equal(call(cause), expected);
    }
}

static void concurrent_scripts_do_not_disturb_each_other(void **)
{
    load("", "", "cjson.encode_number_precision(9) return math.random(1e9)", "");
    suspend_other("math.randomseed(7) cjson.encode_number_precision(2)",
                  "local drawn = math.random(1e9) math.randomseed(7) "
                  "return {drawn - math.random(1e9), cjson.encode(1.2345)}");
    push(client, "FCALL f 1 k go");
    test_lcore_run(node, 0);
    assert_true(test_is_waiting(other) && !test_is_waiting(client));
    assert_string_equal(replies(other), "*2\r\n:0\r\n$3\r\n1.2\r\n");
    (void)replies(client);

    suspend_other("local drawn = math.random(1e9)", "return drawn");
    push(client, "FCALL f 1 k go");
    long drawn = atol(replies(client) + 1);
    assert_int_not_equal(atol(replies(other) + 1), drawn);
}

static void each_lcore_draws_other_numbers(void **)
{
    struct test_node *two = test_node_new(2);
    long drawn[2];
    for (unsigned lcore = 0; lcore < 2; lcore++) {
        struct test_client *c = test_connect(two, lcore);
        TEST_SEND(c, "EVAL \"return math.random(1e9)\" 0\r\n");
        drawn[lcore] = atol(test_replies(c, nullptr) + 1);
    }
    assert_int_not_equal(drawn[0], drawn[1]);
    test_node_free(two);
}

/* ---- logs ---- */

static unsigned lines_take(int fd, const char *wanted)
{
    static char text[1 << 20];
    ssize_t len = read(fd, text, sizeof(text) - 1);
    assert_true(len >= 0);
    text[len] = '\0';
    unsigned count = 0;
    for (char *rest = text, *line; (line = strsep(&rest, "\n"));)
        count += strstr(line, wanted) != nullptr;
    return count;
}

static void each_line_is_logged_once(void **)
{
    char path[] = "/tmp/slotwire-rerun-XXXXXX";
    int fd = mkstemp(path);
    assert_true(log_open(path, LOG_LEVEL_NOTICE));
    unlink(path);
    for (const struct cause *cause = causes; cause < causes + count_of(causes); cause++) {
        load("", "", "redis.log(2, 'marker') redis.log(1, 'marker') return 1", cause->code);
        assert_int_equal(call(cause), 1);
        assert_was_rerun(cause);
        assert_int_equal(lines_take(fd, "* marker"), 1);
    }
    load("", "", "redis.log(3, 'marker') error('failed')", "");
    push(client, "FCALL f 1 k go");
    assert_int_equal(*replies(client), '-');
    assert_int_equal(runs_take(), 1);
    assert_int_equal(lines_take(fd, "# marker"), 1);

    load("", "", "for i = 1, 200 do redis.log(3, ('marker'):rep(100)) end return 1", "");
    assert_int_equal(call(&(struct cause){.code = "too many lines to defer"}), 1);
    assert_int_equal(runs_take(), 2);
    assert_int_equal(lines_take(fd, "# marker"), 200);
    log_close();
    close(fd);
}

static void a_denied_command_is_counted_once(void **)
{
    static const char *const rules[] = {"on", "nopass", "~*", "+@all", "-echo"};
    struct slice words[count_of(rules)];
    char err[USERS_ERROR_SIZE];
    for (size_t i = 0; i < count_of(rules); i++)
        words[i] = slice_str(rules[i]);
    assert_true(users_change(slice_str("u"), words, count_of(words), false, err));
    SAYS("AUTH u any", OK);
    for (const struct cause *cause = causes; cause < causes + count_of(causes); cause++) {
        load("", "", "redis.pcall('ECHO', 'x') return 1", cause->code);
        SAYS("ACL LOG RESET", OK);
        assert_int_equal(call(cause), 1);
        push(client, "ACL LOG");
        assert_non_null(strstr(replies(client), "count\r\n:1\r\n"));
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_call_changes_a_variable_once),
        TEST(functions_that_change_no_variable_run_once),
        TEST(a_cache_costs_a_rerun_only_when_it_changes),
        TEST(random_numbers_are_drawn_once),
        TEST(concurrent_scripts_do_not_disturb_each_other),
        TEST(each_line_is_logged_once),
        TEST(a_denied_command_is_counted_once),
        cmocka_unit_test(each_lcore_draws_other_numbers),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
