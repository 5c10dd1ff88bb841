#include "propagate.h"
#include <stdlib.h>
#include "exec_worker.h"
#include "gate.h"
#include "hot.h"
#include "repl_pending.h"
#include "reserve.h"
#include "session.h"
#include "handler.h"

/* WAIT asks for it. A client that has waited may live on another lcore. */
static void seq_note(struct call *c, uint64_t seq)
{
    if (seq && c->session)
        session_wrote(c->session, seq);
    else if (seq)
        c->repl_seq = seq;
}

void call_log_end(struct call *c)
{
    /* Another lcore can switch the log off during a command that does not write. */
    if (repl_is_on(c->worker) || c->worker->repl->unit.open)
        seq_note(c, repl_end(c->worker));
}

#define SAY_INLINE 16

void call_says_with(struct call *c, const struct say_word *words, uint32_t count)
{
    struct slice room[SAY_INLINE], *argv = room;
    if (!repl_is_on(c->worker))
        return;
    if (c->argc > SAY_INLINE) {
        argv = must_malloc(c->argc * sizeof(*argv));
    }
    memcpy(argv, c->argv, c->argc * sizeof(*argv));
    for (uint32_t i = 0; i < count; i++)
        argv[words[i].at] = words[i].word;
    repl_command(c->worker, argv, c->argc);
    if (argv != room)
        free(argv);
}

/* What only reads has nothing to say: keys that expire under it speak for themselves. */
static bool only_reads(const struct command *cmd)
{
    return (cmd->flags & (CMD_READONLY | CMD_MAY_REPLICATE)) == CMD_READONLY;
}

static void pace(void *arg, size_t bytes)
{
    struct call *c = arg;
    if (ks_holds_none(c->ks))
        call_pace(c, work_cost(bytes));
}

static void gate_tell(const struct call *c)
{
    /* A change of a stream's consumer groups is logged, but the keyspace does not report it. */
    if (c->worker->repl->unit.told && c->key_count > 0) {
        repl_pending_unit(c->worker, c->keys[0].slot);
        /* With cluster-allow-cross-slot, the streams of XREADGROUP may be in several slots. */
        for (uint32_t i = 1; i < c->key_count && c->command->acl & ACL_STREAM; i++)
            if (c->keys[i].slot != c->keys[0].slot)
                repl_pending_unit(c->worker, c->keys[i].slot);
    }
    gate_ran(c);
}

/* Returns true if all that the call reveals is in the slots of its keys, or in those of the calls
 * nested in it. Other commands may also read the log's offset or wait for the log. A blocked client
 * may have written on another lcore. */
static bool may_share_bundle(const struct call *c)
{
    const struct command *cmd = c->command;
    if (c->work || c->wait || cmd->any_key)
        return false;
    return cmd->keys[0].begin != 0 || cmd->acl & ACL_TRANSACTION || command_publishes(cmd);
}

/* Keeps the client's next write after the changes that the call has seen. A call that has logged a
 * record has checked the slots that it locked. */
static hot_noinline void reads_note(const struct call *c, bool logged)
{
    struct worker *w = c->worker;
    if (c->command->flags & CMD_EXEC && !logged) {
        repl_open_submit(w->repl); /* it may reveal the change of a watched key */
    } else if (c->key_count == 1 && !c->nested && c->session) {
        repl_read_last(w, c->session, c->keys[0].slot);
    } else {
        for (uint32_t i = 0; i < c->key_count; i++)
            repl_read(w, c->keys[i].slot);
    }
}

/* Calls the handler within a unit. */
static hot_inline void handler_call(struct call *c)
{
    uint32_t oom_count = reply_oom_count;
    c->command->handler(c);
    /* It ran out of memory half-way, and a replica or the AOF would do all of it. */
    if (likely_false(reply_oom_count != oom_count) && c->verdict != CALL_CONTINUES &&
        c->reply->failed && c->worker->repl->unit.changed)
        c->worker->repl->unit.lost = true;
}

/* `simple` is as for call_handle_as(). It is a constant in each caller, and removes the cases that
 * such a command cannot have. */
static hot_inline void handle_logged(struct call *c, const struct command_hint *simple)
{
    struct worker *w = c->worker;
    /* One that may go on in pieces must not hold up the others' log. */
    bool late = !simple && (c->work != NULL || c->command->keys_suffice != NULL);
    uint64_t placed_before = w->repl->placed_units;
    if (!simple && likely_false(!may_share_bundle(c)))
        repl_share_suspend(w);
    else if (simple || likely_true(!c->nested))
        repl_share_resume(w, c->session);
    bool outer = !only_reads(c->command) && repl_begin(w, late);
    if (!simple && outer)
        w->repl->unit.keyless = command_publishes(c->command);
    if (!simple && outer && c->paced)
        repl_pace(w, pace, c);
    repl_runs(w, c->database);
    handler_call(c);
    if (likely_false(c->verdict == CALL_CONTINUES))
        return; /* work_take_over() */
    if (gate_holds(w))
        gate_tell(c);
    if (!simple)
        repl_ran(w, c->argv, c->argc);
    else if (outer)
        repl_ran_request(w, c->argv, c->argc, command_hint_request(simple));
    if (outer)
        call_log_end(c);
    bool logged = w->repl->placed_units != placed_before;
    if ((!logged || c->key_count > 1) && repl_follows_reads(w))
        reads_note(c, logged);
}

hot_flatten void call_handle_logged(struct call *c)
{
    handle_logged(c, NULL);
}

hot_flatten __attribute__((nonnull)) void call_handle_simple_logged(struct call *c,
                                                                    const struct command_hint *hint)
{
    handle_logged(c, hint);
}

hot_flatten void call_handle_in_run(struct call *c, const struct command_hint *hint, bool logs)
{
    call_keep(c);
    handler_call(c);
    if (logs)
        seq_note(c, repl_run_next(c->worker, c->argv, c->argc, command_hint_request(hint)));
}

void row_log_begin(struct session *s)
{
    repl_share_resume(s->worker, s);
    (void)repl_begin(s->worker, false);
    repl_runs(s->worker, s->database);
}

void row_log_end(const struct command_hint *hint)
{
    struct session *s = hint->session;
    repl_ran_request(s->worker, hint->argv, hint->argc, command_hint_request(hint));
    uint64_t seq = repl_end(s->worker);
    if (seq)
        session_wrote(s, seq);
}
