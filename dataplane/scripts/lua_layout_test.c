#include "lua_layout.h"
#include <lauxlib.h>
#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

static void values_are_read_as_by_the_api(void **state)
{
    lua_State *L = luaL_newstate();
    assert_int_equal(layout_top(L), 0);
    lua_pushlstring(L, "a\0b", 3);
    lua_pushnumber(L, 1);
    lua_newtable(L);
    assert_int_equal(layout_top(L), 3);
    for (int i = 1; i <= 3; i++)
        assert_int_equal(layout_at(L, i)->type, lua_type(L, i));
    assert_ptr_equal(layout_string_at(L, 1)->bytes, lua_tostring(L, 1));
    assert_int_equal(layout_string_at(L, 1)->len, 3);
    assert_null(layout_string_at(L, 2));
    assert_null(layout_string_at(L, 3));
    lua_close(L);
}

static void fields_outside_the_array_are_detected(void **state)
{
    lua_State *L = luaL_newstate();
    assert_int_equal(luaL_dostring(L, "return {}, {1, 2}, {ok = false}, {1, a = 1, err = 'e'}"), 0);
    for (int i = 1; i <= 4; i++)
        assert_int_equal(layout_may_have_fields(L, i), i > 2);
    lua_close(L);
}

static void elements_are_read_as_by_the_api(void **state)
{
    lua_State *L = luaL_newstate();
    assert_int_equal(luaL_dostring(L, "return {'a', 2.5, [3] = true, [4] = {}}"), 0);
    for (int at = 0; at < 5; at++) {
        layout_element_push(L, at);
        lua_rawgeti(L, 1, at + 1);
        assert_true(lua_rawequal(L, 2, 3));
        lua_settop(L, 1);
    }
    lua_close(L);
}

static void memory_is_counted_as_by_the_api(void **state)
{
    lua_State *L = luaL_newstate();
    assert_int_equal(layout_thread(L)->shared->total_bytes,
                     lua_gc(L, LUA_GCCOUNT, 0) * 1024 + lua_gc(L, LUA_GCCOUNTB, 0));
    lua_close(L);
}

static int used_calls;

static int count_if_used(lua_State *L)
{
    used_calls += layout_results_are_used(L);
    return 0;
}

static void only_a_statement_discards_results(void **state)
{
    lua_State *L = luaL_newstate();
    lua_register(L, "f", count_if_used);
    assert_int_equal(luaL_dostring(L, "f() f(1, 2)"), 0);
    assert_int_equal(used_calls, 0);
    assert_int_equal(luaL_dostring(L, "local a, t = f(), {f()} if f() then end return f()"), 0);
    assert_int_equal(used_calls, 4);
    lua_close(L);
}

/* The stack of the test below. */
enum { WEAK = 1, HOLDER, NAME, LIST };
enum { ELEMENTS = 200 };

/* Pushes a new table that only WEAK[number] refers to. */
static void push_watched(lua_State *L, int number)
{
    lua_newtable(L);
    lua_pushvalue(L, -1);
    lua_rawseti(L, WEAK, number);
}

/* Checks that the value on top of the stack has not been collected, and pops it. */
static void assert_watched(lua_State *L, int number)
{
    lua_rawgeti(L, WEAK, number);
    assert_true(lua_istable(L, -1) && lua_rawequal(L, -1, -2));
    lua_pop(L, 2);
}

/* The collector takes its shortest step after each store, so the stores meet every phase of a
 * cycle. A value that it missed would disappear from the weak table. */
static void stored_values_survive_collection(void **state)
{
    lua_State *L = luaL_newstate();
    assert_int_equal(luaL_dostring(L, "return {}, {__mode = 'v'}"), 0);
    lua_setmetatable(L, WEAK);
    lua_newtable(L);
    lua_pushliteral(L, "name");
    lua_gc(L, LUA_GCSETSTEPMUL, 1);
    const struct layout_field field = layout_field_at(L, HOLDER, NAME);
    for (int round = 0; round < 20; round++) {
        lua_createtable(L, ELEMENTS, 0);
        for (int i = 0; i < ELEMENTS; i++) {
            push_watched(L, i + 1);
            layout_element_set(L, (uint32_t)i);
            push_watched(L, 0);
            layout_field_set(L, field, LIST + 1);
            lua_pop(L, 1);
            lua_gc(L, LUA_GCSTEP, 0);
            lua_getfield(L, HOLDER, "name");
            assert_watched(L, 0);
        }
        for (int i = 1; i <= ELEMENTS; i++) {
            lua_rawgeti(L, LIST, i);
            assert_watched(L, i);
        }
        lua_pop(L, 1);
    }
    lua_close(L);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_are_read_as_by_the_api),
        cmocka_unit_test(fields_outside_the_array_are_detected),
        cmocka_unit_test(elements_are_read_as_by_the_api),
        cmocka_unit_test(memory_is_counted_as_by_the_api),
        cmocka_unit_test(only_a_statement_discards_results),
        cmocka_unit_test(stored_values_survive_collection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
