/* The target's side of a job. Until FAILOVER-GRANTED arrives, the target can give up alone. After
 * that, it takes the slots. */
#include <stdio.h>
#include <string.h>
#include "slot_jobs.h"
#include "sync.h"
#include "sync_slots.h"

#define QUEUE_US SECOND       /* for news of an earlier migration of the same slots */
#define SAVE_US (30 * SECOND) /* for this node to save the loss of the same slots */
#define TERM_US (5 * SECOND)  /* for synchronous replication to start with the first slots */
#define PING_SOON_US 250
#define PING_LATER_US (20 * MS)

static void decide(struct cluster *c, struct slot_job *job, enum slot_job_state outcome,
                   const char *message)
{
    struct handover *prepared = handover_find(c, HANDOVER_PREPARED, job->name);
    bool primary = node_is_primary(c->self);
    /* While a replica may have the commit, only the handover decides about the keys. */
    bool keep = outcome == JOB_SUCCESS || (job->state == JOB_CLAIMING && (prepared || !primary));
    if (prepared && prepared->served && primary)
        handover_remove(c, prepared);
    slot_job_decide(c, job, outcome, message);
    if (job->attached)
        slot_jobs_order(c, keep ? MIGRATION_SUCCEED : MIGRATION_FAIL, job->id)->text = job->message;
    job->attached = false;
}

static void fail(struct cluster *c, struct slot_job *job, const char *message)
{
    decide(c, job, JOB_FAILED, message);
}

/* Returns an error if this node has replicas but would have the only copy of the keys, otherwise
 * NULL. With sync-replication yes, min-sync-replicas decides that. */
static const char *replicas_obstacle(const struct cluster *c, const struct slot_job *job)
{
    const struct cluster_node *n;
    bool failed = false, cut = false;
    for (uint32_t i = 0; (n = cluster_replica_next(c, c->self, &i));) {
        if (!absent_is_missed(c, n) || sync_is_member(c, n))
            return NULL;
        cut |= !node_has(n, HANDOVER_EXCUSED);
        failed |= !node_has(n, BUS_NODE_NOADDR);
    }
    if (!failed || c->config.import_alone || cluster_sync_is_strict(c))
        return NULL;
    /* A link may return before the job needs it. Once the slots are requested, the replicas have
     * the keys, and a grant that is in flight would bar them although the job had failed. */
    bool needs_link = job->state != JOB_AWAITING_ACK && job->state != JOB_RECEIVING &&
                      job->state != JOB_REQUESTED;
    if (cut && !needs_link)
        return NULL;
    if (cut)
        return "The target reaches none of its replicas: restore a bus link, or remove them with "
               "CLUSTER FORGET";
    return "All replicas of the target have failed: restore one, remove them with CLUSTER FORGET, "
           "or set migrate-replica-timeout 0 on the target";
}

/* ---- ESTABLISH ---- */

static bool name_is_used(const struct cluster *c, const char *name)
{
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (memcmp(job->name, name, BUS_NAME_SIZE) == 0)
            return true;
    return handover_named(c, name);
}

void slot_import_establish(struct cluster *c, const struct migration_event *event)
{
    const struct cluster_node *source = cluster_node_find(c, event->source);
    const char *error = NULL;
    if (!source || node_has(source, BUS_NODE_HANDSHAKE))
        error = "ERR Target node does not know the source node";
    else if (source == c->self)
        error = "ERR Source node is target node itself";
    else if (c->jobs.active_count >= MIGRATION_JOBS_MAX)
        error = "ERR Too many slot migrations are in progress on the target";
    else if (bus_slot_next(event->slots, 0, true) == SLOTS)
        error = "ERR No slot ranges specified";
    else if (event->fenced && !bus_name_valid((const uint8_t *)event->name))
        error = "ERR Invalid name of the migration";
    else if (name_is_used(c, event->name))
        error = "ERR Another migration has this name on the target";
    if (error) {
        slot_jobs_order(c, MIGRATION_REFUSE, event->id)->text = error;
        return;
    }
    struct slot_job *job = slot_job_new(c, JOB_QUEUED, event->name, source, event->slots);
    job->id = event->id;
    job->fenced = event->fenced;
}

static bool source_owns(const struct cluster *c, const struct slot_job *job)
{
    SLOTS_EACH (slot, job->slots) {
        const struct cluster_node *owner = cluster_slot_node(c, slot);
        if (!owner || memcmp(owner->id, job->peer, BUS_NAME_SIZE) != 0)
            return false;
    }
    return true;
}

/* Returns an obstacle that may be gone in a moment, or NULL. */
static const char *passing_obstacle(const struct cluster *c, const struct slot_job *job)
{
    const struct cluster_node *source = cluster_node_find(c, job->peer);
    if (slot_job_overlap(c, true, job->slots) ||
        handover_overlap(c, HANDOVER_PREPARED, job->slots) ||
        handover_overlap(c, HANDOVER_COMMITTED, job->slots))
        return "Slot is already being imported on the target by a different migration";
    if (!source || !source_owns(c, job))
        return "Target node does not agree about current slot ownership";
    if (slot_job_overlap(c, false, job->slots) || handover_overlap(c, HANDOVER_FENCED, job->slots))
        return "Target node has not finished an earlier export of the slots";
    if (!handover_leads(c))
        return "Target node is loading its data, or has just been promoted";
    if (job->fenced && (!source->shard_id[0] || strcmp(source->shard_id, c->self->shard_id) == 0))
        return "Target node does not know the source's shard";
    return NULL;
}

/* Without the fenced handover, an election in the source's shard could take the slots back. */
static const char *mode_obstacle(const struct cluster *c, const struct slot_job *job)
{
    if (cluster_sync_is_strict(c) && !job->fenced)
        return "The target has sync-replication yes, which needs a slotwire source. To import the "
               "slots regardless, set sync-replication auto on the target";
    return sync_slots_state_obstacle(c, true);
}

static void queued_advance(struct cluster *c, struct slot_job *job)
{
    const char *why = slot_jobs_obstacle(c);
    if (!why)
        why = replicas_obstacle(c, job);
    if (!why && (why = mode_obstacle(c, job)) && job->fenced && !slot_job_expired(c, job, TERM_US))
        return;
    /* The slots keep their protection if the target has its first record before it takes them. */
    if (!why && sync_is_starting(c) && !slot_job_expired(c, job, TERM_US))
        return;
    bool saving = source_owns(c, job) && handover_overlap(c, HANDOVER_FENCED, job->slots);
    if (!why && (why = passing_obstacle(c, job)) &&
        !slot_job_expired(c, job, saving ? SAVE_US : QUEUE_US))
        return;
    if (why) {
        snprintf(job->message, sizeof(job->message), "ERR %s", why);
        slot_jobs_order(c, MIGRATION_REFUSE, job->id)->text = job->message;
        job->outcome = JOB_QUEUED;
        job->state = JOB_FAILED;
        return;
    }
    memcpy(job->peer_shard, cluster_node_find(c, job->peer)->shard_id, sizeof(job->peer_shard));
    handover_keep(c, job->slots);
    job->attached = job->awaited = true;
    slot_jobs_order(c, MIGRATION_ACCEPT, job->id);
    slot_job_enter(c, job, JOB_AWAITING_ACK);
}

/* ---- events ---- */

static void replicas_await(struct cluster *c, struct slot_job *job, enum slot_job_state state,
                           uint64_t offset)
{
    job->offset = offset > 0 ? offset : 1; /* a replica without data shows 0 */
    job->ping_us = 0;
    if (offset > c->handovers.absences.import_offset)
        c->handovers.absences.import_offset = offset;
    slot_job_enter(c, job, state);
}

static void granted_take(struct cluster *c, struct slot_job *job)
{
    struct handover *prepared = handover_find(c, HANDOVER_PREPARED, job->name);
    if (!job->fenced) {
        SLOTS_EACH (slot, job->slots) {
            cluster_slot_set(c, slot, c->self);
        }
        cluster_epoch_renew(c);
    } else if (prepared) {
        handover_commit(c, prepared);
    } else {
        fail(c, job, "The target's shard has changed");
        return;
    }
    slot_job_enter(c, job, JOB_CLAIMING);
}

static void message_take(struct cluster *c, struct slot_job *job,
                         const struct migration_event *event)
{
    char message[MIGRATION_TEXT_SIZE];
    struct slice word = slice_str(event->text);
    if (slice_equal_word(word, "ack")) {
        job->acked_ms = c->wall_ms;
        if (job->state == JOB_AWAITING_ACK)
            slot_job_enter(c, job, JOB_RECEIVING);
    } else if (slice_equal_word(word, "snapshot-eof") && job->state <= JOB_RECEIVING) {
        replicas_await(c, job, JOB_CATCHING_UP, event->offset);
    } else if (slice_equal_word(word, "paused") && job->state == JOB_AWAITING_PAUSE) {
        replicas_await(c, job, JOB_CONFIRMING, event->offset);
    } else if (slice_equal_word(word, "failover-granted") && job->state == JOB_REQUESTED) {
        granted_take(c, job);
    } else if (!slice_equal_word(word, "capa")) {
        snprintf(message, sizeof(message), "Unexpected SYNCSLOTS %.64s from the source",
                 event->text);
        fail(c, job, message);
    }
}

void slot_import_event(struct cluster *c, struct slot_job *job, const struct migration_event *event)
{
    if (event->kind == MIGRATION_ENDED)
        job->awaited = false;
    else if (job->state == JOB_QUEUED || job->state >= JOB_CLAIMING)
        return;
    else if (event->kind == MIGRATION_BROKEN)
        fail(c, job, event->text);
    else if (event->kind == MIGRATION_MESSAGE)
        message_take(c, job, event);
}

void slot_import_revoke(struct cluster *c, const char *name, const char *shard_id)
{
    for (struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (job->state > JOB_QUEUED && job->state < JOB_CLAIMING &&
            memcmp(job->name, name, BUS_NAME_SIZE) == 0 && strcmp(job->peer_shard, shard_id) == 0)
            fail(c, job, "The source failed or timed out during the handover");
}

/* ---- waiting ---- */

/* Returns the ID of a replica that lacks data of the job, or NULL. A replica of any kind shows its
 * offset in each PONG. */
static const char *replica_behind(struct cluster *c, struct slot_job *job)
{
    bool sync = cluster_sync_on(c);
    const char *behind = sync ? sync_slots_behind(c, job->offset) : NULL;
    struct cluster_node *n;
    bool ping = c->now_us >= job->ping_us;
    for (uint32_t i = 0; !sync && (n = cluster_replica_next(c, c->self, &i));) {
        /* Not in advance: a job that fails for the loss of the last replica must not bar it. */
        if (absent_is_missed(c, n))
            absent_need(c);
        if ((n->offset >= job->offset && n->offset_us >= job->state_us) || absent_excused(c, n))
            continue;
        behind = n->id;
        if (ping)
            cluster_ping(c, n, 0);
    }
    if (ping) {
        uint64_t wait_us = PING_SOON_US + (c->now_us - job->state_us) / 4;
        job->ping_us = c->now_us + (wait_us < PING_LATER_US ? wait_us : PING_LATER_US);
    }
    if (behind)
        slot_jobs_due(c, job->ping_us);
    return behind;
}

static void replicas_advance(struct cluster *c, struct slot_job *job)
{
    char message[MIGRATION_TEXT_SIZE];
    bool paused = job->state == JOB_CONFIRMING;
    const char *behind = replica_behind(c, job);
    bool prepared = paused || !job->fenced || slot_job_record_stands(c, job, HANDOVER_PREPARED);
    uint64_t limit_us =
        paused ? cluster_pause_longest_us(c) / 2 : c->config.repl_timeout_s * SECOND;
    if (!behind && prepared) {
        slot_job_send(c, job, paused ? "REQUEST-FAILOVER" : "REQUEST-PAUSE");
        slot_job_enter(c, job, paused ? JOB_REQUESTED : JOB_AWAITING_PAUSE);
    } else if (slot_job_expired(c, job, limit_us)) {
        if (behind)
            snprintf(message, sizeof(message),
                     "Replica %s of the target did not receive the imported keys in time", behind);
        else
            slot_job_record_explain(c, message);
        fail(c, job, message);
    }
}

/* Returns why the job cannot continue, or NULL. */
static const char *obstacle(struct cluster *c, struct slot_job *job)
{
    const struct cluster_node *source = cluster_node_find(c, job->peer);
    if (!node_is_primary(c->self))
        return "A failover occurred during slot import";
    if (source && node_has(source, BUS_NODE_FAIL))
        return "The source node has failed";
    const char *why = replicas_obstacle(c, job);
    if (why || (why = mode_obstacle(c, job)))
        return why;
    if (job->slots_generation == c->slots_generation)
        return NULL;
    job->slots_generation = c->slots_generation;
    if (slots_owned(c, job->slots, c->self) > 0)
        return "Slots were unexpectedly assigned to myself during import";
    return source_owns(c, job) ? NULL : "Slots are no longer owned by source node";
}

static void claiming_advance(struct cluster *c, struct slot_job *job)
{
    const struct handover *commit = handover_find(c, HANDOVER_COMMITTED, job->name);
    if (!node_is_primary(c->self))
        fail(c, job, "A failover occurred during the handover: the new primary resolves it");
    else if (handover_find(c, HANDOVER_PREPARED, job->name))
        fail(c, job, "A failover occurred during slot import");
    else if (commit && !commit->claimed)
        return;
    else if (slots_owned(c, job->slots, c->self) == 0)
        fail(c, job, "Another node took the slots during the handover");
    else if (slots_common(job->slots, c->durable.slots) < SLOTS)
        decide(c, job, JOB_SUCCESS, "");
}

void slot_import_advance(struct cluster *c, struct slot_job *job)
{
    const char *why;
    if (job->state == JOB_QUEUED) {
        queued_advance(c, job);
    } else if (job->state == JOB_CLAIMING) {
        claiming_advance(c, job);
    } else if (job->state == JOB_CLOSING) {
        bool seen = job->outcome != JOB_SUCCESS || c->shown.generation == c->generation;
        if (!job->awaited && seen)
            slot_job_finish(c, job);
    } else if ((why = obstacle(c, job))) {
        fail(c, job, why);
    } else if (job->state == JOB_CATCHING_UP || job->state == JOB_CONFIRMING) {
        replicas_advance(c, job);
    }
}
