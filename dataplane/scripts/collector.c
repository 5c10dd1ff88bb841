#include "collector.h"
#include "script_guard.h"
#include "script_pace.h"

/* Lua's default. */
enum { STEP_MULTIPLIER = 200 };
/* Collector steps between two calls of script_pace(), and their cost if they are all due. */
enum { STEPS_PER_SLICE = 8, COST_STEPS = 1000 };

/* Triggers a collector step, if one is due, by pushing a string. The step has the default size even
 * if script_state.c has raised the multiplier because memory is short. */
static void step_if_due(lua_State *L)
{
    int multiplier = lua_gc(L, LUA_GCSETSTEPMUL, STEP_MULTIPLIER);
    lua_pushliteral(L, "");
    lua_pop(L, 1);
    lua_gc(L, LUA_GCSETSTEPMUL, multiplier);
}

void collector_follow(lua_State *L, size_t allocated_bytes)
{
    for (size_t kilobytes = allocated_bytes / 1024; kilobytes > 0; kilobytes--) {
        step_if_due(L);
        if (kilobytes % STEPS_PER_SLICE == 0)
            script_pace(L, COST_STEPS);
    }
}

/* Pushes a table with weak values, which is kept in the registry. */
static void push_weak_table(lua_State *L)
{
    static char key;
    lua_pushlightuserdata(L, &key);
    lua_rawget(L, LUA_REGISTRYINDEX);
    if (!lua_isnil(L, -1))
        return;
    lua_pop(L, 1);
    lua_newtable(L);
    script_guard_mark(lua_topointer(L, -1)); /* no script can see its changes */
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "v");
    lua_setfield(L, -2, "__mode");
    lua_setmetatable(L, -2);
    lua_pushlightuserdata(L, &key);
    lua_pushvalue(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

bool collector_step(struct collector *c, lua_State *L)
{
    lua_gc(L, LUA_GCRESTART, 0); /* makes a step due */
    step_if_due(L);
    push_weak_table(L);
    lua_pushlightuserdata(L, c);
    lua_rawget(L, -2);
    bool marked = lua_isnil(L, -1); /* the sentinel is gone, so a mark phase has ended */
    lua_pop(L, 1);
    if (marked) {
        lua_pushlightuserdata(L, c);
        lua_newtable(L);
        lua_rawset(L, -3);
        c->passes++;
    }
    lua_pop(L, 1);
    /* The first pass only plants the sentinel. The cycle in progress may have marked objects that
     * are garbage by now. The second cycle finds them, and has swept them when the third has
     * finished marking. */
    return c->passes > 3;
}
