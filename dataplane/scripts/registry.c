#include "registry.h"
#include <limits.h>
#include "script_state.h"

int registry_add(lua_State *L)
{
    struct script_state *state = script_state_of(L);
    int reference = state->last_reference;
    for (bool taken = true; taken; lua_pop(L, 1)) {
        reference = reference > -INT_MAX ? reference - 1 : -1;
        lua_rawgeti(L, LUA_REGISTRYINDEX, reference);
        taken = !lua_isnil(L, -1);
    }
    state->last_reference = reference;
    lua_rawseti(L, LUA_REGISTRYINDEX, reference);
    return reference;
}

void registry_remove(lua_State *L, int reference)
{
    lua_pushnil(L);
    lua_rawseti(L, LUA_REGISTRYINDEX, reference);
}

void registry_set(lua_State *L, const void *key)
{
    lua_pushlightuserdata(L, (void *)key);
    lua_insert(L, -2);
    lua_rawset(L, LUA_REGISTRYINDEX);
}

void registry_clear(lua_State *L, const void *key)
{
    lua_pushnil(L);
    registry_set(L, key);
}

void registry_get(lua_State *L, const void *key)
{
    lua_pushlightuserdata(L, (void *)key);
    lua_rawget(L, LUA_REGISTRYINDEX);
}
