/* Stores values in the Lua registry, which protects them from garbage collection.
 *
 * Lua 5.1 loses values if an allocation fails while they move to a table's array part. References
 * are therefore negative numbers, which stay in the hash part.
 *
 * Owner: the lcore of the state. */
#pragma once
#include <lua.h>

/* Both pop the value to store, and may raise a memory error. registry_add() returns a reference for
 * lua_rawgeti(). */
int registry_add(lua_State *L);
void registry_set(lua_State *L, const void *key);

/* The key must be in the registry. These two never allocate, so they need no protected call. */
void registry_remove(lua_State *L, int reference);
void registry_clear(lua_State *L, const void *key);

/* Pushes the value, or nil if there is none. */
void registry_get(lua_State *L, const void *key);
