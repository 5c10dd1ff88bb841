/* Strings that differ in a few bytes: the cost of interning them, counted in comparisons, their
 * hashes, and their lifetime under garbage collection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <lauxlib.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "lua_layout.h"

enum { VALUES = 20000, VALUE_BYTES = 1024 };

static uint64_t comparisons;

int __real_memcmp(const void *a, const void *b, size_t len);
int __wrap_memcmp(const void *a, const void *b, size_t len);

__attribute__((used)) int __wrap_memcmp(const void *a, const void *b, size_t len)
{
    comparisons++;
    return __real_memcmp(a, b, len);
}

/* Zeroes freed blocks, to expose a string that was freed too early. */
static void *allocate(void *arg, void *old, size_t old_bytes, size_t bytes)
{
    (void)arg;
    if (bytes > 0)
        return realloc(old, bytes);
    if (old)
        explicit_bzero(old, old_bytes);
    free(old);
    return NULL;
}

/* The number goes into bytes that Lua's own hash skips. */
static const char *value_of(int number)
{
    static char value[VALUE_BYTES + 1];
    memset(value, 'v', VALUE_BYTES);
    value[100 + sprintf(value + 100, "%05d", number)] = 'v';
    return value;
}

static void test_similar_values_take_linear_work(void **state)
{
    lua_State *L = lua_newstate(allocate, NULL);
    lua_createtable(L, VALUES, 0);
    comparisons = 0;
    for (int i = 1; i <= VALUES; i++) {
        lua_pushstring(L, value_of(i));
        lua_rawseti(L, 1, i);
        assert_in_range(comparisons, 0, 4 * VALUES);
    }
    for (int i = 1; i <= VALUES; i++) {
        lua_pushstring(L, value_of(i));
        lua_rawgeti(L, 1, i);
        assert_true(lua_rawequal(L, -1, -2));
        lua_pop(L, 2);
    }
    /* The lower bound proves that the wrapper is counting. */
    assert_in_range(comparisons, VALUES, 8 * VALUES);
    lua_close(L);
}

/* Strings are dropped and created again at every stage of the collector's cycle. */
static void test_garbage_is_revived(void **state)
{
    enum { KEPT = 50, KINDS = 300, ROUNDS = 30000 };
    lua_State *L = lua_newstate(allocate, NULL);
    int kept[KEPT] = {0};
    unsigned seed = 1;
    lua_createtable(L, KEPT, 0);
    for (int round = 0; round < ROUNDS; round++) {
        int place = round % KEPT;
        lua_rawgeti(L, 1, place + 1);
        if (round >= KEPT)
            assert_string_equal(lua_tostring(L, -1), value_of(kept[place]));
        lua_pop(L, 1);
        kept[place] = rand_r(&seed) % KINDS;
        lua_pushstring(L, value_of(kept[place]));
        lua_rawseti(L, 1, place + 1);
    }
    lua_settop(L, 0);
    lua_gc(L, LUA_GCCOLLECT, 0);
    assert_in_range(lua_gc(L, LUA_GCCOUNT, 0), 0, 20); /* in KB: all strings were freed */
    lua_close(L);
}

struct layout_string *__real_luaS_newlstr(lua_State *L, const char *bytes, size_t len);

/* Lua's own function finds a string only if it has Lua's hash, which decides the order of pairs().
 * Strings of over 16 bytes differ only in the middle, and so share a hint. */
static void test_short_strings_match_those_of_lua(void **state)
{
    lua_State *L = lua_newstate(allocate, NULL);
    unsigned seed = 1;
    for (int round = 0; round < 50000; round++) {
        char text[32];
        size_t len = (size_t)rand_r(&seed) % sizeof(text);
        memset(text, 0xe9, sizeof(text));
        text[len / 2] = (char)(rand_r(&seed) % 8 * 36);
        lua_pushlstring(L, text, len);
        assert_ptr_equal(layout_string_at(L, 1), __real_luaS_newlstr(L, text, len));
        assert_int_equal(lua_tostring(L, 1)[len], 0);
        lua_pop(L, 1);
    }
    lua_close(L);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_similar_values_take_linear_work),
        cmocka_unit_test(test_short_strings_match_those_of_lua),
        cmocka_unit_test(test_garbage_is_revived),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
