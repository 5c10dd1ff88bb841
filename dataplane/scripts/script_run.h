/* One run of a script or function, from EVAL or FCALL to the reply.
 *
 * A script's first run is time-sliced, under a claim on the whole keyspace (exec/work/work.h). If
 * it stayed within the slots of its declared keys, later runs start immediately, on a fiber, under
 * the locks of those slots. If such a run takes long, its locks are converted to a claim, and it
 * continues in time slices. The claim covers the declared keys, or their slots if the script is
 * known to use other keys there. In every case, other clients see its changes atomically.
 *
 * A run that accesses a key which it does not hold is rolled back (script_undo.h) and restarted
 * with a wider claim. A run therefore never waits for a claim while it holds another, so scripts
 * cannot deadlock. It is also restarted before an effect that cannot be rolled back, such as a
 * change of its library's variables (script_guard.h).
 *
 * Owner: the lcore of the client. */
#pragma once
#include "command.h"
#include "declared_keys.h"
#include "lua_values.h"
#include "scratch.h"
#include "script_running.h"
#include "script_settings.h"
#include "script_state.h"
#include "text.h"
#include "deferred_messages.h"
#include "work.h"

struct script_library;
struct script_undo;

enum script_end {
    SCRIPT_CONTINUES,
    SCRIPT_KILLED,
    SCRIPT_NODE_ENDS,   /* aborted by shutdown; see script_undo_rollback() */
    SCRIPT_NEEDS_WHOLE, /* roll back and restart under a claim; see script_run.waits */
};

struct script_run {
    struct call *call; /* the EVAL or FCALL; replaced when the locks become a claim */
    /* For a run that started under locks. Otherwise .fiber is NULL: it uses the work's fiber. */
    struct call_stack stack;
    bool may_move; /* may yield: the original call's arguments are no longer needed */
    struct script_state *state;
    struct script *script; /* NULL while compiling a script or loading a library */
    bool held;             /* holds a reference to script: script_run_hold() */
    struct script_library *loading;
    lua_State *thread;
    const lua_Debug *frame; /* of thread; holds KEYS and ARGV (script_yield.h). NULL: none */
    uint16_t database;
    uint16_t slot; /* cluster mode: the slot that all its keys must be in */
    bool has_slot; /* slot has been set, from the first key */
    /* At the start, this node served the first declared key's slot, which was not migrating. */
    bool settled;
    struct script_running running;
    bool muted; /* redis.set_repl() has turned propagation off */
    bool read_only;
    bool whole;            /* holds the whole keyspace */
    uint8_t reach;         /* enum script_reach, of this run */
    bool waits;            /* the restart claims only its keys or slots */
    uint8_t end;           /* enum script_end */
    uint32_t steps;        /* not yet passed to call_pace(); under locks, the total so far */
    int64_t time_us;       /* script_time.h; 0 until the script calls TIME */
    struct reply reply;    /* receives the reply of each redis.call() */
    struct outbuf own_out; /* its buffer, if another run has borrowed the state's */
    struct lua_result result;
    struct declared_keys declared;
    size_t tag_end; /* of the first declared key; 0 until key_named() needs it */
    /* The undo records: all of them, those of the current command, and a hash table by key. */
    struct script_undo *undo, *undo_in_call, **undo_buckets;
    uint32_t undo_count, undo_bucket_count;
    struct scratch undo_scratch; /* memory of the undo records */
    struct deferred_messages deferred;
    struct text monitor_lines; /* MONITOR lines, deferred because the run may be restarted */
    bool call_published;       /* MONITOR has received the EVAL or FCALL line itself */
    struct text log_lines;     /* script_lines.h */
    struct script_settings settings;
};

/* Runs a script for a command handler. argv holds key_count keys, followed by the arguments. On
 * return, either the reply is written, or c->verdict is CALL_NEEDS_WHOLE or CALL_NEEDS_CLAIM
 * (restart under a claim) or CALL_CONTINUES (the run is suspended on its fiber). */
void script_run(struct call *c, struct script_state *state, struct compiled_script *script,
                const struct slice *argv, uint32_t argc, uint32_t key_count, bool read_only);

/* Sends MONITOR a call that was answered without script_run(). Does nothing for a deferred call. */
void script_show_unstarted(const struct call *c);

/* For callers that run Lua code themselves: between these two calls, run->thread is theirs to use
 * with lua_cpcall(). script_run_begin() returns false if out of memory; do not call
 * script_run_end() then. Both may yield to collect garbage if the call is time-sliced. */
bool script_run_begin(struct script_run *run);
void script_run_end(struct script_run *run);

/* Takes a reference to the script until the run ends. Call it before the run can yield: SCRIPT
 * FLUSH or an eviction could free the script meanwhile. */
void script_run_hold(struct script_run *run);
/* script_run_show() records a redis.call() for MONITOR. While the run can be rolled back, the lines
 * are deferred until it ends. A run that exceeds this limit restarts with the whole keyspace, and
 * then sends its lines whenever they reach the limit. */
#define SCRIPT_SHOWN_BYTES_MAX (1u << 20)
void script_run_show(struct script_run *run, const struct call *called);
