#include "replication_host.h"
#include "config.h"
#include "control.h"
#include "dual_channel.h"
#include "export.h"
#include "follower.h"
#include "module_keys.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "replica_snapshot.h"
#include "role.h"
#include "barrier_hold.h"

static struct repl_log *log_of(void *arg)
{
    return ((struct machine *)arg)->node.repl_log;
}

static struct primary_log log_range(void *arg)
{
    const struct repl_log *log = log_of(arg);
    const struct machine *machine = arg;
    bool follows = atomic_load_explicit(&machine->node.follows, memory_order_relaxed);
    uint32_t exports = atomic_load_explicit(&machine->node.exports, memory_order_relaxed);
    return (struct primary_log){.on = repl_log_on(log) || follows,
                                .exporting = exports > 0,
                                .start = repl_log_start(log),
                                .end = repl_log_end(log),
                                .restarts = repl_log_restarts(log),
                                .written = repl_log_written(log),
                                .changes = rdb_changes_ever(&machine->node)};
}

static bool log_open(void *arg, struct chain_reader *r, uint64_t offset)
{
    return repl_log_open(log_of(arg), r, offset);
}

static void log_append(void *arg, struct slice raw)
{
    repl_log_append(log_of(arg), raw, REPL_SAME_DATABASE);
}

/* Snapshots and barriers are begun on one lcore, so that they follow each other. */
static struct worker *first_lcore(void *arg)
{
    return &((struct machine *)arg)->lcores[0]->worker;
}

static void log_off(void *arg)
{
    replica_log_off_order(first_lcore(arg));
}

static void log_on(void *arg)
{
    replica_log_on_order(first_lcore(arg));
}

static void snapshot(void *arg, const char *replid, bool file, bool for_valkey)
{
    replica_snapshot_order(first_lcore(arg), replid, file, for_valkey, control_snapshot_news);
}

static void resync_by_slot(void *arg, const char *replid)
{
    export_resync_order(first_lcore(arg), replid, control_snapshot_news);
}

static void follow(void *arg, bool follows, bool logs)
{
    struct machine *machine = arg;
    role_order(&machine->lcores[0]->worker, follows, logs, control_role_news);
}

static void hold_writes(void *arg, struct barrier_mail *barrier)
{
    struct machine *machine = arg;
    barrier_hold(&machine->lcores[0]->worker, barrier);
}

static uint64_t key_count(void *arg)
{
    return ks_count(((struct machine *)arg)->keyspace);
}

static enum json_rules json_rules(void *arg, uint32_t *version)
{
    *version = ks_json_version(((struct machine *)arg)->keyspace);
    return ks_json_rules(((struct machine *)arg)->keyspace);
}

static uint64_t saves(void *arg)
{
    const struct rdb_saves *saves = ((struct machine *)arg)->node.persistence->rdb_saves;
    return atomic_load_explicit(&saves->count, memory_order_relaxed);
}

static bool is_loading(void *arg)
{
    return load_state_get(&((struct machine *)arg)->node.load) == LOAD_ALL;
}

static void refuse(void *arg, bool refuses)
{
    load_state_set(&((struct machine *)arg)->node.load, refuses ? LOAD_LOST : LOAD_NONE);
}

struct repl_host replication_host_make(struct machine *machine)
{
    machine->node.replica_seat_run = control_replica_seat;
    return (struct repl_host){.arg = machine,
                              .shared = &machine->node.repl,
                              .can_resume_after_crash = !config_get()->cluster_enabled,
                              .log = log_range,
                              .log_open = log_open,
                              .log_append = log_append,
                              .log_off = log_off,
                              .log_on = log_on,
                              .snapshot = snapshot,
                              .resync_by_slot = resync_by_slot,
                              .follow = follow,
                              .hold_writes = hold_writes,
                              .key_count = key_count,
                              .saves = saves,
                              .json_rules = json_rules,
                              .is_loading = is_loading,
                              .refuse = refuse,
                              .take = follower_take,
                              .take_rdb_channel = dual_channel_take_rdb,
                              .take_main_channel = dual_channel_take_main};
}
