#include "admit.h"
#include <stdio.h>
#include <stdlib.h>
#include "admit_checks.h"
#include "admit_list.h"
#include "admit_writes.h"
#include "apply_readers.h"
#include "call_tracking.h"
#include "exec_worker.h"
#include "gate.h"
#include "handler.h"
#include "hot.h"
#include "import_session.h"
#include "log.h"
#include "meter.h"
#include "numbers.h"
#include "park.h"
#include "pause.h"
#include "reserve.h"
#include "slot_pause.h"
#include "slowlog.h"
#include "stats.h"
#include "transaction.h"
#include "upcalls.h"

#define REPLY_NO_MULTI "ERR Command not allowed inside a transaction"

/* ---- refusing ---- */

/* A refused command inside MULTI makes EXEC fail; a refused EXEC ends the transaction, even when
 * there is none, and says so. */
static enum admit_result refuse(struct call *c, const char *text)
{
    struct session *s = c->session;
    if (s->flags & SESSION_MULTI)
        s->flags |= SESSION_MULTI_FAILED;
    if (c->command)
        stat_add(&c->worker->exec->command_stats[c->command->id].rejected, 1);
    if (c->command && c->command->flags & CMD_EXEC) {
        transaction_discard(s);
        reply_oom_count += text == REPLY_OOM; /* a replica must not skip the transaction */
        reply_errorf(c->reply, "EXECABORT Transaction discarded because of: %s",
                     strncmp(text, "ERR ", 4) == 0 ? text + 4 : text);
    } else {
        reply_error(c->reply, text);
    }
    return ADMIT_DONE;
}

/* Unlike other refusals this one leaves no EXECABORT behind: EXEC itself is redirected. */
static void redirect(struct call *c, const char *text)
{
    stat_add(&c->worker->exec->command_stats[c->command->id].rejected, 1);
    if (c->command->flags & CMD_EXEC)
        transaction_discard(c->session);
    else if (c->session->flags & SESSION_MULTI)
        c->session->flags |= SESSION_MULTI_FAILED;
    reply_error(c->reply, text);
}

/* Replies with the error, or closes the client, if that is the decision. */
static void reject(struct call *c, enum admit_decision decision, const struct admit_refusal *r)
{
    if (r->reveals_nothing)
        gate_reveals_nothing(c->session);
    if (decision == ADMIT_REFUSE)
        (void)refuse(c, r->text);
    else if (decision == ADMIT_REDIRECT)
        redirect(c, r->text);
    else if (decision == ADMIT_CLOSE)
        session_close(c->session, false);
}

/* Postpones a command that is still in its client's input, if that is the decision. */
static enum admit_result postpone(struct call *c, enum admit_decision decision)
{
    if (decision == ADMIT_HOLD)
        session_hold(c->session);
    else if (decision == ADMIT_PAUSE)
        session_pause(c->session);
    return decision == ADMIT_PASS ? ADMIT_RUN : ADMIT_DONE;
}

/* Applies the limits of the client's user. Invalid commands count too. */
static hot_noinline enum admit_result check_limits(struct call *c)
{
    if (!(c->session->flags & SESSION_METERED))
        return ADMIT_RUN;
    bool logs_in = c->command && c->command->flags & CMD_NO_AUTH;
    enum meter_verdict verdict = meter_admit(c->session, slowlog_request_bytes(c, false), logs_in);
    if (verdict == METER_FULL) {
        (void)refuse(c, REPLY_USER_FULL);
        session_close(c->session, true);
    }
    return verdict == METER_RUN ? ADMIT_RUN : ADMIT_DONE;
}

static enum admit_result refuse_unknown(struct call *c)
{
    if (check_limits(c) != ADMIT_RUN)
        return ADMIT_DONE;
    char text[COMMAND_UNKNOWN_SIZE];
    command_unknown_text(c, text);
    c->command = NULL;
    return refuse(c, text);
}

/* A browser was tricked into talking to this port: nothing of the rest may be executed. */
static enum admit_result refuse_http(struct call *c)
{
    log_warning(
        "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: "
        "commands to this node: an attempt at cross protocol scripting. Connection closed.");
    session_protocol_error(c->session, "POST and Host: are not commands");
    return ADMIT_DONE;
}

/* ---- the checks ---- */

static enum admit_result refuse_arity(struct call *c)
{
    if (check_limits(c) != ADMIT_RUN)
        return ADMIT_DONE;
    char text[128];
    snprintf(text, sizeof(text), "ERR wrong number of arguments for '%s' command",
             c->command->full_name);
    return refuse(c, text);
}

/* Finds the subcommand; ADMIT_RUN: c->command is what is to run. */
static enum admit_result resolve(struct call *c)
{
    if (!c->command) {
        if (slice_equal_word(c->argv[0], "post") || slice_equal_word(c->argv[0], "host:"))
            return refuse_http(c);
        return refuse_unknown(c);
    }
    if (!c->command->subcommands || c->argc == 1)
        return ADMIT_RUN;
    const struct command *sub = command_sub_lookup(c->command, c->argv[1]);
    if (!sub)
        return refuse_unknown(c);
    c->command = sub;
    return ADMIT_RUN;
}

static enum admit_result check_protected(struct call *c)
{
    enum { PROTECTED_NO, PROTECTED_YES, PROTECTED_LOCAL };
    int mode = c->worker->config->enable_debug_command;
    if (mode == PROTECTED_YES || (mode == PROTECTED_LOCAL && session_is_local(c->session)))
        return ADMIT_RUN;
    return refuse(c, "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                     "\"local\", you can run it from a local connection, otherwise you need to set "
                     "this option in the configuration file, and then restart the server.");
}

/* Tables of a command's keys, and copies of names that it subscribes to, tracks or waits for, come
 * from the reserve if they must (reserve.h). A request that could exhaust it is refused before. */
static enum admit_result check_working_memory(struct call *c)
{
    enum { BYTES_PER_ARGUMENT = 64, NAME_COPIES = 3, UNCHECKED_BYTES = 1 << 20 };
    const struct session *s = c->session;
    bool exec = c->command->flags & CMD_EXEC && s->flags & SESSION_MULTI;
    size_t bytes = BYTES_PER_ARGUMENT * (size_t)(exec ? s->transaction->arg_count : c->argc);
    bool tracked = s->flags & SESSION_TRACKS && admit_flags(c) & CMD_READONLY;
    if (c->command->acl & (ACL_PUBSUB | ACL_BLOCKING) || tracked)
        bytes += NAME_COPIES * admit_request_bytes(c);
    return bytes <= UNCHECKED_BYTES || reserve_can_allocate(bytes) ? ADMIT_RUN
                                                                   : refuse(c, REPLY_OOM);
}

static enum admit_result enqueue(struct call *c)
{
    if (c->command->flags & (CMD_EXEC | CMD_ENDS_MULTI | CMD_NOT_QUEUED))
        return ADMIT_RUN;
    if (transaction_queue(c->session, c->command, call_flags(c), c->argv, c->argc))
        reply_raw(c->reply, slice_str("+QUEUED\r\n"));
    int64_t database;
    if (likely_false(c->command->role == ROLE_SELECT) && parse_i64(c->argv[1], &database) &&
        database >= 0 && database < ks_databases(c->ks->shared))
        transaction_select(c->session, (uint16_t)database);
    return ADMIT_DONE;
}

/* A reply that is silenced would be missing from EXEC's array. */
static bool allowed_in_multi(const struct call *c)
{
    if (c->command->role == ROLE_CLIENT_REPLY && !slice_equal_word(c->argv[2], "on"))
        return false;
    return !(c->command->flags & CMD_NO_MULTI) && c->command->nesting != NESTING_REFUSED;
}

/* Many bytes are copied in pieces, like many arguments. */
static enum admit_result admit_long(struct call *c)
{
    size_t bytes = 0;
    if (c->command->keys[0].begin == 0 || c->command->flags & CMD_PARKS || c->argc > WORK_ARGS_MAX)
        return ADMIT_RUN;
    /* A client's string usually stays in its query buffer, and at worst is only copied. */
    bool cheap = c->command->acl & ACL_STRING && c->command->flags & CMD_WRITE &&
                 !(c->session->flags & SESSION_PRIMARY);
    size_t most = cheap ? WORK_LIMIT(2 * WORK_BYTES_MAX, WORK_BYTES_MAX) : WORK_BYTES_MAX;
    for (uint32_t i = 1; i < c->argc && bytes <= most; i++)
        bytes += c->argv[i].len;
    if (bytes > most)
        c->verdict = CALL_NEEDS_CLAIM;
    return ADMIT_RUN;
}

#define TRY(check)                           \
    do {                                     \
        enum admit_result result_ = (check); \
        if (result_ != ADMIT_RUN)            \
            return result_;                  \
    } while (0)

/* Our primary has decided already what may run; only what nobody here could bear waits. */
static enum admit_result admit_primary(struct call *c)
{
    struct session *s = c->session;
    if (apply_owns_session(s))
        return admit_long(c); /* the batch was admitted as a whole */
    if (session_imports(s) && !upcalls.import->admit(c))
        return ADMIT_DONE;
    bool held = c->worker->write_limits & (WRITES_HELD | WRITES_BEHIND) ||
                (!session_imports(s) && gate_events_are_behind(c->worker)) ||
                (c->ks->crowded && (ks_crowded(c->ks) || ks_retired_is_stuck(c->ks)));
    if (likely_false(held) && admit_flags(c) & CMD_WRITE)
        return postpone(c, admit_hold_write());
    TRY(postpone(c, admit_check_publish(c)));
    if (pause_may_be(c->worker->node))
        TRY(postpone(c, admit_check_pause(c)));
    if (likely_false(s->flags & (SESSION_MULTI | SESSION_QUERY_LONG)))
        TRY(check_working_memory(c));
    if (!(s->flags & SESSION_MULTI))
        return admit_long(c);
    return c->command->nesting == NESTING_REFUSED ? refuse(c, REPLY_NO_MULTI) : enqueue(c);
}

static enum admit_result admit_apart(struct call *c)
{
    const struct session *s = c->session;
    TRY(check_working_memory(c));
    enum admit_result result = s->flags & SESSION_MULTI ? enqueue(c) : admit_long(c);
    if (result == ADMIT_DONE || !(s->flags & SESSION_TRACKS))
        return result;
    c->tracks = tracked_kind(s);
    return ADMIT_TRACKED;
}

enum admit_result admit(struct call *c)
{
    struct session *s = c->session;
    if (likely_false(!c->command || c->command->subcommands))
        TRY(resolve(c));
    s->last_command = c->command->id;
    if (likely_false(!command_arity_fits(c->command, c->argc)))
        return refuse_arity(c);
    if (likely_false(s->flags & (SESSION_PRIMARY | SESSION_METERED))) {
        if (s->flags & SESSION_PRIMARY)
            return admit_primary(c);
        TRY(check_limits(c));
    }
    if (likely_false(c->command->flags & CMD_PROTECTED))
        TRY(check_protected(c));
    if (likely_false(s->flags & SESSION_MULTI) && !allowed_in_multi(c))
        return refuse(c, REPLY_NO_MULTI);
    struct admit_refusal refusal;
    enum admit_decision decision = admit_decide(c, &refusal);
    if (likely_false(decision != ADMIT_PASS)) {
        reject(c, decision, &refusal);
        return postpone(c, decision);
    }
    if (likely_false(s->flags & SESSION_NO_TOUCH))
        c->ks->keeps_clocks = true; /* command_execute() ends it */
    if (likely_false(s->flags & (SESSION_MULTI | SESSION_QUERY_LONG | SESSION_TRACKS)))
        return admit_apart(c);
    return ADMIT_RUN;
}

/* ---- after a wait ---- */

/* A replication stream is applied as it is, but an import ends when the node becomes a replica. A
 * pause needs no check, because CLIENT PAUSE waits for the stream's commands (work_pause.c). */
static enum admit_decision decide_applied(struct call *c, struct admit_refusal *r)
{
    /* Not admit_may_write(), which would note the keys as a client's and let them expire here. */
    bool is_refused = admit_only_reads(c) && admit_flags(c) & CMD_WRITE;
    if (is_refused)
        return admit_refuse(r, admit_write_refusal(c));
    /* A standby's transaction may restart after a slot migration has sealed one of its slots. */
    bool may_be_feed = session_imports(c->session) && c->command->flags & CMD_EXEC;
    return may_be_feed && slot_seal_holds(c) ? ADMIT_HOLD : ADMIT_PASS;
}

enum admit_decision admit_again(struct call *c)
{
    struct admit_refusal refusal;
    bool is_applied = c->session->flags & SESSION_PRIMARY;
    enum admit_decision decision =
        is_applied ? decide_applied(c, &refusal) : admit_decide(c, &refusal);
    /* The first admission has told the gate that the reply would show data. */
    refusal.reveals_nothing = decision == ADMIT_REFUSE && !is_applied;
    reject(c, decision, &refusal);
    return decision;
}

bool admit_all_keys(struct call *c)
{
    struct admit_refusal refusal;
    if (c->session->flags & SESSION_PRIMARY)
        return true;
    enum admit_decision decision = admit_decide_keys(c, &refusal);
    reject(c, decision, &refusal);
    return decision == ADMIT_PASS;
}
