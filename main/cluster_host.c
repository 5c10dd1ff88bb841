#include "cluster_host.h"
#include "aof_commit.h"
#include "aof_rewrite.h"
#include "control.h"
#include "export.h"
#include "hash_slots.h"
#include "import_mail.h"
#include "log.h"
#include "persistence_worker.h"
#include "rdb_save.h"
#include "repl_log.h"
#include "scrub.h"
#include "slot_drop.h"
#include "standby_host.h"

/* The keys of an unfinished atomic import do not count: the data plane deletes them itself. */
static uint64_t slot_key_count(void *arg, unsigned slot)
{
    const struct cluster_seat *seat = arg;
    struct persistence_node *persistence = seat->machine->node.persistence;
    if (persistence && slot_moves_hide(&persistence->moves, slot))
        return 0;
    return ks_hash_slot_total(seat->machine->keyspace, (uint16_t)slot);
}

static uint64_t key_count(void *arg)
{
    const struct cluster_seat *seat = arg;
    return ks_count(seat->machine->keyspace);
}

/* Slots are shared out, so that losing many is no burden for one lcore. */
static void delete_migrated(void *arg, unsigned slot)
{
    const struct cluster_seat *seat = arg;
    slot_drop_order(&seat->machine->lcores[slot % seat->machine->lcore_count]->worker, slot);
}

static void delete_slot(void *arg, unsigned slot)
{
    const struct cluster_seat *seat = arg;
    const struct keyspace *k = seat->machine->keyspace;
    uint64_t keys = 0;
    for (unsigned database = 1; database < ks_databases(k); database++)
        keys += ks_hash_slot_count(k, database, (uint16_t)slot);
    if (keys > 0)
        log_warning("Deleting %llu keys outside database 0 from slot %u, which another node has "
                    "taken over before they were migrated",
                    (unsigned long long)keys, slot);
    delete_migrated(arg, slot);
}

static void delete_all(void *arg)
{
    const struct cluster_seat *seat = arg;
    slot_drop_order(&seat->machine->lcores[0]->worker, SLOTS);
}

/* The lcore opens the AOF's gap before it ends the discard, so they are read in that order. */
static bool is_deleting_all(void *arg)
{
    const struct node *node = &((const struct cluster_seat *)arg)->machine->node;
    if (rdb_discard_is_pending(node))
        return true;
    return aof_is_on(node->persistence->aof) && aof_state(node) == AOF_STATE_GAP &&
           !aof_fails(node);
}

/* Concurrent migrations use different lcores. */
static void export_assign(void *arg, struct export_job *job)
{
    struct cluster_seat *seat = arg;
    unsigned lcore = seat->exports++ % seat->machine->lcore_count;
    export_start(&seat->machine->lcores[lcore]->worker, job);
}

static void refuse(void *arg, bool refuses)
{
    const struct cluster_seat *seat = arg;
    load_state_set(&seat->machine->node.load, refuses ? LOAD_ALL : LOAD_NONE);
}

static struct data_files files(void *arg)
{
    const struct node *node = &((const struct cluster_seat *)arg)->machine->node;
    const struct aof *aof = node->persistence->aof;
    struct data_files files = {.log_settled = repl_log_settled(node->repl_log),
                               .aof_whole = aof_is_on(aof) && aof_is_whole(node)};
    files.log_end = repl_log_end(node->repl_log);
    files.aof_written = atomic_load_explicit(&aof->written, memory_order_relaxed);
    files.aof_synced = aof_stored(node);
    files.aof_position = atomic_load_explicit(&aof->position, memory_order_relaxed);
    files.aof_loaded_position = atomic_load_explicit(&aof->loaded_position, memory_order_relaxed);
    files.aof_losses = atomic_load_explicit(&aof->watch.losses, memory_order_relaxed);
    files.aof_directory = atomic_load_explicit(&aof->watch.directory, memory_order_relaxed);
    files.aof_gap = aof_has_gap(node);
    files.aof_durable = aof_durable(node);
    /* A lost log is excluded, because the replicas lack its last writes too. */
    bool no_base = files.aof_gap && aof_fails(node) && !repl_log_was_lost(node->repl_log);
    files.aof_stalled_us = no_base ? UINT64_MAX : aof_stalled_us(node);
    return files;
}

static void vouch(void *arg, bool vouched, int position_fd)
{
    const struct node *node = &((const struct cluster_seat *)arg)->machine->node;
    atomic_store_explicit(&node->persistence->aof->position_fd, position_fd, memory_order_release);
    aof_vouch(node, vouched);
}

static void copy_follow(void *arg, uint64_t label)
{
    struct node *node = &((struct cluster_seat *)arg)->machine->node;
    copy_tracker_follow(&node->repl.copy, label);
    mailbox_wake(&node->persistence->aof->orders);
}

static const char *write_obstacle(void *arg)
{
    const struct machine *machine = ((const struct cluster_seat *)arg)->machine;
    const struct config *config = config_get();
    if (machine->node.persistence == NULL)
        return NULL;
    struct aof *aof = machine->node.persistence->aof;
    if (aof_is_on(aof) && atomic_load_explicit(&aof->failed, memory_order_relaxed)) {
        static char text[AOF_ERROR_SIZE + 32];
        pthread_mutex_lock(&aof->path_lock);
        snprintf(text, sizeof(text), "its AOF cannot be written: %s", aof->trouble);
        pthread_mutex_unlock(&aof->path_lock);
        return text;
    }
    if (aof_stalled_us(&machine->node) != 0)
        return "the disk of its AOF is stalled";
    if (aof_has_gap(&machine->node))
        return "its AOF lacks the dataset until a rewrite has finished";
    if (rdb_save_stops_writes(&machine->node, config))
        return "its last snapshot has failed, and stop-writes-on-bgsave-error is set";
    if (config->maxmemory_bytes > 0 && config->maxmemory_policy == POLICY_NOEVICTION &&
        ks_used_bytes(machine->keyspace) > config->maxmemory_bytes)
        return "its data exceeds its maxmemory";
    return NULL;
}

static bool diverged(void *arg, const char *ip, unsigned port)
{
    return scrub_is_diverged(&((const struct cluster_seat *)arg)->machine->node, ip, port);
}

struct cluster_host cluster_host_make(struct cluster_seat *seat)
{
    seat->machine->node.cluster = &seat->shared;
    seat->machine->node.cluster_publish = control_cluster_publish;
    seat->machine->node.cluster_import = control_cluster_import;
    return (struct cluster_host){.arg = seat,
                                 .shared = &seat->shared,
                                 .copy = &seat->machine->node.repl.copy,
                                 .copy_follow = copy_follow,
                                 .slot_key_count = slot_key_count,
                                 .key_count = key_count,
                                 .delete_slot = delete_slot,
                                 .delete_migrated = delete_migrated,
                                 .export_start = export_assign,
                                 .delete_all = delete_all,
                                 .is_deleting_all = is_deleting_all,
                                 .refuse = refuse,
                                 .files = files,
                                 .aof_vouch = vouch,
                                 .write_obstacle = write_obstacle,
                                 .diverged = diverged,
                                 .standby = standby_host_make(seat)};
}

void cluster_seat_connect(struct cluster_seat *seat, struct control *control)
{
    seat->machine->bus_port = control_bus_port(control);
    seat->machine->begins_as_replica = control_begins_as_replica(control);
    for (unsigned i = 0; i < LCORES_MAX; i++)
        seat->machine->bus_paths[i] = control_bus_path(control, i);
}
