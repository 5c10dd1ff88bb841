#include "propagate.h"
#include <stdlib.h>
#include "block_wait.h"
#include "exec_worker.h"
#include "gate.h"
#include "hot.h"
#include "repl_pending.h"
#include "reserve.h"
#include "session.h"
#include "handler.h"

/* WAIT asks for it. A client that has waited may live on another lcore. */
static void ticket_note(const struct call *c, uint64_t ticket)
{
    if (ticket && c->session)
        session_wrote(c->session, ticket);
    else if (ticket && c->wait)
        c->wait->repl_ticket = ticket;
}

void call_log_end(struct call *c)
{
    /* Another lcore can switch the log off during a command that does not write. */
    if (repl_is_on(c->worker) || c->worker->repl->unit.open)
        ticket_note(c, repl_end(c->worker));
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
    if (c->worker->repl->unit.told && c->key_count > 0)
        repl_pending_unit(c->worker, c->keys[0].slot);
    if (c->nested && c->key_count == 0)
        gate_ran_nested(c);
}

hot_flatten void call_handle_logged(struct call *c)
{
    struct worker *w = c->worker;
    /* One that may go on in pieces must not hold up the others' log. */
    bool late = c->work != NULL || c->command->keys_suffice != NULL;
    /* Other commands may read the log's offset or wait for the log. */
    if (likely_true(c->command->flags & CMD_ONE_KEY && !late && !c->nested && w->exec->burst.open))
        repl_share_begin(w);
    else
        repl_share_end(w);
    bool outer = !only_reads(c->command) && repl_begin(w, late);
    if (outer && c->paced)
        repl_pace(w, pace, c);
    repl_runs(w, c->database, c->command->flags & CMD_WRITE);
    uint32_t oom_count = reply_oom_count;
    c->command->handler(c);
    if (likely_false(c->verdict == CALL_CONTINUES))
        return; /* work_take_over() */
    /* It ran out of memory half-way, and a replica or the AOF would do all of it. */
    if (likely_false(c->reply->failed) && reply_oom_count != oom_count && w->repl->unit.changed)
        w->repl->unit.lost = true;
    if (gate_holds(w))
        gate_tell(c);
    repl_ran(w, c->argv, c->argc);
    if (outer)
        call_log_end(c);
}
