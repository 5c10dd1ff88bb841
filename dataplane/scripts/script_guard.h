/* Keeps a function that may still be rolled back from changing its library's variables (ADR 12).
 *
 * Such a run is guarded: its Lua thread and every object that it creates are marked as transient.
 * Before it changes an unmarked table, upvalue, coroutine or iterator, it is restarted with the
 * whole keyspace, where it cannot be rolled back. A transient object can therefore never become
 * reachable from a library. EVAL scripts need no guard, because they have no variables that outlive
 * a run.
 *
 * The linker sends Lua's internal calls here (meson.build). Lua assigns an upvalue without any
 * call, so the code of libraries gets an extra instruction before each such assignment.
 *
 * Owner: the lcore of the state. */
#pragma once
#include "lua_layout.h"

/* Marks a table, closure, upvalue or thread as transient. Marking a thread guards it. */
static inline void script_guard_mark(const void *object)
{
    ((struct layout_object *)(uintptr_t)object)->color |= LAYOUT_TRANSIENT;
}

static inline bool script_guard_protects(lua_State *L, const void *object)
{
    const struct layout_object *header = object;
    return layout_thread(L)->color & ~header->color & LAYOUT_TRANSIENT;
}

/* Raises the error that restarts the active run with the whole keyspace. */
void script_guard_restart(lua_State *L);

/* Call it before C code changes an object other than by storing into a table. */
static inline void script_guard(lua_State *L, const void *object)
{
    if (script_guard_protects(L, object))
        script_guard_restart(L);
}

/* Call it before a C function changes the state that it keeps in its own upvalues. */
static inline void script_guard_own_upvalues(lua_State *L)
{
    script_guard(L, layout_thread(L)->frame->function->object);
}
