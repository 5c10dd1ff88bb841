#include "standby_host.h"
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "feed.h"
#include "functions.h"
#include "hash_slots.h"
#include "persistence_worker.h"
#include "psync.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "site_task.h"

static struct machine *machine_of(void *seat)
{
    return ((struct cluster_seat *)seat)->machine;
}

static struct site_slots *positions(void *arg)
{
    return &machine_of(arg)->node.persistence->site;
}

static uint64_t slot_key_count(void *arg, unsigned slot)
{
    return ks_hash_slot_total(machine_of(arg)->keyspace, (uint16_t)slot);
}

static void task_start(void *arg, struct site_task *task)
{
    site_task_start(&machine_of(arg)->lcores[0]->worker, task);
}

/* The lcores take turns, as for migrations. */
static void feed_assign(void *arg, struct feed_job *job, enum site_kind kind)
{
    struct cluster_seat *seat = arg;
    job->open = kind == SITE_SLOTWIRE ? NULL : psync_open;
    feed_start(&seat->machine->lcores[seat->exports++ % seat->machine->lcore_count]->worker, job);
}

static uint64_t log_end(void *arg, uint64_t *written)
{
    const struct node *node = &machine_of(arg)->node;
    const struct aof *aof = node->persistence->aof;
    *written = UINT64_MAX;
    if (aof_is_on(aof))
        *written =
            aof_is_whole(node) ? atomic_load_explicit(&aof->written, memory_order_relaxed) : 0;
    return repl_log_end(node->repl_log);
}

/* The lasting refusals of admit(). A replica needs its AOF to confirm the final marks. */
static const char *obstacle(void *arg, bool primary)
{
    struct machine *m = machine_of(arg);
    const struct config *config = config_get();
    const struct aof *aof = m->node.persistence->aof;
    if ((aof_is_on(aof) && atomic_load_explicit(&aof->failed, memory_order_relaxed)) ||
        aof_has_gap(&m->node) || aof_stalled_us(&m->node) != 0)
        return "the AOF cannot be written";
    if (!primary)
        return NULL;
    if (rdb_save_stops_writes(&m->node, config))
        return "the last snapshot has failed, and stop-writes-on-bgsave-error is set";
    if (config->min_replicas_max_lag_s > 0 &&
        atomic_load_explicit(&m->node.repl.good_replicas, memory_order_relaxed) <
            config->min_replicas_to_write)
        return "it has fewer replicas than min-replicas-to-write";
    if (config->maxmemory_bytes && config->maxmemory_policy == POLICY_NOEVICTION &&
        ks_used_bytes(m->keyspace) > (uint64_t)config->maxmemory_bytes)
        return "it has reached maxmemory";
    return NULL;
}

static const struct repl_view *replication(void *arg)
{
    return repl_view_get(&machine_of(arg)->node.repl);
}

static uint64_t library_count(void *arg)
{
    return functions_size(machine_of(arg)->node.persistence).libraries;
}

struct standby_host standby_host_make(struct cluster_seat *seat)
{
    return (struct standby_host){seat,    positions, slot_key_count, task_start,   feed_assign,
                                 log_end, obstacle,  replication,    library_count};
}
