/* Tests the libraries with endless scripts and failing allocations. Their results are compared with
 * Redis in tests/conformance/lua_libraries.py. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <lauxlib.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "protected_calls.h"
#include "sandbox.h"
#include "script_pace.h"

/* About 100 µs and 100 ms. */
enum { STEPS_PER_CALL_MAX = 10000, STEPS_MAX = 10 * 1000 * 1000 };

static uint64_t steps, steps_max = STEPS_MAX;

void script_pace(lua_State *L, uint32_t more)
{
    assert_in_range(more, 0, STEPS_PER_CALL_MAX);
    steps += more;
    if (steps > steps_max)
        luaL_error(L, "ended");
}

void protected_calls_open(lua_State *L)
{
    (void)L;
}

static const char *run(lua_State *L, const char *script)
{
    steps = 0;
    if (luaL_loadbuffer(L, script, strlen(script), "@script") == 0)
        lua_pcall(L, 0, 1, 0);
    return lua_tostring(L, -1);
}

/* ---- endless scripts ---- */

/* Each would run for minutes or more, mostly in C code, where no Lua hook runs. */
static const char *const endless[] = {
    "return ('x'):rep(2000):match(('x?'):rep(3000) .. 'y')",
    "return ('a'):rep(100000):find('.-.-.-.-b')",
    "return ('a'):rep(100000):gsub('.*.*.*b', '')",
    "return ('('):rep(1000000):find('%b()')",
    "return (('a'):rep(50000) .. 'b'):rep(20):match('(.*)(.*)%1%2c')",
    "return ('a'):rep(1000000):find(('a'):rep(500000) .. 'b', 1, true)",
    "for _ in ('a'):rep(100000):gmatch('.-.-.-b') do end",
    "return table.insert({}, -2^31, 1)",
    "local t = {} for i = 1, 2000000 do t[i] = i % 7 end table.sort(t)",
    "local t = {} for i = 1, 100 do t[i] = t end return cmsgpack.pack(t)",
    "local t = 1 for i = 1, 50 do t = {t, t} end return cjson.encode(t)",
    "local t = ('[[]],'):rep(3000000) return cjson.decode('[' .. t .. '1]')",
    "return struct.size(('b'):rep(20000000))",
    "return cmsgpack.unpack('\\221\\0\\127\\255\\255' .. ('\\1'):rep(8388607))",
    "return select(2, loadstring(('x=1 '):rep(1000000)))",
    "return ('x'):rep(100000000):upper():lower():reverse()",
    "for i = 1, 100000 do collectgarbage() end",
};

static void endless_scripts_can_be_aborted(void **state)
{
    for (size_t i = 0; i < count_of(endless); i++) {
        lua_State *L = luaL_newstate();
        sandbox_open(L);
        const char *result = run(L, endless[i]);
        if (!result || !strstr(result, "ended"))
            fail_msg("%s: %s", endless[i], result ? result : "nothing");
        lua_close(L);
    }
}

/* ---- out of memory ---- */

struct memory {
    int left; /* allocations that still succeed */
    size_t used_bytes, limit_bytes;
};

static void *allocate(void *arg, void *old, size_t old_bytes, size_t bytes)
{
    struct memory *memory = arg;
    size_t used_bytes = memory->used_bytes - old_bytes + bytes;
    if (bytes > 0 && (memory->left-- <= 0 || used_bytes > memory->limit_bytes))
        return NULL;
    memory->used_bytes = used_bytes;
    if (bytes > 0)
        return realloc(old, bytes);
    free(old);
    return NULL;
}

static const char everything[] =
    "local t = cjson.decode('{\"a\": [1, \"x\\\\n\", [[{}]]], \"b\": \"' .. ('y'):rep(600) .. "
    "'\"}')\n"
    "local s = cjson.encode(t) .. cmsgpack.pack(t, 1, 'x') .. struct.pack('c0si', ('z'):rep(600), "
    "'x', 5)\n"
    "t = {cmsgpack.unpack(cmsgpack.pack(t, t))}\n"
    "s = s:gsub('(%w)(%w*)', '%2%1'):upper():reverse() .. ('%q %s'):format(s, s)\n"
    "for a in s:sub(-20):gmatch(('a?'):rep(20) .. '()') do t[#t + 1] = a end\n"
    "table.sort(t, function(a, b) return tostring(a) < tostring(b) end)\n"
    "return 'done'";

static void failed_allocations_raise_errors(void **state)
{
    struct memory memory = {.limit_bytes = SIZE_MAX};
    const char *result;
    int allocations = 0;
    do {
        memory.left = INT32_MAX;
        lua_State *L = lua_newstate(allocate, &memory);
        sandbox_open(L);
        memory.left = allocations++;
        result = run(L, everything);
        bool done = result && strcmp(result, "done") == 0;
        if (!done && (!result || !strstr(result, "not enough memory")))
            fail_msg("after %d allocations: %s", allocations - 1, result ? result : "nothing");
        result = done ? "done" : NULL;
        lua_close(L);
    } while (!result);
    assert_true(allocations > 100);
}

/* Lua 5.1 does not collect when an allocation fails, so garbage must be collected before that. */
static void garbage_is_collected_in_time(void **state)
{
    struct memory memory = {.left = INT32_MAX, .limit_bytes = 64 << 20};
    lua_State *L = lua_newstate(allocate, &memory);
    sandbox_open(L);
    steps_max = UINT64_MAX;
    const char *result = run(L, "local kept = {} for i = 1, 100000 do kept[i] = {i} end\n"
                                "local s = ('x'):rep(1000000)\n"
                                "for i = 1, 300 do s = s:upper() s = s:lower() end\n"
                                "return 'done'");
    steps_max = STEPS_MAX;
    assert_string_equal(result, "done");
    lua_close(L);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(endless_scripts_can_be_aborted),
        cmocka_unit_test(failed_allocations_raise_errors),
        cmocka_unit_test(garbage_is_collected_in_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
