#include "script_state.h"
#include <lauxlib.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "collector.h"
#include "handler.h"
#include "hot.h"
#include "log.h"
#include "redis_api.h"
#include "registry.h"
#include "sandbox.h"
#include "script_libraries.h"
#include "script_yield.h"

#define LIMIT_BYTES ((size_t)256 << 20)

/* Filling an allocation of this size takes about 100 us, so the script yields afterwards. */
#define LONG_BYTES ((size_t)1 << 20)

/* Below this heap size, the collector pauses longer between cycles: marking the live objects costs
 * the same, however little garbage there is. With a still longer pause, the garbage of short
 * scripts would leave the L2 cache before it is swept and reused. */
#define SMALL_HEAP_BYTES ((size_t)512 << 10)
#define PAUSE_DEFAULT 200 /* percent of the memory in use after the last cycle */
#define PAUSE_SMALL_HEAP 400

/* Tunes the collector to the heap size. Lua 5.1 takes at most one step per allocation, however
 * large, and does not collect when an allocation fails. So steps grow as the limit approaches: to
 * five times the default at a quarter of the limit, doubling with each further sixteenth. */
static void collector_retune(struct script_state *state)
{
    size_t sixteenth = state->limit_bytes / 16, quarter = 4 * sixteenth;
    if (!state->L)
        return;
    if (state->used_bytes < SMALL_HEAP_BYTES) {
        state->level_from = 0;
        state->level_until = SMALL_HEAP_BYTES;
    } else if (state->used_bytes < quarter) {
        state->level_from = SMALL_HEAP_BYTES;
        state->level_until = quarter;
    } else {
        state->level_from = state->used_bytes / sixteenth * sixteenth;
        state->level_until = state->level_from + sixteenth;
    }
    int level = (int)(state->level_from / sixteenth) - 3;
    if (level > 12) /* used_bytes can exceed the limit while state->unlimited is set */
        level = 12;
    lua_gc(state->L, LUA_GCSETPAUSE, state->level_from == 0 ? PAUSE_SMALL_HEAP : PAUSE_DEFAULT);
    lua_gc(state->L, LUA_GCSETSTEPMUL, level <= 0 ? 200 : 500 << level);
}

static void collector_tune(struct script_state *state)
{
    if (likely_false(state->used_bytes < state->level_from ||
                     state->used_bytes >= state->level_until))
        collector_retune(state);
}

/* Lua's allocator. */
static void *allocate(void *arg, void *old, size_t old_bytes, size_t bytes)
{
    struct script_state *state = arg;
    if (bytes == 0) {
        small_blocks_free(&state->small, old);
        state->used_bytes -= old_bytes;
        collector_tune(state); /* a cycle ends with frees; the next pause must match the new size */
        return NULL;
    }
    if (bytes > old_bytes && !state->unlimited &&
        state->used_bytes - old_bytes + bytes > state->limit_bytes) {
        state->refused = true;
        return NULL;
    }
    void *memory = old ? small_blocks_resize(&state->small, old, old_bytes, bytes)
                       : small_blocks_alloc(&state->small, bytes);
    if (likely_false(!memory) && bytes <= old_bytes)
        memory = old; /* Lua shrinks blocks where it cannot handle an error */
    if (likely_false(!memory)) {
        state->refused = true;
        state->heap_failures++;
    }
    if (memory)
        state->used_bytes += bytes - old_bytes;
    if (likely_false(bytes >= LONG_BYTES))
        script_yield_soon(state->running);
    collector_tune(state);
    return memory;
}

static hot_noinline void *reallocate_slow(lua_State *L, void *old, size_t old_bytes, size_t bytes)
{
    struct layout_shared *shared = layout_thread(L)->shared;
    void *memory = shared->allocate(shared->allocate_arg, old, old_bytes, bytes);
    if (!memory && bytes > 0)
        luaD_throw(L, LUA_ERRMEM);
    shared->total_bytes += bytes - old_bytes;
    return memory;
}

void *__wrap_luaM_realloc_(lua_State *L, void *old, size_t old_bytes, size_t bytes);

/* The linker sends Lua's allocations here (meson.build). The shortest script makes ten, so the
 * common case, a small block within the limit and the collector's current range, calls no other
 * function. */
__attribute__((used)) void *__wrap_luaM_realloc_(lua_State *L, void *old, size_t old_bytes,
                                                 size_t bytes)
{
    struct layout_shared *shared = layout_thread(L)->shared;
    if (likely_false(shared->allocate != allocate)) /* after lua_setallocf() */
        return reallocate_slow(L, old, old_bytes, bytes);
    struct script_state *state = shared->allocate_arg;
    if (bytes == 0) {
        if (!old) /* an empty array */
            return NULL;
        size_t used = state->used_bytes - old_bytes;
        if (likely_false(used < state->level_from || !small_blocks_keep(&state->small, old)))
            return reallocate_slow(L, old, old_bytes, 0);
        state->used_bytes = used;
        shared->total_bytes -= old_bytes;
        return NULL;
    }
    size_t used = state->used_bytes + bytes;
    bool fits = !old && used < state->level_until && used <= state->limit_bytes;
    void *memory = likely_true(fits) ? small_blocks_take(&state->small, bytes) : NULL;
    if (likely_false(!memory))
        return reallocate_slow(L, old, old_bytes, bytes);
    state->used_bytes = used;
    shared->total_bytes += bytes;
    return memory;
}

/* Handles an error outside any protected call. Lua raises one on a suspended coroutine if it cannot
 * allocate while it passes arguments to it; that error belongs to the resuming thread. Any other is
 * a bug. */
static int panic(lua_State *L)
{
    lua_State *resumer = script_state_of(L)->resumer;
    if (resumer && resumer != L && lua_status(L) == LUA_ERRMEM) {
        lua_pushliteral(resumer, "not enough memory");
        lua_error(resumer);
    }
    log_warning("Lua: uncaught error: %s", log_user_data(lua_tostring(L, -1)));
    CHECK(!"an error is caught");
    return 0;
}

struct script_state *script_state_of(lua_State *L)
{
    return layout_thread(L)->shared->allocate_arg;
}

/* Collector steps between yield points: about 100 us. */
#define COLLECT_STEPS 32

/* Their addresses are registry keys. */
static char collect_key, handler_error_key;

/* Takes up to COLLECT_STEPS steps, and returns whether the collection is complete. Runs protected;
 * the argument is the collector, or NULL for a full cycle without yielding. */
static int collect_protected(lua_State *L)
{
    struct collector *collector = lua_touserdata(L, 1);
    bool done = !collector;
    if (!collector)
        lua_gc(L, LUA_GCCOLLECT, 0);
    for (int i = 0; i < COLLECT_STEPS && !done; i++)
        done = collector_step(collector, L);
    lua_pushboolean(L, done);
    return 1;
}

/* Creates the global, so that setting it later cannot allocate. The registry keeps the globals
 * table and the name alive. */
static struct layout_field global_field(lua_State *L, const char *name)
{
    lua_pushboolean(L, false);
    sandbox_set_global(L, name);
    sandbox_push_globals(L);
    lua_pushstring(L, name);
    struct layout_field field = layout_field_at(L, lua_gettop(L) - 1, lua_gettop(L));
    registry_set(L, name);
    lua_pop(L, 1);
    return field;
}

static int open_all(lua_State *L)
{
    sandbox_open(L);
    redis_api_open(L);
    script_state_of(L)->keys_global = global_field(L, "KEYS");
    script_state_of(L)->argv_global = global_field(L, "ARGV");
    lua_pushcfunction(L, collect_protected);
    registry_set(L, &collect_key);
    /* lua_pcall() would allocate this message outside of its protection. */
    lua_pushliteral(L, "error in error handling");
    registry_set(L, &handler_error_key);
    return 0;
}

struct script_state *script_state_new(void)
{
    struct script_state *state = calloc(1, sizeof(*state));
    if (!state)
        return NULL;
    state->limit_bytes = LIMIT_BYTES;
    state->collect_at_bytes = LIMIT_BYTES / 2;
#ifndef SW_SANITIZE /* the sanitizers cannot detect a use after free in the arena */
    small_blocks_init(&state->small);
#endif
    state->L = lua_newstate(allocate, state);
    if (state->L)
        lua_atpanic(state->L, panic);
    if (state->L && lua_cpcall(state->L, open_all, NULL) == 0)
        return state;
    script_state_free(state);
    return NULL;
}

/* ---- compiled scripts ---- */

/* Invalidated scripts freed per call: a few microseconds. */
#define FORGOTTEN_PER_CALL 32

static void compiled_drop(struct script_state *state, struct compiled_script *c)
{
    registry_remove(state->L, c->function);
    script_release(c->script);
    free(c);
}

/* Frees up to count invalidated scripts. */
static void forgotten_drop(struct script_state *state, uint32_t count)
{
    for (; count > 0 && state->forgotten.count > 0; count--) {
        struct chain_node *n = chain_table_take(&state->forgotten, &state->forgotten_at);
        compiled_drop(state, container_from(n, struct compiled_script, node));
    }
}

static void recent_forget(struct script_state *state)
{
    memset(state->recent_sha, 0, sizeof(state->recent_sha));
    memset(state->recent_text, 0, sizeof(state->recent_text));
}

static void compiled_remove(struct script_state *state, const char *sha)
{
    struct compiled_script *c = script_compiled(state, sha);
    if (!c)
        return;
    chain_table_remove(&state->compiled, &c->node);
    compiled_drop(state, c);
    recent_forget(state);
}

static void compiled_forget(struct script_state *state)
{
    forgotten_drop(state, UINT32_MAX);
    state->forgotten = state->compiled;
    state->forgotten_at = UINT32_MAX;
    state->compiled = (struct chain_table){0};
    script_state_reclaim_reset(state);
    recent_forget(state);
}

/* ---- memory ---- */

/* Returns false if the collector could not allocate. */
static bool collect_some(struct script_state *state, struct collector *collector, bool *done)
{
    lua_State *L = state->L;
    registry_get(L, &collect_key);
    lua_pushlightuserdata(L, collector);
    state->unlimited = true;
    bool good = lua_pcall(L, 1, 1, 0) == 0;
    state->unlimited = false;
    *done = !good || lua_toboolean(L, -1);
    lua_pop(L, 1);
    return good;
}

bool script_state_collect_step(struct script_state *state, struct collector *collector)
{
    bool done = false;
    if (state->forgotten.count > 0)
        forgotten_drop(state, FORGOTTEN_PER_CALL);
    else if (!collect_some(state, collector, &done))
        (void)collect_some(state, NULL,
                           &done); /* unlike the steps, a whole cycle needs no memory */
    return done;
}

static hot_noinline void collect_all(struct script_state *state, struct call *c)
{
    /* Compiled scripts can be recompiled from the store. */
    compiled_forget(state);
    struct collector collector = {0};
    for (bool done = false; !done; call_pace(c, WORK_SLICE))
        done = script_state_collect_step(state, &collector);
    state->refused = false;
    size_t half = state->limit_bytes / 2;
    state->collect_at_bytes = half + (state->used_bytes < half ? 0 : state->used_bytes / 2);
}

void script_state_collect(struct script_state *state, struct call *c)
{
    if (likely_false(state->used_bytes >= state->collect_at_bytes || state->refused))
        collect_all(state, c);
}

/* Changes in Lua memory are reported to INFO once they add up to this size. */
#define REPORT_BYTES 65536

void script_state_report(struct script_state *state, struct script_store *store)
{
    int64_t more = (int64_t)(state->used_bytes - state->reported_bytes);
    if (more < REPORT_BYTES && more > -REPORT_BYTES)
        return;
    script_store_vm(store, more);
    state->reported_bytes = state->used_bytes;
}

void script_state_free(struct script_state *state)
{
    if (!state)
        return;
    CHECK(!state->running);
    if (state->L) {
        script_libraries_free(state);
        compiled_forget(state);
        forgotten_drop(state, UINT32_MAX);
        lua_close(state->L);
    }
    small_blocks_fini(&state->small);
    outbuf_clear(&state->out);
    scratch_free(&state->undo_scratch);
    free(state);
}

/* An lcore that has missed more evictions than the store remembers compiles its scripts again. */
static void evictions_follow(struct script_state *state, struct script_store *store)
{
    char sha[SCRIPT_SHA_LEN];
    for (uint64_t end = script_store_evictions(store); state->evictions < end; state->evictions++) {
        if (!script_store_evicted(store, state->evictions, sha)) {
            compiled_forget(state);
            state->evictions = end;
            return;
        }
        compiled_remove(state, sha);
    }
}

void script_state_follow(struct script_state *state, struct script_store *store)
{
    uint64_t generation = script_store_generation(store);
    if (likely_false(state->forgotten.count > 0))
        forgotten_drop(state, FORGOTTEN_PER_CALL);
    if (likely_false(state->evictions != script_store_evictions(store)))
        evictions_follow(state, store);
    if (likely_true(generation == state->generation))
        return;
    compiled_forget(state);
    state->generation = generation;
}

/* Compares by words, because the compiler calls memcmp() for this length. */
static bool sha_equal(const char *a, const char *b)
{
    uint64_t differs = 0;
#pragma GCC unroll 8
    for (size_t at = 0; at < SCRIPT_SHA_LEN; at += sizeof(differs)) {
        uint64_t x, y;
        memcpy(&x, a + at, sizeof(x));
        memcpy(&y, b + at, sizeof(y));
        differs |= x ^ y;
    }
    return differs == 0;
}

struct compiled_script *script_compiled(const struct script_state *state, const char *sha)
{
    for (struct chain_node *n = chain_first(&state->compiled, script_sha_hash(sha)); n;
         n = chain_next(n)) {
        struct compiled_script *c = container_from(n, struct compiled_script, node);
        if (sha_equal(c->script->sha, sha))
            return c;
    }
    return NULL;
}

static hot_noinline struct compiled_script *
compiled_sha_remember(struct script_state *state, struct slice sha, struct compiled_script **recent)
{
    char lower[SCRIPT_SHA_LEN];
    script_sha_lower(sha, lower);
    struct compiled_script *c = script_compiled(state, lower);
    if (c)
        *recent = c;
    return c;
}

struct compiled_script *script_compiled_sha(struct script_state *state, struct slice sha)
{
    if (sha.len != SCRIPT_SHA_LEN)
        return NULL;
    struct compiled_script **recent = &state->recent_sha[sha.data[0] % SCRIPTS_RECENT];
    if (likely_true(*recent && sha_equal((*recent)->script->sha, (const char *)sha.data)))
        return *recent;
    return compiled_sha_remember(state, sha, recent);
}

struct compiled_script *script_compiled_text(struct script_state *state, struct slice text)
{
    char sha[SCRIPT_SHA_LEN + 1];
    struct compiled_script **recent = &state->recent_text[text.len % count_of(state->recent_text)];
    if (likely_true(*recent && (*recent)->script->len == text.len &&
                    memcmp((*recent)->script->text, text.data, text.len) == 0))
        return *recent;
    script_digest(text, sha);
    struct compiled_script *c = script_compiled(state, sha);
    if (c)
        *recent = c;
    return c;
}

struct compiled_script *script_compiled_add(struct script_state *state, struct script *script,
                                            int function)
{
    compiled_remove(state, script->sha);
    struct compiled_script *c = malloc(sizeof(*c));
    if (c) {
        *c = (struct compiled_script){.script = script, .function = function};
        c->node.hash = script_sha_hash(script->sha);
        if (chain_table_add(&state->compiled, &c->node))
            return c;
    }
    free(c);
    registry_remove(state->L, function);
    script_release(script);
    return NULL;
}
