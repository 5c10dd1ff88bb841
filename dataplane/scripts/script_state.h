/* One lcore's Lua state and compiled scripts. All scripts of the lcore share the state; each run
 * has its own Lua thread.
 *
 * Owner: the lcore, which creates the state when it first needs it. Lua may allocate up to
 * limit_bytes; beyond that, a script fails with "not enough memory". */
#pragma once
#include <lua.h>
#include <stddef.h>
#include <stdint.h>
#include "collector.h"
#include "lua_layout.h"
#include "outbuf.h"
#include "scratch.h"
#include "script_store.h"
#include "small_blocks.h"
#include "worker.h"

struct call;
struct script_libraries;
struct script_run;

#define SCRIPTS_RECENT 16

struct script_state {
    lua_State *L;
    lua_State *thread;           /* cached for the next run; NULL if taken */
    struct outbuf out;           /* for the replies of redis.call(); keeps a block between runs */
    bool out_borrowed;           /* a run uses out */
    struct scratch undo_scratch; /* cached for the next run's undo records (script_undo.h) */
    struct script_run *running;  /* the active run, whose KEYS and ARGV are installed; or NULL */
    struct layout_field keys_global, argv_global; /* the globals KEYS and ARGV */
    struct chain_table compiled;
    /* Lookup caches for compiled, indexed by the digest's first character and by the text's
     * length. */
    struct compiled_script *recent_sha[SCRIPTS_RECENT], *recent_text[16 * SCRIPTS_RECENT];
    struct chain_table forgotten; /* invalidated scripts, freed incrementally */
    uint32_t forgotten_at;
    uint64_t generation;                /* the store generation that compiled belongs to */
    uint64_t evictions;                 /* number of the store's evictions applied to compiled */
    struct script_libraries *libraries; /* script_libraries.h; NULL until first needed */
    const void *function_env;           /* the table of function_env.h, or NULL */
    struct layout_value discarded;      /* written by script_guard.c, never read */
    struct small_blocks small;
    size_t used_bytes, limit_bytes;
    size_t collect_at_bytes;
    /* The range of used_bytes in which the current collector settings apply. */
    size_t level_from, level_until;
    bool refused;           /* an allocation has failed since the last full collection */
    size_t reported_bytes;  /* used_bytes as last reported to the store */
    bool unlimited;         /* limit_bytes is suspended for the node's own bookkeeping */
    uint32_t heap_failures; /* allocations that failed below the limit */
    int last_reference;     /* registry.h */
    lua_State *resumer;     /* the Lua thread that last resumed a coroutine */
    uint32_t run_count;     /* runs that have begun and not ended, including suspended ones */
    struct {
        struct collector collector;
        size_t start_bytes; /* used_bytes when the current collection started; 0 if there is none */
        size_t live_bytes;  /* what the last one could not free; 0 if that may be garbage by now */
    } reclaim;              /* script_reclaim.h */
};

/* A script that this lcore has compiled. function is its registry reference. */
struct compiled_script {
    struct chain_node node;
    struct script *script;
    int function;
};

/* Returns NULL if out of memory. */
struct script_state *script_state_new(void);
void script_state_free(struct script_state *state);
/* If memory is short or an allocation has failed, drops the compiled scripts and runs a full
 * collection, so that the next script can use the memory. Yields if the call is time-sliced. */
void script_state_collect(struct script_state *state, struct call *c);
/* Frees some invalidated scripts, or advances the collection by about 100 us. Returns true when
 * the collection is complete. */
bool script_state_collect_step(struct script_state *state, struct collector *collector);
/* Call it when live data has become garbage. A collection in progress may have marked that data,
 * so the next one starts from the beginning. */
static inline void script_state_reclaim_reset(struct script_state *state)
{
    state->reclaim.live_bytes = state->reclaim.start_bytes = 0;
}
/* Reports a change of used_bytes to INFO, unless it is small. */
void script_state_report(struct script_state *state, struct script_store *store);
/* Returns the state that a Lua thread belongs to. */
struct script_state *script_state_of(lua_State *L);

/* Drops the scripts that the store has flushed or evicted. Call it before a script is looked up; it
 * invalidates the results of earlier lookups. */
void script_state_follow(struct script_state *state, struct script_store *store);
/* Finds a script by its lower-case digest. Returns NULL if this lcore has not compiled it. */
struct compiled_script *script_compiled(const struct script_state *state, const char *sha);
/* The same lookup by a client-supplied digest in any case, and by source text. */
struct compiled_script *script_compiled_sha(struct script_state *state, struct slice sha);
struct compiled_script *script_compiled_text(struct script_state *state, struct slice text);
/* Takes over the caller's reference to script and the function's registry reference (registry.h),
 * even on failure. Replaces an entry with the same digest. Returns NULL if out of memory. */
struct compiled_script *script_compiled_add(struct script_state *state, struct script *script,
                                            int function);
