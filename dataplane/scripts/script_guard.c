#include "script_guard.h"
#include <lauxlib.h>
#include "hot.h"
#include "script_run.h"
#include "script_yield.h"

/* Stack slots for building the error. */
static constexpr int ERROR_SLOTS = 4;

void script_guard_restart(lua_State *L)
{
    luaL_checkstack(L, ERROR_SLOTS, "cannot restart the function");
    script_run_restart(script_state_of(L)->running, L);
}

/* Declares Lua's original function, and begins the definition of its replacement. */
#define WRAP(result, name, ...)        \
    result __real_##name(__VA_ARGS__); \
    result __wrap_##name(__VA_ARGS__); \
    [[gnu::used]] result __wrap_##name(__VA_ARGS__)

/* ---- new objects ---- */

/* Lua calls this for each new table, closure and thread. */
WRAP(void, luaC_link, lua_State *L, struct layout_object *object, uint8_t type)
{
    __real_luaC_link(L, object, type);
    object->color |= layout_thread(L)->color & LAYOUT_TRANSIENT;
}

/* The result is new, or belongs to a local variable of L. */
WRAP(struct layout_upvalue *, luaF_findupval, lua_State *L, struct layout_value *local)
{
    struct layout_upvalue *upvalue = __real_luaF_findupval(L, local);
    upvalue->color |= layout_thread(L)->color & LAYOUT_TRANSIENT;
    return upvalue;
}

/* ---- upvalues ---- */

static bool belongs_to_library(const struct script_run *run)
{
    return run && (run->loading || (run->script && run->script->flags & SCRIPT_FUNCTION));
}

/* Compiles an assignment. One to an upvalue is announced by a SETGLOBAL of the same value, which
 * reaches luaH_set() with the function environment. No jump can pass over that instruction. */
WRAP(void, luaK_storevar, struct layout_compiler *compiler, struct layout_expression *variable,
     struct layout_expression *value)
{
    lua_State *L = compiler->thread;
    if (variable->kind == LAYOUT_EXPRESSION_UPVALUE &&
        belongs_to_library(script_state_of(L)->running)) {
        int source = luaK_exp2anyreg(compiler, value);
        int name = luaK_stringK(compiler, luaS_newlstr(L, "", 0));
        luaK_codeABx(compiler, LAYOUT_OP_SETGLOBAL, source, (unsigned)name);
    }
    __real_luaK_storevar(compiler, variable, value);
}

static bool is_same(const struct layout_value *a, const struct layout_value *b)
{
    if (a->type != b->type)
        return false;
    if (a->type == LUA_TBOOLEAN) /* Lua sets only the low half */
        return (uint32_t)(uintptr_t)a->object == (uint32_t)(uintptr_t)b->object;
    return a->type == LUA_TNIL || a->object == b->object;
}

/* Checks the SETUPVAL that runs next. Returns a slot for the announcing SETGLOBAL, which is not
 * nil, so that Lua stores the value there and ignores the environment's metatable. */
static struct layout_value *upvalue_guard(lua_State *L, uint32_t assignment)
{
    const struct layout_thread *thread = layout_thread(L);
    const struct layout_closure *closure = thread->frame->function->object;
    const struct layout_upvalue *upvalue = closure->upvalues[layout_operand_b(assignment)];
    if (script_guard_protects(L, upvalue) &&
        !is_same(upvalue->value, &thread->base[layout_operand_a(assignment)]))
        script_guard_restart(L);
    struct layout_value *discarded = &script_state_of(L)->discarded;
    discarded->type = LUA_TBOOLEAN;
    return discarded;
}

/* ---- tables ---- */

static struct layout_value *set_checked(lua_State *L, struct layout_table *table,
                                        const struct layout_value *key);

/* Lua calls this before each store into a table, also if __newindex then handles it. */
WRAP(struct layout_value *, luaH_set, lua_State *L, struct layout_table *table,
     const struct layout_value *key)
{
    if (likely_false(table->metatable || script_guard_protects(L, table)))
        return set_checked(L, table, key);
    return __real_luaH_set(L, table, key);
}

static hot_noinline struct layout_value *set_checked(lua_State *L, struct layout_table *table,
                                                     const struct layout_value *key)
{
    const uint32_t *next = layout_thread(L)->next_instruction;
    if (table != script_state_of(L)->function_env)
        script_guard(L, table);
    else if (layout_opcode(*next) == LAYOUT_OP_SETUPVAL)
        return upvalue_guard(L, *next);
    return __real_luaH_set(L, table, key);
}

WRAP(struct layout_value *, luaH_setnum, lua_State *L, struct layout_table *table, int key)
{
    script_guard(L, table);
    return __real_luaH_setnum(L, table, key);
}
