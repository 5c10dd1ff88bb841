/* Runs Lua's garbage collector incrementally, in steps of a few microseconds.
 *
 * Lua 5.1 takes at most one step per allocation, however large the allocation is, and does not
 * collect when an allocation fails. lua_gc() does all outstanding work in one call, which can be a
 * whole cycle.
 *
 * Owner: the lcore of the state. Both functions may raise a Lua memory error. */
#pragma once
#include <lua.h>
#include <stddef.h>

/* Does the collection work that is due after an allocation of allocated_bytes. May yield
 * (script_pace.h). */
void collector_follow(lua_State *L, size_t allocated_bytes);

/* A full collection, which frees everything that is garbage when it starts. Zero it to start. Other
 * scripts may run between two steps, and the caller may abandon it at any time. */
struct collector {
    int passes;
};

/* Takes one step. Returns true when the collection is complete. */
bool collector_step(struct collector *c, lua_State *L);
