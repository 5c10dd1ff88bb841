/* The first fields of Lua 5.1.5's private structures, and inline forms of the API calls that every
 * script run makes many times.
 *
 * meson.build requires that version, the last of its series, and links it statically.
 * lua_layout_test.c and string_table_test.c fail if the structures do not match.
 *
 * A stack index must be positive and at most layout_top(). Owner: the thread of the state. */
#pragma once
#include <lua.h>
#include <stddef.h>
#include <stdint.h>

/* The collector's colors. The two whites swap their meaning with each cycle. */
enum { LAYOUT_WHITES = 3, LAYOUT_BLACK = 4 };
/* A bit next to the colors that Lua clears in a new object and then preserves (script_guard.h). */
enum : uint8_t { LAYOUT_TRANSIENT = 0x80 };

/* The start of every collectable object. */
struct [[gnu::may_alias]] layout_object {
    void *next;
    uint8_t type, color;
};

struct layout_string {
    struct layout_string *next;
    uint8_t type, color, keyword;
    uint32_t hash;
    size_t len;
    char bytes[];
};

struct layout_table {
    void *next;
    uint8_t type, color, flags, node_bits;
    struct layout_table *metatable;
    struct layout_value *array;
    struct layout_value
        *first_node; /* of the 2^node_bits outside the array; starts with its value */
    void *free_node, *next_gray;
    int array_size;
};

struct layout_value {
    void *object; /* or the bits of a number or boolean */
    int type;
};

struct layout_shared {
    struct layout_string **chains;
    uint32_t count, size; /* size is a power of two */
    lua_Alloc allocate;
    void *allocate_arg;
    uint8_t live_white;
    void *collector_lists[6];
    size_t concat_buffer[3];
    size_t step_at_bytes, total_bytes; /* the collector takes a step when they meet */
};

/* An active function call. */
struct layout_frame {
    struct layout_value *base, *function, *top;
    const uint32_t *instruction;
    int results; /* the number that the caller takes, or LUA_MULTRET */
};

struct layout_thread {
    void *next;
    uint8_t type, color, status;
    struct layout_value *top, *base;
    struct layout_shared *shared;
    struct layout_frame *frame;
    const uint32_t *next_instruction; /* of the innermost Lua function */
};

struct layout_upvalue {
    void *next;
    uint8_t type, color;
    struct layout_value *value;
};

/* A Lua function. */
struct layout_closure {
    void *next;
    uint8_t type, color, is_c, upvalue_count;
    void *next_gray, *environment, *prototype;
    struct layout_upvalue *upvalues[];
};

/* The compiler's state for one function, and an expression that it has parsed. */
struct layout_compiler {
    void *prototype, *constants, *enclosing, *lexer;
    lua_State *thread;
};

struct layout_expression {
    int kind;
};

enum : int { LAYOUT_EXPRESSION_UPVALUE = 7 };
enum : int { LAYOUT_OP_SETGLOBAL = 7, LAYOUT_OP_SETUPVAL = 8 };

/* An instruction has, from its lowest bit: the opcode (6 bits), A (8), C (9) and B (9). */
static inline int layout_opcode(uint32_t instruction)
{
    return instruction & 0x3f;
}

static inline uint32_t layout_operand_a(uint32_t instruction)
{
    return instruction >> 6 & 0xff;
}

static inline uint32_t layout_operand_b(uint32_t instruction)
{
    return instruction >> 23;
}

[[noreturn]] void luaD_throw(lua_State *L, int error);
void *luaM_realloc_(lua_State *L, void *old, size_t old_bytes, size_t bytes);
struct layout_string *luaS_newlstr(lua_State *L, const char *bytes, size_t len);
int luaK_exp2anyreg(struct layout_compiler *compiler, struct layout_expression *value);
int luaK_stringK(struct layout_compiler *compiler, struct layout_string *constant);
int luaK_codeABx(struct layout_compiler *compiler, int opcode, int a, unsigned bx);
void luaS_resize(lua_State *L, int size);
void luaC_barrierback(lua_State *L, struct layout_table *table);
struct layout_value *luaH_setstr(lua_State *L, struct layout_table *table,
                                 struct layout_string *name);

static inline struct layout_thread *layout_thread(lua_State *L)
{
    return (struct layout_thread *)(void *)L;
}

/* As lua_gettop(). */
static inline int layout_top(lua_State *L)
{
    return (int)(layout_thread(L)->top - layout_thread(L)->base);
}

static inline const struct layout_value *layout_at(lua_State *L, int index)
{
    return &layout_thread(L)->base[index - 1];
}

/* In a C function: returns false if it was called as a statement, which discards its results. */
static inline bool layout_results_are_used(lua_State *L)
{
    return layout_thread(L)->frame->results != 0;
}

/* Returns NULL if the value is not a string. Does not convert a number. */
static inline const struct layout_string *layout_string_at(lua_State *L, int index)
{
    const struct layout_value *value = layout_at(L, index);
    return value->type == LUA_TSTRING ? value->object : NULL;
}

/* Returns false if the table at index certainly has no key outside its array. */
static inline bool layout_may_have_fields(lua_State *L, int index)
{
    const struct layout_table *table = layout_at(L, index)->object;
    return table->node_bits > 0 || table->first_node->type != LUA_TNIL;
}

/* As lua_rawgeti(L, -1, at + 1). */
static inline void layout_element_push(lua_State *L, int at)
{
    struct layout_value *top = layout_thread(L)->top;
    const struct layout_table *table = top[-1].object;
    if (at >= table->array_size) {
        lua_rawgeti(L, -1, at + 1);
        return;
    }
    top->object = table->array[at].object;
    top->type = table->array[at].type;
    layout_thread(L)->top++;
}

/* Stores a value in a slot of the table. The collector must visit a black table again. */
static inline void layout_store(lua_State *L, struct layout_table *table, struct layout_value *slot,
                                const struct layout_value *value)
{
    slot->object = value->object;
    slot->type = value->type;
    if (table->color & LAYOUT_BLACK)
        luaC_barrierback(L, table);
}

/* As lua_rawseti(L, -2, at + 1), for a table that lua_createtable() has just made with more than at
 * elements. */
static inline void layout_element_set(lua_State *L, uint32_t at)
{
    const struct layout_value *value = --layout_thread(L)->top;
    struct layout_table *table = value[-1].object;
    layout_store(L, table, &table->array[at], value);
}

/* A field of a table. The caller protects both objects from garbage collection. */
struct layout_field {
    struct layout_table *table;
    struct layout_string *name; /* must not be the name of a metamethod */
};

static inline struct layout_field layout_field_at(lua_State *L, int table, int name)
{
    return (struct layout_field){layout_at(L, table)->object, layout_at(L, name)->object};
}

/* As lua_rawset(), for the value at index, which stays on the stack. May raise a memory error. */
static inline void layout_field_set(lua_State *L, struct layout_field field, int index)
{
    struct layout_value *slot = luaH_setstr(L, field.table, field.name);
    layout_store(L, field.table, slot, layout_at(L, index));
}
