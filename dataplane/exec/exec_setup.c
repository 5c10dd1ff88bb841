#include "exec_setup.h"
#include <stdlib.h>
#include "acl_log.h"
#include "apply_run.h"
#include "blocking.h"
#include "command.h"
#include "command_prefetch.h"
#include "exec_worker.h"
#include "gate.h"
#include "hotkeys.h"
#include "job.h"
#include "kept_replies.h"
#include "latency.h"
#include "local_expiry.h"
#include "notify.h"
#include "slot_stats.h"
#include "slowlog.h"
#include "stats.h"
#include "transaction.h"
#include "work.h"

bool exec_node_new(struct node *node)
{
    node->exec = calloc(1, sizeof(*node->exec));
    if (!node->exec)
        return false;
    node->exec->slowlog = slowlog_new();
    node->exec->latency = latency_new(node->lcore_count);
    node->exec->acl_log = acl_log_new();
    node->exec->hotkeys = hotkeys_new();
    node->exec->apply = apply_node_new();
    return node->exec->slowlog && node->exec->latency && node->exec->acl_log &&
           node->exec->hotkeys && node->exec->apply;
}

void exec_node_free(struct node *node)
{
    if (!node->exec)
        return;
    slowlog_free(node->exec->slowlog);
    latency_free(node->exec->latency);
    acl_log_free(node->exec->acl_log);
    hotkeys_free(node->exec->hotkeys);
    free(node->exec->apply);
    free(node->exec);
}

static void databases_moved(struct worker *w)
{
    transactions_follow_databases(w);
    blocking_follow_databases(w);
}

bool exec_worker_new(struct worker *w)
{
    struct exec_worker *e = worker_part_new(sizeof(*e));
    w->exec = e;
    if (!e)
        return false;
    e->blocking = blocking_new(work_start_handed);
    e->jobs = jobs_new();
    TAILQ_INIT(&e->growing);
    e->gate = gate_new();
    e->slots_found = malloc(sizeof(*e->slots_found));
    e->lookups = malloc(COMMAND_PREFETCH_KEYS * sizeof(*e->lookups));
    e->command_stats = command_stats_new();
    e->slowlog = w->node->exec->slowlog;
    e->latency = w->node->exec->latency;
    e->acl_log = w->node->exec->acl_log;
    e->apply = w->node->exec->apply;
    e->applier = apply_lcore_new(w);
    notify_init(w);
    w->ks->on_ready = blocking_note_ready;
    w->databases_moved = databases_moved;
    return e->blocking && e->jobs && e->gate && e->slots_found && e->lookups && e->applier;
}

void exec_worker_free(struct worker *w)
{
    struct exec_worker *e = w->exec;
    if (!e)
        return;
    apply_lcore_free(e->applier);
    jobs_free(e->jobs);
    gate_free(w);
    local_expiry_free(w);
    kept_replies_free(w);
    blocking_free(e->blocking);
    free(e->slots_found);
    free(e->lookups);
    command_stats_free(e->command_stats);
    slot_stats_free(e->slot_stats_kept);
    free(e);
}
