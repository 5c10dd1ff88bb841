/* One run of a script: from the client's EVAL to its reply.
 *
 * The first time it runs in pieces under a claim of the whole keyspace (exec/jobs/work.h). One that
 * has touched only what it had declared runs at once from then on, under the locks of its keys, on
 * a stack of its own; when that takes long, the locks become a claim, and it goes on in pieces.
 * What others see of it is all or nothing. A script that touches an undeclared key after all is
 * undone, and begins anew with the whole keyspace (script_undo.h): so nobody ever waits for one
 * claim while he holds another.
 *
 * Owner: the lcore of the client. */
#pragma once
#include "command.h"
#include "lua_values.h"
#include "scratch.h"
#include "script_running.h"
#include "script_state.h"
#include "text.h"
#include "deferred_messages.h"
#include "work.h"

struct script_library;
struct script_undo;

enum script_end {
    SCRIPT_CONTINUES,
    SCRIPT_KILLED,
    SCRIPT_NODE_ENDS,   /* and it is undone */
    SCRIPT_NEEDS_WHOLE, /* the keyspace, or to wait for a claim, and begins anew */
};

struct script_run {
    struct call *call;       /* EVAL's, FCALL's */
    struct call_stack stack; /* when it began under locks; .fiber NULL: it runs on work's */
    bool may_move;           /* it needs nothing of the call's arguments any more */
    struct script_state *state;
    struct script *script; /* NULL: a library is being loaded */
    bool held;             /* it, once others may run before the end */
    struct script_library *loading;
    lua_State *thread;
    uint16_t database;
    uint16_t slot; /* in a cluster: that all its keys are in … */
    bool has_slot; /* … which the first of them has said */
    bool settled;  /* that slot was this node's, and did not move, when the script began */
    struct script_running running;
    bool muted; /* redis.set_repl(): what it changes is not propagated */
    bool read_only, reached /* an undeclared key */;
    bool waits;     /* begins anew with a claim of its keys; else with one of the whole keyspace */
    uint8_t end;    /* enum script_end */
    uint32_t steps; /* that nobody was told of yet; under locks: all */
    struct reply reply; /* of the command that it calls */
    struct outbuf out;
    struct lua_result result;
    struct script_undo *undo;
    struct scratch undo_scratch; /* what that lies in */
    struct deferred_messages deferred;
    struct text shown; /* to MONITOR, at the end: it may be undone, and begin anew */
    bool has_shown;    /* its own line */
};

/* The handler's body: argv has key_count keys, then arguments. It has replied, or call's verdict
 * says that it needs the whole keyspace. */
void script_run(struct call *c, struct script_state *state, struct compiled_script *script,
                const struct slice *argv, uint32_t argc, uint32_t key_count, bool read_only);

/* Shows MONITOR a call that was answered without script_run(). A deferred call is not shown yet. */
void script_show_unstarted(const struct call *c);

/* For what runs Lua by itself: between the two run->thread is its own, for lua_cpcall().
 * script_run_begin() returns false if out of memory; there is nothing to end then. */
bool script_run_begin(struct script_run *run);
void script_run_end(struct script_run *run);

/* Others may run before its end: SCRIPT FLUSH, too. */
void script_run_hold(struct script_run *run);
/* MONITOR is to show what it has called. Of a run that may be undone the lines wait for its end;
 * one with more of them needs the whole keyspace. */
#define SCRIPT_SHOWN_BYTES_MAX (1u << 20)
void script_run_show(struct script_run *run, const struct call *called);
