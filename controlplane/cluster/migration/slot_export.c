/* The source's side of a job. Until it grants the failover, the source can give up alone. After
 * that, only the target's shard can end a fenced job. */
#include <stdio.h>
#include <string.h>
#include "slot_jobs.h"
#include "sync_slots.h"
#include "sync_status.h"
#include "sync_transfer.h"

#define ACK_US SECOND
#define GRANT_US (2 * SECOND)  /* Valkey's limit */
#define RECORD_US (3 * SECOND) /* for the target's record of synchronous replication to arrive */

static bool is_granted(const struct slot_job *job)
{
    return job->state == JOB_GRANTED || job->state == JOB_IN_DOUBT;
}

static struct handover *fence_of(const struct cluster *c, const struct slot_job *job)
{
    return handover_find(c, HANDOVER_FENCED, job->name);
}

/* Publishes a view at the end of this step, and makes the job wait for it. */
static void view_renew(struct cluster *c, struct slot_job *job)
{
    c->view_want = CLUSTER_WANT_NOW;
    job->view_version = c->view_version + 1;
}

static void decide(struct cluster *c, struct slot_job *job, enum slot_job_state outcome,
                   const char *message)
{
    struct handover *fence = fence_of(c, job);
    if (fence && !is_granted(job) && job->state >= JOB_FENCING)
        handover_remove(c, fence);
    else if (fence)
        fence->served = false;
    view_renew(c, job);
    slot_job_decide(c, job, outcome, message);
}

static void fail(struct cluster *c, struct slot_job *job, const char *message)
{
    decide(c, job, JOB_FAILED, message);
}

void slot_export_start(struct cluster *c, const struct cluster_node *target, const uint8_t *slots,
                       bool no_evict)
{
    char name[BUS_NAME_SIZE + 1];
    cluster_id_random(c, name);
    struct slot_job *job = slot_job_new(c, JOB_CONNECTING, name, target, slots);
    bool other_port = c->config.tls_replication != c->config.tls && target->pport;
    job->fenced = target->handover.able;
    job->no_evict = no_evict && job->fenced;
    job->attached = true;
    memcpy(job->ip, target->ip, sizeof(job->ip));
    struct migration_order *order = slot_jobs_order(c, MIGRATION_CONNECT, job->id);
    order->text = job->ip;
    order->port = other_port ? target->pport : target->port;
    order->slots = job->slots;
    order->fenced = job->fenced;
}

bool slot_export_cancel(struct cluster *c, struct slot_job *job)
{
    if (job->state >= JOB_GRANTED)
        return false;
    decide(c, job, JOB_CANCELLED, "");
    return true;
}

/* ---- events ---- */

static void request_send(struct cluster *c, struct slot_job *job)
{
    struct migration_order *order = slot_jobs_order(c, MIGRATION_REQUEST, job->id);
    order->text = job->name;
    order->slots = job->slots;
    order->no_evict = job->no_evict;
    order->fenced = job->fenced;
    slot_job_enter(c, job, JOB_ESTABLISHING);
}

static void reply_take(struct cluster *c, struct slot_job *job, const char *line)
{
    char message[MIGRATION_TEXT_SIZE];
    if (job->state != JOB_ESTABLISHING || line[0] != '+') {
        snprintf(message, sizeof(message), "Received an error from the target: %.200s", line);
        fail(c, job, message);
        return;
    }
    slot_job_send(c, job, "ACK");
    slot_jobs_order(c, MIGRATION_SNAPSHOT, job->id);
    job->heard_us = c->now_us;
    job->ack_us = c->now_us + ACK_US;
    slot_job_enter(c, job, JOB_SNAPSHOTTING);
}

static void message_take(struct cluster *c, struct slot_job *job, const char *text)
{
    char message[MIGRATION_TEXT_SIZE];
    struct slice word = slice_str(text);
    job->heard_us = c->now_us;
    if (slice_equal_word(word, "ack")) {
        job->acked_ms = c->wall_ms;
    } else if (slice_equal_word(word, "request-pause") && job->state == JOB_REPLICATING) {
        slot_job_enter(c, job, JOB_FENCING);
    } else if (slice_equal_word(word, "request-failover") && job->state == JOB_PAUSED) {
        slot_job_enter(c, job, JOB_GRANTING);
    } else if (!slice_equal_word(word, "capa")) {
        snprintf(message, sizeof(message), "Unexpected SYNCSLOTS %.64s from the target", text);
        fail(c, job, message);
    }
}

void slot_export_event(struct cluster *c, struct slot_job *job, const struct migration_event *event)
{
    if (job->state >= JOB_GRANTED) {
        /* The target closes the connection when it has claimed the slots, and when it fails. */
        struct handover *fence = fence_of(c, job);
        if (event->kind == MIGRATION_BROKEN && fence && fence->ask_us == 0)
            fence->ask_us = c->now_us;
    } else if (event->kind == MIGRATION_BROKEN) {
        fail(c, job, event->text);
    } else if (event->kind == MIGRATION_REPLY) {
        reply_take(c, job, event->text);
    } else if (event->kind == MIGRATION_MESSAGE) {
        message_take(c, job, event->text);
    } else if (event->kind == MIGRATION_CONNECTED && job->state == JOB_CONNECTING) {
        request_send(c, job);
    } else if (event->kind == MIGRATION_SNAPSHOT_SENT && job->state == JOB_SNAPSHOTTING) {
        slot_job_enter(c, job, JOB_REPLICATING);
    } else if (event->kind == MIGRATION_PAUSED && job->state == JOB_PAUSING) {
        slot_job_send(c, job, "PAUSED");
        job->paused_us = c->now_us;
        view_renew(c, job);
        slot_job_enter(c, job, JOB_PAUSED);
    }
}

/* ---- before the grant ---- */

/* Returns true when the fence would survive a restart and a failover. A slot that has just arrived
 * first completes that handover. */
static bool fence_stands(struct cluster *c, const struct slot_job *job)
{
    if (handover_overlap(c, HANDOVER_COMMITTED, job->slots) || job->doubted_us != 0)
        return false;
    return job->fenced ? slot_job_record_stands(c, job, HANDOVER_FENCED)
                       : sync_transfer_is_ready(c, job->slots);
}

static void fencing_advance(struct cluster *c, struct slot_job *job)
{
    char message[MIGRATION_TEXT_SIZE];
    if (fence_stands(c, job)) {
        slot_jobs_order(c, MIGRATION_PAUSE, job->id);
        slot_job_enter(c, job, JOB_PAUSING);
    } else if (slot_job_expired(c, job, c->config.repl_timeout_s * SECOND)) {
        slot_job_record_explain(c, message);
        fail(c, job, message);
    }
}

/* A target without slots switches synchronous replication on before it accepts the job, but its
 * record comes over the bus. */
static const char *mode_obstacle(struct cluster *c, struct slot_job *job,
                                 const struct cluster_node *target)
{
    const char *why = sync_slots_target_obstacle(c, target);
    if (!why || job->state < JOB_SNAPSHOTTING) {
        job->doubted_us = 0;
        return sync_slots_state_obstacle(c, false);
    }
    if (job->doubted_us == 0)
        job->doubted_us = c->now_us;
    return job->state > JOB_FENCING || c->now_us - job->doubted_us > RECORD_US ? why : NULL;
}

/* Returns why the job cannot continue, or NULL. */
static const char *obstacle(struct cluster *c, struct slot_job *job)
{
    const struct cluster_node *target = cluster_node_find(c, job->peer);
    if (!node_is_primary(c->self))
        return "A failover occurred during slot export";
    if (!target)
        return "The target node was removed from the cluster";
    if (!node_is_primary(target))
        return "The target node is no longer a primary";
    if (node_has(target, BUS_NODE_FAIL))
        return "The target node has failed";
    if (job->slots_generation != c->slots_generation) {
        job->slots_generation = c->slots_generation;
        SLOTS_EACH (slot, job->slots) {
            if (cluster_slot_node(c, slot) != c->self)
                return "Slots are no longer owned by this node";
        }
    }
    if (job->state >= JOB_FENCING && job->fenced &&
        (strcmp(target->shard_id, job->peer_shard) != 0 ||
         (job->state > JOB_FENCING && !fence_of(c, job))))
        return "The target's shard has changed";
    if (c->now_us - job->heard_us > c->config.repl_timeout_s * SECOND)
        return "Timed out: the target has not responded within repl-timeout";
    if (job->state >= JOB_PAUSED && c->now_us - job->paused_us > cluster_pause_longest_us(c))
        return "Timed out: the target did not take over during the write pause";
    return mode_obstacle(c, job, target);
}

static void running_advance(struct cluster *c, struct slot_job *job)
{
    const char *why = obstacle(c, job);
    if (why) {
        fail(c, job, why);
        return;
    }
    if (job->state >= JOB_SNAPSHOTTING && c->now_us >= job->ack_us) {
        slot_job_send(c, job, "ACK");
        job->ack_us = c->now_us + ACK_US;
    }
    if (job->state == JOB_FENCING) {
        fencing_advance(c, job);
    } else if (job->state == JOB_GRANTING && c->view_settled >= job->view_version) {
        slot_job_send(c, job, "FAILOVER-GRANTED");
        slot_job_enter(c, job, JOB_GRANTED);
    }
}

/* ---- after the grant ---- */

static bool target_owns(const struct cluster *c, const struct slot_job *job)
{
    const struct cluster_node *owner = cluster_slot_node(c, bus_slot_next(job->slots, 0, true));
    return owner && slots_owned(c, job->slots, c->self) == 0 &&
           (strcmp(owner->id, job->peer) == 0 ||
            (job->peer_shard[0] && strcmp(owner->shard_id, job->peer_shard) == 0));
}

static void detach(struct cluster *c, struct slot_job *job)
{
    if (!job->attached)
        return;
    if (c->env.migration_progress)
        c->env.migration_progress(c->env.ctx, job->id, &job->progress);
    job->progress.remaining_bytes = 0;
    job->pause_length_us = job->paused_us ? c->now_us - job->paused_us : 0;
    job->attached = false;
    slot_jobs_order(c, MIGRATION_CLOSE, job->id);
}

static void doubt_alarm(struct cluster *c, struct slot_job *job)
{
    job->alarmed = true;
    cluster_alarm(c,
                  "Slot migration %.8s is in doubt: its slots are not served until the shard of "
                  "node %s answers. If it never will, use CLUSTER %s",
                  job->name, job->peer,
                  cluster_sync_is_strict(c) ? "SYNC ACCEPT-LOSS" : "CANCELSLOTMIGRATIONS FORCE");
}

/* Clients get an error from now on, instead of waiting without a limit. */
static void doubt_enter(struct cluster *c, struct slot_job *job, struct handover *fence)
{
    fence->served = false;
    view_renew(c, job);
    slot_job_enter(c, job, JOB_IN_DOUBT);
    doubt_alarm(c, job);
}

static void granted_advance(struct cluster *c, struct slot_job *job)
{
    struct handover *fence = fence_of(c, job);
    uint64_t patience_us = cluster_timeout_us(c) > GRANT_US ? cluster_timeout_us(c) : GRANT_US;
    if (target_owns(c, job)) {
        if (!job->fenced && node_is_primary(c->self))
            (void)slot_job_record(c, job, HANDOVER_RELEASED);
        decide(c, job, JOB_SUCCESS, "");
    } else if (!node_is_primary(c->self)) {
        fail(c, job, "A failover occurred during the handover: the new primary resolves it");
    } else if (slots_owned(c, job->slots, c->self) == 0) {
        fail(c, job, "Slots are no longer owned by this node");
    } else if (job->fenced && !fence) {
        fail(c, job, "The target's shard did not take over the slots");
    } else if (job->state == JOB_IN_DOUBT) {
        if (c->view_settled >= job->view_version)
            detach(c, job);
        if (!job->alarmed && slot_job_expired(c, job, patience_us))
            doubt_alarm(c, job);
    } else if (job->fenced) {
        if (slot_job_expired(c, job, patience_us))
            doubt_enter(c, job, fence);
    } else if (c->now_us - job->paused_us > cluster_pause_longest_us(c) &&
               slot_job_expired(c, job, GRANT_US)) {
        cluster_alarm(c,
                      "Slot migration %.8s: resuming writes without a claim from node %s. They "
                      "are lost if that node has taken over the slots",
                      job->name, job->peer);
        fail(c, job, "Timed out: the target did not announce the slots during the write pause");
    }
}

void slot_export_advance(struct cluster *c, struct slot_job *job)
{
    if (job->state < JOB_GRANTED) {
        running_advance(c, job);
    } else if (is_granted(job)) {
        granted_advance(c, job);
    } else if (c->view_settled >= job->view_version) {
        detach(c, job);
        slot_job_finish(c, job);
    }
}
