/* Lua's allocations fail from the n-th on, for each n: the client gets an error, and the same
 * command succeeds once there is memory again. The garbage of a large script is freed. */
#include "functions.h"
#include "keyspace.h"
#include "one_client.h"
#include "script_reclaim.h"
#include "script_state.h"

static lua_Alloc real_allocate;
static int64_t allowed = -1; /* allocations that still succeed; negative: all */
static bool failing, has_failed;

enum { MANY_KEYS = 101 };
static void *keys_block; /* the latest block for MANY_KEYS keys, until it is freed */
static unsigned keys_blocks;

void __real_free(void *memory);
void __wrap_free(void *memory);
void *__real_malloc(size_t bytes);
void *__real_realloc(void *old, size_t bytes);
void *__wrap_malloc(size_t bytes);
void *__wrap_realloc(void *old, size_t bytes);

__attribute__((used)) void *__wrap_malloc(size_t bytes)
{
    void *memory = failing ? NULL : __real_malloc(bytes);
    if (memory && bytes == MANY_KEYS * sizeof(struct key)) {
        assert_null(keys_block);
        keys_block = memory;
        keys_blocks++;
    }
    return memory;
}

__attribute__((used)) void __wrap_free(void *memory)
{
    if (memory == keys_block)
        keys_block = NULL;
    __real_free(memory);
}

__attribute__((used)) void *__wrap_realloc(void *old, size_t bytes)
{
    return failing ? NULL : __real_realloc(old, bytes);
}

/* Makes the heap fail inside the node's Lua allocator. */
static void *allocate(void *arg, void *old, size_t old_bytes, size_t bytes)
{
    struct script_state *scripts = arg;
    /* Leaves no free block in the arena. */
    memset(scripts->small.classes, 0, sizeof(scripts->small.classes));
    memset(scripts->small.usable_words, 0, sizeof(scripts->small.usable_words));
    failing = bytes > 0 && allowed == 0;
    has_failed |= failing;
    allowed -= bytes > 0 && allowed > 0;
    void *memory = real_allocate(arg, old, old_bytes, bytes);
    failing = false;
    return memory;
}

static int setup_lua(void **state)
{
    void *arg;
    setup(state);
    SAYS("EVAL \"return 1\" 0", ":1\r\n");
    lua_State *L = test_worker(node, 0)->scripts->L;
    real_allocate = lua_getallocf(L, &arg);
    lua_setallocf(L, allocate, arg);
    return 0;
}

static const char *request(const char *command)
{
    test_send(client, command, strlen(command));
    TEST_SEND(client, "\r\n");
    return test_replies(client, NULL);
}

static void sweep(void (*prepare)(void), const char *command, const char *want)
{
    int64_t n = 0;
    for (has_failed = true; has_failed; n++) {
        prepare();
        has_failed = false;
        allowed = n;
        const char *reply = request(command);
        allowed = -1;
        if (*reply != '-')
            assert_string_equal(reply, want);
        assert_string_equal(request(command), want);
    }
    assert_true(n > 5);
}

static void scripts_flush(void)
{
    SAYS("SCRIPT FLUSH", OK);
}

static void nothing(void)
{
}

static void test_eval(void **state)
{
    SAYS("SET k 0123456789012345678901234567890123456789", OK);
    sweep(scripts_flush, "EVAL \"return {#redis.call('GET', KEYS[1]), ARGV[1]}\" 1 k a",
          "*2\r\n:40\r\n" ONE("a"));
}

static void test_the_keys_of_a_call_do_not_leak(void **state)
{
    sweep(nothing,
          "EVAL \"local t = {} for i = 1, 101 do t[i] = 'k' end "
          "return redis.call('EXISTS', unpack(t))\" 0",
          ":0\r\n");
    assert_true(keys_blocks > 0);
    assert_null(keys_block);
}

/* Lua grows the stack of a suspended coroutine for its arguments. */
static void test_coroutines(void **state)
{
    sweep(nothing,
          "EVAL \"local function count(...) return select('#', ...) end "
          "local _, n = assert(coroutine.resume(coroutine.create(count), unpack({}, 1, 200))) "
          "return n + coroutine.wrap(count)(unpack({}, 1, 200))\" 0",
          ":400\r\n");
}

static void test_a_coroutine_that_resumes_an_active_one(void **state)
{
    sweep(nothing,
          "EVAL \"local outer outer = coroutine.create(function() return coroutine.wrap(function() "
          "return coroutine.resume(outer, unpack({}, 1, 200)) end)() end) "
          "local _, _, text = assert(coroutine.resume(outer)) return text\" 0",
          "$30\r\ncannot resume normal coroutine\r\n");
}

#define LIBRARY "#!lua name=l\nredis.register_function('f', function() return 1 end)"

static void test_function_load(void **state)
{
    sweep(nothing,
          "FUNCTION LOAD REPLACE \"#!lua name=l\\nredis.register_function('f', function() end)\"",
          ONE("l"));
}

static void library_arrives(void)
{
    const struct slice load[] = {slice_str("FUNCTION"), slice_str("LOAD"), slice_str(LIBRARY)};
    assert_true(functions_apply_node(test_node_shared(node)->persistence, load, 3));
}

/* A library that an lcore could not compile for lack of memory is not lost. */
static void test_first_function_call(void **state)
{
    sweep(library_arrives, "FCALL f 0", ":1\r\n");
}

#define FILL "local t = {} for i = 1, 300000 do t[i] = 'element' .. i end "
enum { LITTLE_BYTES = 4 << 20, MUCH_BYTES = 12 << 20, CRON_TICKS = 5 };

/* Returns the number of time slices in which the lcore has collected. */
static unsigned reclaim(void)
{
    unsigned slices = 0;
    for (unsigned tick = 0; tick < CRON_TICKS; tick++) {
        while (script_reclaim_run(test_worker(node, 0)))
            slices++;
    }
    return slices;
}

static size_t lua_bytes(void)
{
    return test_worker(node, 0)->scripts->used_bytes;
}

static void test_garbage_is_freed_without_further_scripts(void **state)
{
    assert_int_equal(reclaim(), 0);
    for (int i = 0; i < 2; i++) {
        SAYS("EVAL \"" FILL "return 1\" 0", ":1\r\n");
        assert_true(lua_bytes() > MUCH_BYTES);
        assert_true(reclaim() > 10);
        assert_true(lua_bytes() < LITTLE_BYTES);
        assert_int_equal(reclaim(), 0);
    }
}

static void test_the_last_arguments_are_freed(void **state)
{
    SAYS("EVAL \"ARGV[1] = string.rep('x', 2e7) KEYS[1] = ARGV[1] return 1\" 0", ":1\r\n");
    assert_true(lua_bytes() > MUCH_BYTES);
    assert_true(reclaim() > 0);
    assert_true(lua_bytes() < LITTLE_BYTES);
    SAYS("EVAL \"return {KEYS[1], ARGV[1]}\" 1 k a", "*2\r\n" ONE("k") ONE("a"));
}

static void function_keeps_much(void)
{
    SAYS("FUNCTION LOAD \"#!lua name=l\\nlocal kept redis.register_function('f', function() " FILL
         "kept = t return #kept end)\"",
         ONE("l"));
    SAYS("FCALL f 0", ":300000\r\n");
}

static void test_live_data_is_not_collected_repeatedly(void **state)
{
    function_keeps_much();
    assert_true(reclaim() > 0);
    assert_true(lua_bytes() > MUCH_BYTES);
    assert_int_equal(reclaim(), 0);
    SAYS("FUNCTION FLUSH", OK);
    assert_true(reclaim() > 0);
    assert_true(lua_bytes() < LITTLE_BYTES);
}

/* Another lcore, or a full resync, changes only the node's libraries. */
static void test_a_library_deleted_elsewhere_is_freed(void **state)
{
    function_keeps_much();
    SAYS("FUNCTION LOAD \"#!lua name=m\\nlocal n = 0 "
         "redis.register_function('count', function() n = n + 1 return n end)\"",
         ONE("m"));
    SAYS("FCALL count 0", ":1\r\n");
    assert_true(reclaim() > 0);
    const struct slice argv[] = {slice_str("FUNCTION"), slice_str("DELETE"), slice_str("l")};
    assert_true(functions_apply_node(test_worker(node, 0)->node->persistence, argv, 3));
    assert_true(reclaim() > 0);
    assert_true(lua_bytes() < LITTLE_BYTES);
    SAYS("FCALL f 0", "-ERR Function not found\r\n");
    SAYS("FCALL count 0", ":2\r\n");
}

static void test_a_library_deleted_during_a_collection_is_freed(void **state)
{
    struct worker *w = test_worker(node, 0);
    enum { LAST_PASS = 3 }; /* of collector_step() */
    function_keeps_much();
    while (w->scripts->reclaim.collector.passes < LAST_PASS)
        assert_true(script_reclaim_run(w));
    for (int i = 0; i < 10; i++)
        assert_true(script_reclaim_run(w));
    SAYS("FUNCTION FLUSH", OK);
    assert_true(reclaim() > 0);
    assert_true(lua_bytes() < LITTLE_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_lua, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_eval),
        TEST(test_the_keys_of_a_call_do_not_leak),
        TEST(test_coroutines),
        TEST(test_a_coroutine_that_resumes_an_active_one),
        TEST(test_function_load),
        TEST(test_first_function_call),
        TEST(test_garbage_is_freed_without_further_scripts),
        TEST(test_the_last_arguments_are_freed),
        TEST(test_live_data_is_not_collected_repeatedly),
        TEST(test_a_library_deleted_elsewhere_is_freed),
        TEST(test_a_library_deleted_during_a_collection_is_freed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
