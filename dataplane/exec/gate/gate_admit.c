/* What a command reveals, and whether the policy refuses it. */
#include "gate_private.h"
#include "hash_slots.h"
#include "park.h"
#include "transaction.h"

static const char *refusal_text(enum sync_refusal refusal)
{
    switch (refusal) {
    case SYNC_REFUSAL_NONE:
        return NULL;
    case SYNC_REFUSAL_FEW_REPLICAS:
        return "NOSYNCREPLICAS Fewer replicas are in sync than min-sync-replicas requires";
    case SYNC_REFUSAL_DOWN:
        return "CLUSTERDOWN The cluster is down and only accepts read commands";
    case SYNC_REFUSAL_FEW_VOTERS:
        return "NOSYNCREPLICAS sync-replication needs at least three slotwire primaries with "
               "slots, and they must be a majority of all primaries with slots. A smaller cluster "
               "needs CLUSTER VOTERS SET";
    case SYNC_REFUSAL_NO_TERM:
        return "CLUSTERDOWN The voting primaries have not confirmed this node as the primary of "
               "its shard";
    case SYNC_REFUSAL_NOT_MEMBER:
        break;
    }
    return "CLUSTERDOWN This node is not in its shard's in-sync set and may lack acknowledged "
           "writes. See CLUSTER SYNC STATUS";
}

bool gate_is_strict(const struct worker *w)
{
    return gate_replicates(w) && w->exec->gate->policy.strict;
}

const char *gate_write_refusal(const struct worker *w)
{
    const struct cluster_view *view = cluster_view_get(w->node->cluster);
    if (likely_true(!view || !view->sync.refusal))
        return NULL;
    metric_inc(sync_commands_refused);
    return refusal_text(view->sync.refusal);
}

/* ---- what a command reveals ---- */

/* Returns true if the command only reports on the data, as CLUSTER COUNTKEYSINSLOT does. Its reply
 * waits like that of a read, but the policy never refuses it. */
static bool is_report(const struct command *command)
{
    return command->reveals == REVEALS_DEFAULT &&
           !(command->flags & (CMD_READONLY | CMD_WRITE | CMD_MAY_REPLICATE | CMD_EXEC));
}

/* Operators need reports from a node that cannot commit, because it lacks a term or a lease. */
static bool reports_wait(const struct worker *w)
{
    const struct gate *g = w->exec->gate;
    if (sync_refuses_reads(g->policy.refusal))
        return false;
    return g->aof == AOF_HOLD_SYNCED ||
           (g->policy.holds &&
            w->now_us <
                atomic_load_explicit(&w->node->cluster->sync_lease_until_us, memory_order_relaxed));
}

/* Returns true if every dependency includes the end of a busy script, as after its FLUSHALL. */
static bool awaits_busy_script(const struct worker *w)
{
    return repl_is_changing_everything(w->repl->log) &&
           atomic_load_explicit(&w->node->exec->busy_scripts, memory_order_relaxed) > 0;
}

/* Never returns SCOPE_SLOT, which depends on the arguments. Changes of the script cache enter the
 * log only after their command (commands/scripts/script_log.h), so they are unplaced. */
static enum reply_scope scope_of(const struct command *command)
{
    if (command->reveals == REVEALS_NOTHING)
        return SCOPE_NOTHING;
    if (command->keys[0].begin != 0 || command->reveals == REVEALS_FUNCTIONS ||
        command->flags & (CMD_WRITE | CMD_EXEC | CMD_ALLOW_BUSY))
        return SCOPE_LOG;
    return SCOPE_UNPLACED;
}

static bool is_exempt_now(const struct worker *w, const struct command *command)
{
    const struct sync_policy *policy = &w->exec->gate->policy;
    if (command->reveals == REVEALS_SCRIPTS)
        return !policy->holds && !policy->refusal;
    return is_report(command) &&
           (!reports_wait(w) || (command->flags & CMD_ALLOW_BUSY && awaits_busy_script(w)));
}

struct reply_source gate_source_of(const struct worker *w, const struct command *command)
{
    const struct gate *g = w->exec->gate;
    if (!command || is_exempt_now(w, command))
        return (struct reply_source){0};
    return (struct reply_source){.scope = (uint8_t)scope_of(command),
                                 .refusal = (uint8_t)g->policy.refusal,
                                 .writes = !(command->flags & CMD_READONLY) && !is_report(command),
                                 .hidden = g->hidden,
                                 .hidden_lost = g->hidden_lost};
}

void gate_reveals_keys(struct worker *w)
{
    struct gate *g = w->exec->gate;
    if (!gate_holds(w) || sync_refuses_reads(g->policy.refusal))
        return;
    g->touched = repl_depends_on_log(w->repl->log);
    if (g->source.scope == SCOPE_NOTHING)
        g->source = (struct reply_source){
            .scope = SCOPE_LOG, .writes = true, .hidden = g->hidden, .hidden_lost = g->hidden_lost};
}

void gate_reveals_nothing(const struct session *s)
{
    if (!session_is_suspended(s))
        s->worker->exec->gate->source.scope = SCOPE_NOTHING;
    else if (session_is_gated(s))
        held_replies_of(s)->parked.scope = SCOPE_NOTHING;
}

static void touch(struct gate *g, uint64_t dependency)
{
    if (dependency > g->touched)
        g->touched = dependency;
}

/* Scripts and transactions count by the commands that they run. */
static bool uses_other_keys(const struct call *c)
{
    const struct command *command = c->command;
    if (command->flags & CMD_EXEC || (command->acl & ACL_SCRIPTING && command->keys[0].begin != 0))
        return false;
    return command->flags & CMD_LOCK_ALL || command->any_key || command->other_database ||
           (c->key_count == 0 && scope_of(command) != SCOPE_NOTHING);
}

void gate_ran(const struct call *c)
{
    struct gate *g = c->worker->exec->gate;
    const struct repl_log *l = c->worker->repl->log;
    if (c->nested && c->key_count == 0 && gate_holds_reads(c->worker) &&
        scope_of(c->command) == SCOPE_UNPLACED)
        g->hidden++;
    if (g->source.scope != SCOPE_LOG || g->policy.holds)
        return;
    if (uses_other_keys(c))
        touch(g, repl_depends_on_log(l));
    for (uint32_t i = 0; i < c->key_count; i++)
        touch(g, repl_depends_on_slot(l, c->keys[i].slot));
}

static bool stays_in_slot(const struct call *c)
{
    const struct command *command = c->command;
    return c->first_key && !(command->flags & (CMD_LOCK_ALL | CMD_EXEC)) &&
           !(command->acl & ACL_SCRIPTING) && !command->other_database && !command->any_key;
}

uint64_t gate_dependency(const struct session *s, const struct reply_source *source)
{
    const struct gate *g = s->worker->exec->gate;
    const struct repl_log *l = s->worker->repl->log;
    if (!gate_holds_reads(s->worker) && (!source->writes || !repl_log_on(l)))
        return source->writes ? repl_client_seq(s) : 0;
    if (likely_false(source->hidden_lost != g->hidden_lost))
        return DEPENDENCY_LOST;
    if (likely_false(source->scope == SCOPE_UNPLACED || source->hidden != g->hidden))
        return repl_depends_on_all(l);
    if (source->scope == SCOPE_LOG)
        return repl_depends_on_log(l);
    /* Only now, because SWAPDB may have run while the command was parked. */
    uint16_t slot = ks_slot_in(s->worker->ks->databases[s->database], source->slot);
    uint64_t dependency = repl_depends_on_slot(l, slot);
    /* A command can log something without a change that the keyspace reports. */
    uint64_t own = source->writes ? repl_client_seq(s) : 0;
    return own > dependency ? own : dependency;
}

/* With synchronous replication, a script also reveals the script cache, which has no stamp. Without
 * the log, gate_ran() is not called. */
uint64_t gate_dependency_ended(const struct session *s)
{
    const struct worker *w = s->worker;
    struct gate *g = w->exec->gate;
    const struct reply_source *source = &g->source;
    if (source->scope != SCOPE_LOG || g->policy.holds || source->hidden != g->hidden ||
        !repl_is_on(w) || (!source->writes && !gate_holds_reads(w)))
        return gate_dependency(s, source);
    touch(g, repl_depends_on_no_slot(w->repl->log));
    touch(g, source->writes ? repl_client_seq(s) : 0);
    return g->touched;
}

/* ---- admission ---- */

static bool is_queued(const struct call *c)
{
    return c->session->flags & SESSION_MULTI && !(c->command->flags & CMD_EXEC);
}

/* SPUBLISH has neither flag, and read-only scripts may call it. */
static bool may_publish(const struct command *command, uint32_t flags)
{
    return flags & (CMD_WRITE | CMD_MAY_REPLICATE | CMD_EXEC) ||
           command->channels == CHANNELS_FIRST ||
           (command->acl & ACL_SCRIPTING && command->keys[0].begin != 0);
}

static bool waits_for_messages(const struct call *c, uint32_t flags,
                               const struct reply_source *source)
{
    return may_publish(c->command, flags) ||
           (source->scope != SCOPE_NOTHING && gate_messages_are_full(c->worker));
}

unsigned gate_admitted_traits(const struct worker *w)
{
    enum sync_refusal refusal = w->exec->gate->policy.refusal;
    if (!gate_holds(w) || sync_refuses_reads(refusal))
        return 0;
    return refusal ? TRAIT_READS_KEY : TRAITS_SIMPLE;
}

/* Such a transaction is exempt like its commands. Its CLUSTER RESET would otherwise end the term
 * that its reply waits for. */
static bool executes_only_exempt(const struct call *c)
{
    const struct transaction *t = c->session->transaction;
    if (likely_true(!(c->command->flags & CMD_EXEC)) || !(c->session->flags & SESSION_MULTI) ||
        t->watched || t->command_flags & (CMD_READONLY | CMD_WRITE | CMD_MAY_REPLICATE))
        return false;
    for (const struct queued_command *q = t->first; q; q = q->next)
        if (q->command->reveals != REVEALS_NOTHING)
            return false;
    return t->count > 0;
}

enum gate_verdict gate_admit(const struct call *c, uint32_t flags, const char **error)
{
    struct worker *w = c->worker;
    struct gate *g = w->exec->gate;
    struct reply_source source = gate_source_of(w, c->command);
    if (likely_false(gate_messages_are_behind(w)) && waits_for_messages(c, flags, &source))
        return GATE_LATER;
    if (source.scope == SCOPE_NOTHING || executes_only_exempt(c))
        return GATE_RUN;
    if (w->node->cluster && likely_false(!gate_is_current(w, cluster_view_get(w->node->cluster))))
        return GATE_LATER;
    enum sync_refusal refusal = g->policy.refusal;
    if (likely_false(refusal) && g->policy.postpones &&
        (source.writes || sync_refuses_reads(refusal)))
        return GATE_POSTPONE;
    if (likely_false(refusal) && (flags & CMD_WRITE || sync_refuses_reads(refusal))) {
        metric_inc(sync_commands_refused);
        *error = refusal_text(refusal);
        return GATE_REFUSE;
    }
    if (is_queued(c) || !gate_holds(w))
        return GATE_RUN;
    if (stays_in_slot(c)) {
        source.scope = SCOPE_SLOT;
        source.slot = key_hash_slot(c->first_key);
    }
    g->source = source;
    g->touched = repl_is_on(w) ? 0 : repl_depends_on_log(w->repl->log);
    return GATE_RUN;
}
