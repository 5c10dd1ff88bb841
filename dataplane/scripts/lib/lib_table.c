#include "lib_table.h"
#include "sandbox.h"
#include "script_buffer.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <lualib.h>

/* Costs for script_pace(): moving an element, and a comparison with its overhead. */
enum { MOVE_STEPS = 2, COMPARE_STEPS = 10 };

static int check_length(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    return (int)lua_objlen(L, 1);
}

static void copy_element(lua_State *L, int from, int to)
{
    lua_rawgeti(L, 1, from);
    lua_rawseti(L, 1, to);
    script_pace(L, MOVE_STEPS);
}

/* ---- insert, remove, concat ---- */

static int table_insert(lua_State *L)
{
    int end = check_length(L) + 1, place = end;
    int arguments = lua_gettop(L);
    if (arguments != 2 && arguments != 3)
        return luaL_error(L, "wrong number of arguments to 'insert'");
    if (arguments == 3)
        place = luaL_checkint(L, 2);
    sandbox_refuse_protected(L, 1);
    for (int i = end; i > place; i--)
        copy_element(L, i - 1, i);
    lua_rawseti(L, 1, place);
    return 0;
}

static int table_remove(lua_State *L)
{
    int end = check_length(L);
    int place = luaL_optint(L, 2, end);
    if (place < 1 || place > end)
        return 0;
    lua_rawgeti(L, 1, place);
    for (; place < end; place++)
        copy_element(L, place + 1, place);
    lua_pushnil(L);
    lua_rawseti(L, 1, end);
    return 1;
}

static void add_element(lua_State *L, struct script_buffer *out, int i)
{
    lua_rawgeti(L, 1, i);
    if (!lua_isstring(L, -1))
        luaL_error(L, "invalid value (%s) at index %d in table for 'concat'", luaL_typename(L, -1),
                   i);
    size_t length;
    const char *text = lua_tolstring(L, -1, &length);
    script_buffer_add(out, text, length);
    lua_pop(L, 1);
    script_pace(L, MOVE_STEPS);
}

static int table_concat(lua_State *L)
{
    size_t length;
    const char *separator = luaL_optlstring(L, 2, "", &length);
    luaL_checktype(L, 1, LUA_TTABLE);
    int first = luaL_optint(L, 3, 1);
    int last = lua_isnoneornil(L, 4) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 4);
    struct script_buffer out;
    script_buffer_open(&out, L);
    for (; first < last; first++) {
        add_element(L, &out, first);
        script_buffer_add(&out, separator, length);
    }
    if (first == last)
        add_element(L, &out, first);
    script_buffer_push(&out);
    return 1;
}

/* ---- sort ---- */

/* Comparisons between two calls of script_pace(). */
enum { COMPARES_PER_SLICE = 50 };

struct sorting {
    lua_State *L;
    bool by_function; /* the comparator is at index 2 */
    uint32_t compared;
};

/* Returns true if the value at stack index a sorts before the one at b. Both indexes are
 * negative. */
static bool before(struct sorting *s, int a, int b)
{
    lua_State *L = s->L;
    if (++s->compared == COMPARES_PER_SLICE) {
        s->compared = 0;
        script_pace(L, COMPARES_PER_SLICE * COMPARE_STEPS);
    }
    if (!s->by_function)
        return lua_lessthan(L, a, b);
    lua_pushvalue(L, 2);
    lua_pushvalue(L, a - 1);
    lua_pushvalue(L, b - 2);
    lua_call(L, 2, 1);
    bool yes = lua_toboolean(L, -1);
    lua_pop(L, 1);
    return yes;
}

/* Swaps elements i and j if they are out of order. */
static void order_pair(struct sorting *s, int i, int j)
{
    lua_State *L = s->L;
    lua_rawgeti(L, 1, i);
    lua_rawgeti(L, 1, j);
    if (before(s, -1, -2)) {
        lua_rawseti(L, 1, i);
        lua_rawseti(L, 1, j);
    } else {
        lua_pop(L, 2);
    }
}

static void swap(lua_State *L, int i, int j)
{
    lua_rawgeti(L, 1, i);
    lua_rawgeti(L, 1, j);
    lua_rawseti(L, 1, i);
    lua_rawseti(L, 1, j);
}

/* Scans from i in the direction of step (1 or -1) for an element on the wrong side of the pivot.
 * Returns its index, and leaves the element on the stack above the pivot. */
static int find_misplaced(struct sorting *s, int i, int step, int limit)
{
    lua_State *L = s->L;
    for (;;) {
        i += step;
        lua_rawgeti(L, 1, i);
        if (!(step > 0 ? before(s, -1, -2) : before(s, -3, -1)))
            return i;
        if (step > 0 ? i > limit : i < limit)
            luaL_error(L, "invalid order function for sorting");
        lua_pop(L, 1);
    }
}

/* Partitions first to last around the median of three, which the caller has already ordered.
 * Returns the pivot's index. */
static int partition(struct sorting *s, int first, int last)
{
    lua_State *L = s->L;
    int middle = (first + last) / 2, i = first, j = last - 1;
    lua_rawgeti(L, 1, middle); /* the pivot stays on the stack */
    swap(L, middle, last - 1);
    for (;;) {
        i = find_misplaced(s, i, 1, last);
        j = find_misplaced(s, j, -1, first);
        if (j < i)
            break;
        lua_rawseti(L, 1, i);
        lua_rawseti(L, 1, j);
    }
    lua_pop(L, 3);
    swap(L, last - 1, i);
    return i;
}

/* Lua's quicksort algorithm. It recurses only into the smaller part, so at most 31 levels deep. */
static void sort_range(struct sorting *s, int first, int last)
{
    lua_State *L = s->L;
    while (first < last) {
        order_pair(s, first, last);
        if (last - first == 1)
            return;
        int middle = (first + last) / 2;
        lua_rawgeti(L, 1, middle);
        lua_rawgeti(L, 1, first);
        if (before(s, -2, -1)) {
            lua_rawseti(L, 1, middle);
            lua_rawseti(L, 1, first);
        } else {
            lua_pop(L, 2);
            order_pair(s, middle, last);
        }
        if (last - first == 2)
            return;
        int pivot = partition(s, first, last);
        if (pivot - first < last - pivot) {
            sort_range(s, first, pivot - 1);
            first = pivot + 1;
        } else {
            sort_range(s, pivot + 1, last);
            last = pivot - 1;
        }
    }
}

static int table_sort(lua_State *L)
{
    int length = check_length(L);
    luaL_checkstack(L, 40, "");
    if (!lua_isnoneornil(L, 2))
        luaL_checktype(L, 2, LUA_TFUNCTION);
    lua_settop(L, 2);
    struct sorting sorting = {.L = L, .by_function = !lua_isnil(L, 2)};
    sort_range(&sorting, 1, length);
    return 0;
}

/* ---- legacy functions ---- */

static int table_getn(lua_State *L)
{
    lua_pushinteger(L, check_length(L));
    return 1;
}

static int table_setn(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    return luaL_error(L, "'setn' is obsolete");
}

static int table_maxn(lua_State *L)
{
    lua_Number most = 0;
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushnil(L);
    while (lua_next(L, 1)) {
        lua_pop(L, 1);
        if (lua_type(L, -1) == LUA_TNUMBER && lua_tonumber(L, -1) > most)
            most = lua_tonumber(L, -1);
        script_pace(L, MOVE_STEPS);
    }
    lua_pushnumber(L, most);
    return 1;
}

/* Calls argument 2 with the key and value on top of the stack. Returns true if the result is not
 * nil. */
static bool visit(lua_State *L)
{
    lua_pushvalue(L, 2);
    lua_pushvalue(L, -3);
    lua_pushvalue(L, -3);
    lua_call(L, 2, 1);
    script_pace(L, COMPARE_STEPS);
    if (!lua_isnil(L, -1))
        return true;
    lua_pop(L, 2);
    return false;
}

static int table_foreach(lua_State *L)
{
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_checktype(L, 2, LUA_TFUNCTION);
    sandbox_unwrap_proxy(L, 1);
    lua_pushnil(L);
    while (lua_next(L, 1)) {
        if (visit(L))
            return 1;
    }
    return 0;
}

static int table_foreachi(lua_State *L)
{
    int length = check_length(L);
    luaL_checktype(L, 2, LUA_TFUNCTION);
    for (int i = 1; i <= length; i++) {
        lua_pushinteger(L, i);
        lua_rawgeti(L, 1, i);
        if (visit(L))
            return 1;
        lua_pop(L, 1);
    }
    return 0;
}

void lib_table_open(lua_State *L)
{
    static const luaL_Reg own[] = {
        {"concat", table_concat},     {"foreach", table_foreach},
        {"foreachi", table_foreachi}, {"getn", table_getn},
        {"insert", table_insert},     {"maxn", table_maxn},
        {"remove", table_remove},     {"setn", table_setn},
        {"sort", table_sort},         {NULL, NULL},
    };
    luaL_register(L, LUA_TABLIBNAME, own);
    lua_pop(L, 1);
}
