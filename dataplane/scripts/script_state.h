/* Lua on one lcore: the state that all its scripts share, each on a thread of its own, with what
 * they have compiled.
 *
 * Owner: the lcore. Memory: of Lua at most limit_bytes, beyond which a script gets "not enough
 * memory"; made when the first script runs. */
#pragma once
#include <lua.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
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
    lua_State *thread;           /* for the next script; NULL: it is in use */
    struct outbuf out;           /* for what the next script calls: empty, with memory */
    struct scratch undo_scratch; /* for what the next one changes (script_undo.h): the same */
    struct script_run *running;  /* whose KEYS and ARGV the globals are; NULL: nobody's */
    struct chain_table compiled;
    /* Of them; by the digest's first letter, and by the length of the text. */
    struct compiled_script *recent_sha[SCRIPTS_RECENT], *recent_text[SCRIPTS_RECENT];
    struct chain_table forgotten; /* compiled before SCRIPT FLUSH, and freed bit by bit */
    uint32_t forgotten_at;
    uint64_t generation;                /* of the store, that they belong to */
    uint64_t evictions;                 /* of the store, that have been applied to them */
    struct script_libraries *libraries; /* script_libraries.h; NULL: none was asked for */
    struct small_blocks small;
    size_t used_bytes, limit_bytes;
    size_t collect_at_bytes;
    size_t level_from, level_until; /* of used_bytes: the collector works as it does until then */
    bool refused;                   /* more memory, since garbage was collected */
    size_t reported_bytes;          /* of used_bytes, to the store */
    bool unlimited;         /* the node's own bookkeeping runs: limit_bytes does not apply */
    uint32_t heap_failures; /* allocations that failed below the limit */
    int last_reference;     /* registry.h */
    lua_State *resumer;     /* the thread that last resumed a coroutine */
};

/* A script that this lcore can call: the function behind a reference into Lua's registry. */
struct compiled_script {
    struct chain_node node;
    struct script *script;
    int function;
};

/* NULL: out of memory. */
struct script_state *script_state_new(void);
void script_state_free(struct script_state *state);
/* Where memory runs short, what is used no more is given back, in pieces where the call runs in
 * pieces: the next script is to have it. */
void script_state_collect(struct script_state *state, struct call *c);
/* Of any thread of the state. */
struct script_state *script_state_of(lua_State *L);

/* Forgets the scripts that the store has flushed or evicted. Call it before a script is looked up;
 * it invalidates the results of earlier lookups. */
void script_state_follow(struct script_state *state, struct script_store *store);
/* By its digest in lower case; NULL: not compiled here. */
struct compiled_script *script_compiled(const struct script_state *state, const char *sha);
/* The same for a client's digest, and for a script's text. */
struct compiled_script *script_compiled_sha(struct script_state *state, struct slice sha);
struct compiled_script *script_compiled_text(struct script_state *state, struct slice text);
/* Takes over the caller's hold of script and the function's reference (registry.h), also if it
 * fails. Replaces an entry with the same digest. Returns NULL if out of memory. */
struct compiled_script *script_compiled_add(struct script_state *state, struct script *script,
                                            int function);
