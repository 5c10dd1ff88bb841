#include "script_run.h"
#include <lauxlib.h>
#include <stdlib.h>
#include "claim.h"
#include "exec_worker.h"
#include "fiber.h"
#include "handler.h"
#include "job.h"
#include "lua_values.h"
#include "monitor_line.h"
#include "protected_calls.h"
#include "redirect.h"
#include "redis_api.h"
#include "registry.h"
#include "script_guard.h"
#include "script_lines.h"
#include "script_pace.h"
#include "script_time.h"
#include "script_yield.h"
#include "script_undo.h"

/* ---- one run ---- */

/* The inputs of a run. Invalid once the run has yielded. */
struct arguments {
    struct call *call;
    struct script_state *state;
    const struct compiled_script *script;
    const struct slice *argv;
    uint32_t key_count, argc;
    bool read_only;
    struct fiber *fiber; /* the run's own fiber; NULL if it uses the work's */
    struct script_run *run;
};

/* Elements of KEYS or ARGV between two calls of script_pace(), and the cost of each. */
enum { ITEMS_PER_SLICE = 16, STEPS_PER_ITEM = 8 };

static void push_list(lua_State *L, const struct slice *items, uint32_t count)
{
    lua_createtable(L, (int)count, 0);
    for (uint32_t i = 0; i < count; i++) {
        lua_pushlstring(L, (const char *)items[i].data, items[i].len);
        layout_element_set(L, i);
        if (likely_false(i % ITEMS_PER_SLICE == ITEMS_PER_SLICE - 1))
            script_pace(L, ITEMS_PER_SLICE * STEPS_PER_ITEM);
    }
}

/* Pushes a field of the error table at index and returns it, or NULL if it is not a string. The
 * lookup is raw: the script may have set a metatable, and no hook could interrupt its metamethods
 * here. */
static const char *push_text(lua_State *L, int index, const char *name)
{
    lua_pushstring(L, name);
    lua_rawget(L, index);
    return lua_tostring(L, -1);
}

/* Replies with a script's error. Runs protected; arguments: the error, the run. */
static int reply_failure(lua_State *L)
{
    struct script_run *run = lua_touserdata(L, 2);
    struct reply *reply = run->call->reply;
    const char *name = script_name(run->script);
    if (!lua_istable(L, 1)) {
        const char *text = lua_tostring(L, 1);
        reply_errorf(reply, "ERR Error running script %s, %.100s", name,
                     text ? text : "execution failure");
        return 0;
    }
    const char *text = push_text(L, 1, "err"), *source = push_text(L, 1, "source"),
               *line = push_text(L, 1, "line");
    if (!text)
        text = "ERR unknown error";
    if (source && line)
        text = lua_pushfstring(L, "%s script: %s, on %s:%s.", text, name, source, line);
    lua_reply_error(L, 1, reply, text);
    return 0;
}

/* Pushes the function to call and its arguments, and returns their number. A library function
 * receives the keys and arguments as two tables; an EVAL script finds them in its globals. Each run
 * gets new tables: a script may store anything in them. */
static int push_function(lua_State *L, const struct arguments *a, lua_Debug *frame)
{
    if (!script_run_has_globals(a->run) && !a->run->whole)
        script_guard_mark(L); /* thread_release() does not reuse it */
    push_list(L, a->argv, a->key_count);
    push_list(L, a->argv + a->key_count, a->argc - a->key_count);
    lua_rawgeti(L, LUA_REGISTRYINDEX, a->script->function);
    if (script_run_has_globals(a->run)) {
        layout_field_set(L, a->state->keys_global, FRAME_KEYS);
        layout_field_set(L, a->state->argv_global, FRAME_ARGV);
        lua_getstack(L, 0, frame);
        a->run->frame = frame;
        return 0;
    }
    lua_getfenv(L, -1);
    lua_replace(L, LUA_GLOBALSINDEX);
    lua_insert(L, FRAME_KEYS);
    return 2;
}

/* Runs the script and writes its reply. Everything that may raise an error is in here, protected,
 * on the run's Lua thread. */
static int run_protected(lua_State *L)
{
    struct arguments *a = lua_touserdata(L, 1);
    struct script_run *run = a->run;
    lua_Debug frame;
    int count = push_function(L, a, &frame);
    run->may_move = true;
    script_yield_begin(L);
    lua_call(L, count, 1);
    lua_sethook(L, NULL, 0, 0);
    struct reply *reply = run->call->reply;
    run->result = (struct lua_result){
        .reply = reply, .from = reply->out->len, .protocol = run->reply.protocol};
    lua_reply_result(L, &run->result);
    return 0;
}

/* ---- Lua threads ---- */

/* Stack indexes of the functions that stay at the bottom of each thread's stack. */
enum { HANDLER = 1, RUN, FAILURE, BOTTOM = FAILURE };

/* Creates a Lua thread. Runs protected; the argument points to where the thread is stored.
 * Everything is allocated on L, because an error on the new thread would not be caught. */
static int thread_new(lua_State *L)
{
    lua_State *thread = lua_newthread(L);
    lua_pushcfunction(L, caught_error);
    lua_pushcfunction(L, run_protected);
    lua_pushcfunction(L, reply_failure);
    lua_xmove(L, thread, BOTTOM);
    registry_set(L, thread);
    *(lua_State **)lua_touserdata(L, 1) = thread;
    return 0;
}

/* Returns the cached thread or a new one, or NULL if out of memory. */
static lua_State *thread_take(struct script_state *state)
{
    lua_State *thread = state->thread;
    state->thread = NULL;
    if (likely_true(thread != NULL))
        return thread;
    state->unlimited = true;
    if (lua_cpcall(state->L, thread_new, &thread) != 0)
        lua_pop(state->L, 1);
    state->unlimited = false;
    return thread;
}

/* Caches the thread for the next run, or drops it. A thread is not reused after a library function,
 * which changes its globals, or after a failed allocation, because its stack may be large. */
static void thread_release(struct script_state *state, const struct script_run *run)
{
    if (state->thread || !script_run_has_globals(run) || state->refused) {
        registry_clear(state->L, run->thread);
        return;
    }
    lua_settop(run->thread, BOTTOM);
    state->thread = run->thread;
}

void script_run_hold(struct script_run *run)
{
    if (!run->held)
        script_hold(run->script);
    run->held = true;
}

bool script_run_begin(struct script_run *run)
{
    run->thread = thread_take(run->state);
    if (likely_false(!run->thread)) {
        script_state_collect(run->state, run->call);
        return false;
    }
    run->state->running = run;
    run->state->run_count++;
    return true;
}

int64_t script_frozen_time_us(const struct call *c, int64_t now_us)
{
    struct script_run *run = c->worker->scripts->running;
    if (run->time_us == 0)
        run->time_us = now_us;
    return run->time_us;
}

void script_run_end(struct script_run *run)
{
    struct script_state *state = run->state;
    thread_release(state, run);
    state->run_count--;
    if (state->running == run)
        state->running = NULL;
    script_state_collect(state, run->call);
    script_state_report(state, run->call->worker->node->scripts);
}

static void publish_monitor_lines(struct script_run *run)
{
    if (!run->call_published)
        monitor_line_publish(run->call);
    run->call_published = true;
    monitor_lines_publish(run->call->worker, &run->monitor_lines);
}

void script_show_unstarted(const struct call *c)
{
    if (monitor_is_on(c->worker) && c->verdict == CALL_DONE)
        monitor_line_publish(c);
}

void script_run_show(struct script_run *run, const struct call *called)
{
    monitor_line_defer(called, &run->monitor_lines);
    if (run->monitor_lines.len > SCRIPT_SHOWN_BYTES_MAX && !called->worker->exec->deferred)
        publish_monitor_lines(run);
}

/* Borrows the state's buffer for the replies of redis.call(), unless a suspended run has it. */
static void replies_begin(struct script_run *run)
{
    struct script_state *state = run->state;
    struct outbuf *out = state->out_borrowed ? &run->own_out : &state->out;
    state->out_borrowed = true;
    out->may_fail = true; /* see push_reply() in script_call.c */
    out->failed = false;
    run->reply.out = out;
    run->reply.protocol = 2;
    run->reply.errors = run->call->reply->errors;
}

static void replies_end(struct script_run *run)
{
    struct outbuf *out = run->reply.out;
    if (likely_false(out == &run->own_out)) {
        outbuf_clear(out);
        return;
    }
    outbuf_reuse(out);
    run->state->out_borrowed = false;
}

static void note_keys(const struct script_run *run)
{
    _Atomic(uint8_t) *known = &run->script->reach;
    if ((run->reach > REACH_KEYS || run->end == SCRIPT_CONTINUES) &&
        run->reach > atomic_load_explicit(known, memory_order_relaxed))
        atomic_store_explicit(known, run->reach, memory_order_relaxed);
}

static void report_failure(struct script_run *run)
{
    lua_State *L = run->thread;
    lua_pushvalue(L, FAILURE);
    lua_insert(L, -2);
    lua_pushlightuserdata(L, run);
    if (lua_pcall(L, 2, 0, 0) != 0)
        reply_errorf(run->call->reply, "ERR Error running script %s, execution failure",
                     script_name(run->script));
}

static void run_script(struct script_run *run, struct arguments *a)
{
    a->run = run;
    if (likely_false(!script_run_begin(run))) {
        reply_error(run->call->reply, REPLY_OOM);
        script_show_unstarted(run->call);
        return;
    }
    replies_begin(run);
    if (run->call->paced)
        script_run_hold(run);
    script_undo_begin(run);
    lua_pushvalue(run->thread, RUN);
    lua_pushlightuserdata(run->thread, a);
    /* READONLY and READWRITE in a script last only until it ends. */
    uint32_t readonly = run->call->session->flags & SESSION_READONLY;
    int error = lua_pcall(run->thread, 1, 0, HANDLER);
    run->frame = NULL;
    if (likely_false(error))
        lua_sethook(run->thread, NULL, 0, 0);
    struct call *c = run->call;
    c->session->flags = (c->session->flags & ~(uint32_t)SESSION_READONLY) | readonly;
    script_running_remove(c->worker->node, &run->running);
    if (run->end == SCRIPT_NEEDS_WHOLE && script_running_is_killed(&run->running))
        run->end = SCRIPT_KILLED; /* SCRIPT KILL has already replied OK, so do not restart */
    if (run->result.reply && (error || run->end == SCRIPT_NEEDS_WHOLE))
        outbuf_truncate(c->reply->out, c->reply->out->len - run->result.from);
    replies_end(run);
    if (run->end == SCRIPT_NEEDS_WHOLE || run->end == SCRIPT_NODE_ENDS)
        script_undo_rollback(run);
    if (run->end == SCRIPT_NEEDS_WHOLE) {
        script_settings_rollback(&run->settings);
        c->verdict = run->waits ? CALL_NEEDS_CLAIM : CALL_NEEDS_WHOLE;
    } else {
        script_settings_commit(&run->settings);
        script_undo_commit(run);
        if (error)
            report_failure(run);
    }
    if (monitor_is_on(c->worker) && run->end != SCRIPT_NEEDS_WHOLE)
        publish_monitor_lines(run);
    if (likely_false(run->monitor_lines.data != NULL))
        free(run->monitor_lines.data);
    if (likely_false(run->log_lines.data != NULL))
        script_lines_end(run);
    declared_keys_free(&run->declared);
    note_keys(run);
    script_run_end(run);
    if (run->held)
        script_release(run->script);
}

static void moved(void *arg, struct call *c)
{
    struct script_run *run = arg;
    run->call = c;
    if (run->result.reply)
        lua_result_move(&run->result, c->reply);
}

static struct script_run run_new(const struct arguments *a)
{
    struct call *c = a->call;
    struct script *script = a->script->script;
    return (struct script_run){
        .call = c,
        .stack = {.fiber = a->fiber, .moved = moved},
        .state = a->state,
        .script = script,
        .database = c->database,
        .read_only = a->read_only,
        .whole = c->paced && ks_claim_covers_all(c->ks),
        .reach = REACH_KEYS,
        .settled = c->key_count > 0 && redirect_owns(c, c->keys, true),
        .running = {.function = script->flags & SCRIPT_FUNCTION, .applied = call_is_applied(c)},
    };
}

/* Entry point of the fiber of a run that starts under locks. */
static void fiber_main(void *arg)
{
    struct script_run run = run_new(arg);
    run.stack.arg = &run;
    run.call->worker->exec->stack = &run.stack;
    run_script(&run, arg);
    // NOLINTNEXTLINE(*StackAddressEscape): exec->stack is read only while the fiber is suspended
    if (run.call->paced)
        // NOLINTNEXTLINE(*StackAddressEscape): the same
        work_taken_end(run.call);
}

static void run_under_locks(struct arguments *a)
{
    struct call *c = a->call;
    bool none_out;
    a->fiber = job_fiber_take(c->worker, &none_out);
    if (!a->fiber) {
        c->verdict = CALL_NEEDS_CLAIM;
        return;
    }
    fiber_start(a->fiber, fiber_main, a);
    if (fiber_resume(a->fiber))
        job_fiber_give(c->worker, a->fiber);
    else
        c->verdict = CALL_CONTINUES;
}

void script_run(struct call *c, struct script_state *state, struct compiled_script *script,
                const struct slice *argv, uint32_t argc, uint32_t key_count, bool read_only)
{
    struct arguments a = {.call = c,
                          .state = state,
                          .script = script,
                          .argv = argv,
                          .key_count = key_count,
                          .argc = argc,
                          .read_only = read_only};
    if (!c->paced) {
        run_under_locks(&a);
        return;
    }
    struct script_run run = run_new(&a);
    run_script(&run, &a);
}
