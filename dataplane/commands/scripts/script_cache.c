#include "script_cache.h"
#include <string.h>
#include "handler.h"
#include "lib_base.h"
#include "registry.h"
#include "sandbox.h"
#include "script_header.h"
#include "script_libraries.h"
#include "script_pace.h"
#include "script_run.h"

struct script_state *call_script_state(struct call *c)
{
    struct worker *w = c->worker;
    if (!w->scripts)
        w->scripts = script_state_new();
    if (w->scripts)
        script_state_follow(w->scripts, w->node->scripts);
    else
        reply_error(c->reply, REPLY_OOM);
    return w->scripts;
}

bool call_libraries_follow(struct call *c)
{
    if (!call_script_state(c))
        return false;
    if (script_libraries_follow(c))
        return true;
    reply_error(c->reply, REPLY_OOM);
    return false;
}

/* ---- compiling ---- */

struct chunk {
    const struct script *script;
    int function;   /* its registry reference */
    uint64_t bytes; /* an estimate of the Lua memory that it occupies */
};

/* Largest script for sandbox_optimize_globals(), which cannot yield: about 10 us. */
#define OPTIMIZE_BYTES_MAX 8192

/* Lua does not report the size of a function, but its dump has the same parts. Each part also has
 * about this much overhead in memory. */
#define DUMP_PART_BYTES 16
/* The collector lets the heap grow to this multiple of its live objects. */
#define HEAP_GROWTH 2

static int dump_measure(lua_State *L, const void *part, size_t len, void *chunk)
{
    ((struct chunk *)chunk)->bytes += HEAP_GROWTH * (len + DUMP_PART_BYTES);
    script_pace(L, 1);
    return 0;
}

/* The body starts with the newline that ends "#!lua …", which preserves line numbers. */
static int load_chunk(lua_State *L)
{
    struct chunk *chunk = lua_touserdata(L, 1);
    const struct script *script = chunk->script;
    if (lib_base_load(L, script->text + script->body_at, script->len - script->body_at,
                      "@user_script") != 0)
        return lua_error(L);
    if (script->len <= OPTIMIZE_BYTES_MAX)
        sandbox_optimize_globals(L);
    lua_dump(L, dump_measure, chunk);
    chunk->function = registry_add(L);
    return 0;
}

/* Returns the text of the error on top of the stack. After SCRIPT KILL, the error is a table. */
static const char *error_text(lua_State *L)
{
    if (lua_istable(L, -1))
        lua_getfield(L, -1, "err"); /* takes no collector step, which could raise an error */
    return lua_tostring(L, -1);
}

/* Compiles chunk->script and sets the other fields. It uses its own Lua thread, because it may
 * yield to other scripts and compilations. Returns false after replying with an error. */
static bool compile(struct call *c, struct script_state *state, struct chunk *chunk)
{
    struct script_run run = {.call = c, .state = state, .may_move = call_is_time_sliced(c)};
    if (!script_run_begin(&run)) {
        reply_error(c->reply, REPLY_OOM);
        return false;
    }
    bool good = lua_cpcall(run.thread, load_chunk, chunk) == 0;
    script_running_remove(c->worker->node, &run.running);
    /* A kill that came too late to stop the compiler must still prevent the run. */
    bool killed = script_running_is_killed(&run.running);
    if (killed)
        reply_error(c->reply, "ERR Script killed by user with SCRIPT KILL...");
    else if (!good)
        reply_errorf(c->reply, "ERR Error compiling script (new function): %s",
                     error_text(run.thread));
    script_run_end(&run);
    if (good && killed)
        registry_remove(state->L, chunk->function);
    return good && !killed;
}

/* Adds the function to the lcore's compiled scripts. Fetch stored from the store after compiling,
 * so that the lcore cannot have missed its eviction. If stored is NULL, replies with the error
 * missing. Takes over the references to stored and the function. */
static struct compiled_script *keep(struct call *c, struct script *stored,
                                    const struct chunk *chunk, const char *missing)
{
    struct script_state *state = c->worker->scripts;
    if (!stored) {
        registry_remove(state->L, chunk->function);
        reply_error(c->reply, missing);
        return NULL;
    }
    script_count_copy(c->worker->node->scripts, stored, c->worker->id, chunk->bytes);
    struct compiled_script *compiled = script_compiled_add(state, stored, chunk->function);
    if (!compiled)
        reply_error(c->reply, REPLY_OOM);
    return compiled;
}

/* ---- lookup ---- */

struct compiled_script *call_script_by_sha(struct call *c, struct slice sha)
{
    struct script_state *state = call_script_state(c);
    if (!state)
        return NULL;
    struct compiled_script *compiled = script_compiled_sha(state, sha);
    if (likely_true(compiled != NULL)) {
        script_touch(compiled->script);
        return compiled;
    }
    struct script *script = script_find(c->worker->node->scripts, sha);
    if (!script) {
        reply_error(c->reply, SCRIPT_UNKNOWN);
        return NULL;
    }
    struct chunk chunk = {.script = script};
    script_touch(script);
    bool good = compile(c, state, &chunk);
    script_release(script);
    if (!good)
        return NULL;
    return keep(c, script_find(c->worker->node->scripts, sha), &chunk, SCRIPT_UNKNOWN);
}

static void pace_digest(void *c)
{
    call_pace(c, WORK_SLICE);
}

/* A script that fails to compile is not cached. */
struct compiled_script *call_script_by_text(struct call *c, struct slice text, bool pin)
{
    char sha[SCRIPT_SHA_LEN + 1], error[256];
    struct script_header header;
    struct script_state *state = call_script_state(c);
    if (!state)
        return NULL;
    bool is_long = text.len > WORK_BYTES_MAX;
    if (is_long)
        script_digest_paced(text, sha, pace_digest, c);
    struct compiled_script *compiled =
        is_long ? script_compiled(state, sha) : script_compiled_text(state, text);
    struct script_store *store = c->worker->node->scripts;
    if (likely_true(compiled && (!pin || script_pin(store, compiled->script->sha)))) {
        script_touch(compiled->script);
        return compiled;
    }
    if (!script_header_parse(text, &header, error, sizeof(error))) {
        reply_errorf(c->reply, "ERR %s", error);
        return NULL;
    }
    if (!is_long)
        script_digest(text, sha);
    struct script *script = script_new(text, sha, header.flags, header.body_at);
    if (!script) {
        reply_error(c->reply, REPLY_OOM);
        return NULL;
    }
    struct chunk chunk = {.script = script};
    if (compile(c, state, &chunk))
        return keep(c, script_add(store, script, pin ? SCRIPT_PINNED : SCRIPT_CACHED), &chunk,
                    REPLY_OOM);
    script_release(script);
    return NULL;
}
