#include "script_yield.h"
#include <inttypes.h>
#include "check.h"
#include "exec_worker.h"
#include "fiber.h"
#include "handler.h"
#include "job.h"
#include "log.h"
#include "lua_values.h"
#include "sandbox.h"
#include "script_pace.h"
#include "script_run.h"
#include "script_undo.h"

/* Lua instructions between two calls of the count hook. */
#define INSTRUCTIONS 1000
/* Steps of script_pace(), or Lua instructions, that cost as much as one element (handler.h). */
#define STEPS_PER_ELEMENT 4

void script_run_check(struct script_run *run, lua_State *L)
{
    if (run->end == SCRIPT_CONTINUES)
        return;
    lua_push_error(L, "Script killed by user with SCRIPT KILL...");
    lua_error(L);
}

void script_run_restart(struct script_run *run, lua_State *L)
{
    if (run->end == SCRIPT_CONTINUES)
        run->end = SCRIPT_NEEDS_WHOLE;
    script_run_check(run, L);
}

bool script_run_has_globals(const struct script_run *run)
{
    return run->script && !(run->script->flags & SCRIPT_FUNCTION);
}

/* L is the run's thread or one of its coroutines. */
static void global_list_restore(const struct script_run *run, lua_State *L, int list,
                                const char *name)
{
    CHECK(lua_getlocal(run->thread, run->frame, list));
    lua_xmove(run->thread, L, 1);
    sandbox_set_global(L, name);
}

void script_run_resumed(struct script_run *run, lua_State *L)
{
    if (likely_true(run->state->running == run))
        return;
    run->state->running = run;
    if (!run->frame)
        return;
    global_list_restore(run, L, FRAME_KEYS, "KEYS");
    global_list_restore(run, L, FRAME_ARGV, "ARGV");
}

/* Steps that a script may take under locks: about 50 us. */
#define STEPS_UNDER_LOCKS 16000

void script_run_long(struct script_run *run, lua_State *L)
{
    if (run->call->paced || !run->may_move)
        return;
    bool slots = run->reach == REACH_SLOTS ||
                 atomic_load_explicit(&run->script->reach, memory_order_relaxed) == REACH_SLOTS;
    if (!call_may_continue(run->call, slots)) {
        run->waits = true;
        script_run_restart(run, L);
    }
    script_run_hold(run);
    script_undo_own(run);
    run->steps = 0;
    fiber_yield(run->stack.fiber);
    script_run_resumed(run, L);
    script_run_check(run, L);
}

/* Updates a time-sliced run: lists it, so that other threads can see and kill it; marks it busy
 * after busy-reply-threshold; and sets run->end if it was killed or the node is shutting down. */
static void track_long_run(struct script_run *run)
{
    struct worker *w = run->call->worker;
    struct script_running *r = &run->running;
    atomic_store_explicit(&r->advanced_us, w->now_us, memory_order_relaxed);
    if (!r->listed) {
        r->start_us = w->now_us;
        r->name = run->script ? script_name(run->script) : NULL;
        r->argv = run->call->argv;
        r->argc = run->call->argc;
        script_running_add(w->node, r);
    }
    int64_t threshold_ms = w->config->busy_reply_threshold_ms;
    if (!r->busy && threshold_ms > 0 && w->now_us - r->start_us > (uint64_t)threshold_ms * 1000) {
        script_running_busy(w->node, r);
        log_warning("Slow script detected: still in execution after %" PRIi64
                    " milliseconds. You can try killing the script using the %s command. Script "
                    "name is: %s.",
                    threshold_ms, r->function ? "FUNCTION KILL" : "SCRIPT KILL",
                    run->script ? script_name(run->script) : "FUNCTION LOAD");
    }
    if (script_running_is_killed(r))
        run->end = SCRIPT_KILLED;
    else if (jobs_ending(w))
        run->end = SCRIPT_NODE_ENDS;
}

static hot_noinline void pace_time_sliced(struct script_run *run, lua_State *L)
{
    uint32_t cost = run->steps / STEPS_PER_ELEMENT;
    run->steps = 0;
    if (run->may_move)
        call_pace(run->call, cost);
    script_run_resumed(run, L);
    track_long_run(run);
    script_run_check(run, L);
}

void script_pace(lua_State *L, uint32_t steps)
{
    struct script_run *run = script_state_of(L)->running;
    if (!run)
        return;
    run->steps += steps;
    if (likely_true(!run->call->paced)) {
        if (run->steps > STEPS_UNDER_LOCKS)
            script_run_long(run, L);
    } else if (run->steps >= STEPS_PER_ELEMENT) {
        pace_time_sliced(run, L);
    }
}

static void hook(lua_State *L, lua_Debug *at)
{
    (void)at;
    script_pace(L, INSTRUCTIONS);
}

void script_yield_begin(lua_State *L)
{
    lua_sethook(L, hook, LUA_MASKCOUNT, INSTRUCTIONS);
}

static void hook_soon(lua_State *L, lua_Debug *at)
{
    (void)at;
    script_yield_begin(L);
    script_pace(L, STEPS_UNDER_LOCKS + 1);
}

void script_yield_soon(const struct script_run *run)
{
    if (run && lua_gethook(run->thread) == hook)
        lua_sethook(run->thread, hook_soon, LUA_MASKCOUNT, 1);
}
