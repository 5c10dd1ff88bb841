/* Runs a script repeatedly in the node's Lua sandbox, without a node, for lua_libraries.py.
 *
 * usage: lua_run SCRIPT_FILE. Standard input supplies ARGV[1] for each run, and standard output
 * gets the script's string result. Both are framed by a 4-byte little-endian length. */
#include "protected_calls.h"
#include "sandbox.h"
#include "script_pace.h"
#include <lauxlib.h>
#include <stdio.h>
#include <stdlib.h>

/* In the node, a garbage collection may run whenever a library function yields. This forces one
 * every 10,000 steps. */
void script_pace(lua_State *L, uint32_t steps)
{
    static uint64_t seen;
    if (seen / 10000 != (seen + steps) / 10000)
        lua_gc(L, LUA_GCCOLLECT, 0);
    seen += steps;
}

/* Lua's own pcall functions suffice, because no script is killed here. */
void protected_calls_open(lua_State *L)
{
    (void)L;
}

static bool read_text(FILE *file, char **text, size_t length)
{
    *text = realloc(*text, length + 1);
    return *text && fread(*text, 1, length, file) == length;
}

static void push_script(lua_State *L, const char *name)
{
    char *text = NULL;
    FILE *file = fopen(name, "rb");
    long length = file && fseek(file, 0, SEEK_END) == 0 ? ftell(file) : -1;
    if (length < 0 || fseek(file, 0, SEEK_SET) != 0 || !read_text(file, &text, (size_t)length) ||
        luaL_loadbuffer(L, text, (size_t)length, "@user_script") != 0) {
        fprintf(stderr, "cannot load the script %s\n", name);
        exit(2);
    }
    fclose(file);
    free(text);
}

int main(int argc, char **argv)
{
    lua_State *L = luaL_newstate();
    if (argc != 2 || !L)
        return 2;
    sandbox_open(L);
    push_script(L, argv[1]);
    char *text = NULL;
    uint32_t length;
    while (fread(&length, sizeof length, 1, stdin) == 1 && read_text(stdin, &text, length)) {
        lua_createtable(L, 1, 0);
        lua_pushlstring(L, text, length);
        lua_rawseti(L, -2, 1);
        sandbox_set_global(L, "ARGV");
        lua_newtable(L);
        sandbox_set_global(L, "KEYS");
        lua_State *thread = lua_newthread(L);
        lua_pushvalue(L, 1);
        lua_xmove(L, thread, 1);
        lua_pcall(thread, 0, 1, 0);
        size_t result_length;
        const char *result = lua_tolstring(thread, -1, &result_length);
        length = (uint32_t)result_length;
        fwrite(&length, sizeof length, 1, stdout);
        fwrite(result, 1, result_length, stdout);
        fflush(stdout);
        lua_settop(L, 1);
    }
    free(text);
    lua_close(L);
    return 0;
}
