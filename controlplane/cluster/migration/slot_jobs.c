#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "reserve.h"
#include "slot_jobs.h"

#define LOGGED_RANGES_MAX 48 /* characters */

/* ---- one job ---- */

struct slot_job *slot_job_new(struct cluster *c, enum slot_job_state state, const char *name,
                              const struct cluster_node *peer, const uint8_t *slots)
{
    struct slot_jobs *jobs = &c->jobs;
    struct slot_job *job = must_calloc(1, sizeof(*job));
    struct text ranges = {0};
    job->id = ++jobs->last_id;
    job->importing = state >= JOB_QUEUED;
    memcpy(job->name, name, BUS_NAME_SIZE);
    if (peer) {
        memcpy(job->peer, peer->id, sizeof(job->peer));
        memcpy(job->peer_shard, peer->shard_id, sizeof(job->peer_shard));
    }
    job->slots = must_malloc(BUS_SLOTS_SIZE);
    memcpy(job->slots, slots, BUS_SLOTS_SIZE);
    slot_ranges_print(&ranges, slots, ' ');
    job->ranges = ranges.data;
    job->ranges_len = ranges.len;
    job->created_ms = job->acked_ms = c->wall_ms;
    job->heard_us = c->now_us;
    job->next = jobs->all;
    job->next_active = jobs->active;
    jobs->all = jobs->active = job;
    jobs->count++;
    jobs->active_count++;
    slot_job_enter(c, job, state);
    return job;
}

static void job_log(struct cluster *c, const struct slot_job *job, enum log_level level,
                    const char *what)
{
    bool cut = job->ranges_len > LOGGED_RANGES_MAX;
    cluster_log(c, level, "Slot migration %.8s (%.*s%s %s node %.8s) %s%s", job->name,
                cut ? LOGGED_RANGES_MAX : (int)job->ranges_len, job->ranges, cut ? "..." : "",
                job->importing ? "from" : "to", job->peer, what, job->message);
}

void slot_job_enter(struct cluster *c, struct slot_job *job, enum slot_job_state state)
{
    c->jobs.version++;
    job->state = state;
    job->state_us = c->now_us;
    job->updated_ms = c->wall_ms;
    if (state == JOB_CONNECTING || state == JOB_AWAITING_ACK)
        job_log(c, job, LOG_LEVEL_NOTICE, "has started");
}

void slot_job_decide(struct cluster *c, struct slot_job *job, enum slot_job_state outcome,
                     const char *message)
{
    job->outcome = outcome;
    snprintf(job->message, sizeof(job->message), "%s", message);
    slot_job_enter(c, job, JOB_CLOSING);
}

void slot_job_finish(struct cluster *c, struct slot_job *job)
{
    slot_job_enter(c, job, job->outcome);
    if (job->state == JOB_FAILED)
        job_log(c, job, LOG_LEVEL_WARNING, "has failed: ");
    else
        job_log(c, job, LOG_LEVEL_NOTICE,
                job->state == JOB_SUCCESS ? "has succeeded" : "was cancelled");
}

bool slot_job_expired(struct cluster *c, const struct slot_job *job, uint64_t after_us)
{
    if (c->now_us >= job->state_us + after_us)
        return true;
    slot_jobs_due(c, job->state_us + after_us);
    return false;
}

struct migration_order *slot_jobs_order(struct cluster *c, enum migration_order_kind kind,
                                        uint64_t id)
{
    struct migration_order *order = &cluster_emit(c, CLUSTER_ACTION_MIGRATION)->migration;
    order->kind = kind;
    order->id = id;
    return order;
}

void slot_job_send(struct cluster *c, const struct slot_job *job, const char *word)
{
    slot_jobs_order(c, MIGRATION_SEND, job->id)->text = word;
}

struct handover *slot_job_record(struct cluster *c, const struct slot_job *job,
                                 enum handover_state state)
{
    struct handover_record record = {.state = state};
    memcpy(record.name, job->name, sizeof(record.name));
    /* Redis 7.0 announces no shard ID. */
    memcpy(record.peer_shard, job->peer_shard[0] ? job->peer_shard : job->peer, BUS_NAME_SIZE);
    memcpy(record.slots, job->slots, sizeof(record.slots));
    return handover_add(c, &record);
}

bool slot_job_record_stands(struct cluster *c, const struct slot_job *job,
                            enum handover_state state)
{
    struct handover *h = handover_find(c, state, job->name);
    if (!h && (h = slot_job_record(c, job, state)))
        h->served = true;
    return h && h->ticket <= c->ticket_durable && handover_confirmed(c);
}

void slot_job_record_explain(const struct cluster *c, char message[MIGRATION_TEXT_SIZE])
{
    const char *laggard = handover_laggard(c);
    const struct cluster_node *n = laggard ? cluster_node_find(c, laggard) : NULL;
    const char *why = "cluster-config-file was not saved, or an earlier handover is open";
    bool failed = n && absent_is_missed(c, n);
    if (laggard)
        why = failed ? "too few primaries have recorded the absence of node "
                     : "no acknowledgement from node ";
    snprintf(message, MIGRATION_TEXT_SIZE, "Cannot record the handover within repl-timeout: %s%s%s",
             why, laggard ? laggard : "",
             failed ? ". Restart that node, or remove it with CLUSTER FORGET" : "");
}

/* ---- all jobs ---- */

static bool is_running(const struct slot_job *job)
{
    return job->state != JOB_QUEUED && job->state < JOB_SUCCESS;
}

struct slot_job *slot_job_overlap(const struct cluster *c, bool importing, const uint8_t *slots)
{
    for (struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (job->importing == importing && is_running(job) &&
            slots_common(job->slots, slots) < SLOTS)
            return job;
    return NULL;
}

const char *slot_jobs_obstacle(const struct cluster *c)
{
    if (!node_is_primary(c->self))
        return "Slot migration can only be used on primary nodes.";
    if (c->self->arbiter)
        return "An arbiter cannot have slots";
    if (c->site.decided.role == SITE_DEMOTED || c->site.decided.role == SITE_PROMOTING)
        return "A switchover between sites is in progress";
    for (unsigned slot = 0; c->moving_count > 0 && slot < SLOTS; slot++)
        if (cluster_slot_importing(c, slot))
            return "Slots are being manually imported";
    if (c->moving_count > 0)
        return "Slots are being manually migrated";
    if (handover_leader(c, c->self->shard_id) != c->self)
        return "Another primary has replaced this node in its shard";
    return NULL;
}

const char *slot_jobs_setslot_obstacle(const struct cluster *c, unsigned slot)
{
    const char *importing = "Slot import in progress.", *exporting = "Slot export in progress.";
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (is_running(job) && job->state != JOB_IN_DOUBT)
            return job->importing ? importing : exporting;
    const struct handover *h = handover_pins(c, slot);
    if (!h)
        return NULL;
    return h->record.state == HANDOVER_FENCED ? exporting : importing;
}

void slot_jobs_event(struct cluster *c, const struct migration_event *event)
{
    if (event->kind == MIGRATION_ESTABLISH) {
        slot_import_establish(c, event);
        return;
    }
    struct slot_job *job = c->jobs.active;
    while (job && job->id != event->id)
        job = job->next_active;
    if (job && job->importing)
        slot_import_event(c, job, event);
    else if (job)
        slot_export_event(c, job, event);
}

static void job_free(struct cluster *c, struct slot_job **at)
{
    struct slot_job *job = *at;
    *at = job->next;
    c->jobs.count--;
    free(job->slots);
    free(job->ranges);
    free(job);
}

/* Frees the oldest finished jobs, and those that were refused. */
static void log_trim(struct cluster *c)
{
    uint32_t kept = 0;
    for (struct slot_job **at = &c->jobs.all; *at;) {
        bool finished = !(*at)->slots, refused = finished && (*at)->outcome == JOB_QUEUED;
        if (refused || (finished && ++kept > c->config.migration_log_max))
            job_free(c, at);
        else
            at = &(*at)->next;
    }
}

/* The orders of the previous step pointed into the jobs that finished in it. */
void slot_jobs_collect(struct cluster *c)
{
    struct slot_jobs *jobs = &c->jobs;
    uint32_t before = jobs->active_count;
    for (struct slot_job **at = &jobs->active; *at;) {
        struct slot_job *job = *at;
        if (job->state < JOB_SUCCESS) {
            at = &job->next_active;
            continue;
        }
        *at = job->next_active;
        free(job->slots);
        job->slots = NULL;
        jobs->active_count--;
    }
    if (jobs->active_count < before ||
        jobs->count - jobs->active_count > c->config.migration_log_max)
        log_trim(c);
}

static bool has_job(const struct cluster *c, const struct handover *h)
{
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (memcmp(job->name, h->record.name, BUS_NAME_SIZE) == 0)
            return true;
    return false;
}

/* After a promotion or a restart, a job shows the operator each handover that is unresolved. */
static void records_adopt(struct cluster *c)
{
    for (const struct handover *h = c->handovers.list; h; h = h->next) {
        const struct handover_record *record = &h->record;
        bool fence = record->state == HANDOVER_FENCED;
        bool open = fence ? slots_owned(c, record->slots, c->self) > 0
                          : record->state == HANDOVER_COMMITTED && !h->claimed;
        if (!open || has_job(c, h) || !handover_leads(c))
            continue;
        struct slot_job *job = slot_job_new(c, fence ? JOB_IN_DOUBT : JOB_CLAIMING, record->name,
                                            handover_leader(c, record->peer_shard), record->slots);
        memcpy(job->peer_shard, record->peer_shard, sizeof(job->peer_shard));
        job->fenced = true;
        job_log(c, job, LOG_LEVEL_WARNING, "was interrupted in its handover: resolving it");
    }
}

static void jobs_advance(struct cluster *c)
{
    for (struct slot_job *job = c->jobs.active; job; job = job->next_active) {
        enum slot_job_state before;
        do {
            before = job->state;
            if (before >= JOB_SUCCESS)
                break;
            if (job->importing)
                slot_import_advance(c, job);
            else
                slot_export_advance(c, job);
        } while (job->state != before);
    }
}

void slot_jobs_advance(struct cluster *c)
{
    c->jobs.due_us = 0;
    records_adopt(c);
    jobs_advance(c);
    handover_advance(c);
    jobs_advance(c);
    absent_advance(c);
    handover_mirror(c);
}

void slot_jobs_view(const struct cluster *c, struct cluster_view *view)
{
    handover_view(c, view);
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active) {
        if (job->state < JOB_PAUSED || job->state > JOB_GRANTED)
            continue;
        SLOTS_EACH (slot, job->slots) {
            if (view->slots[slot] == CLUSTER_VIEW_SELF)
                view->slots[slot] |= CLUSTER_VIEW_HELD;
        }
    }
}

void slot_jobs_print_info(const struct cluster *c, struct text *text)
{
    uint32_t in_doubt = 0;
    if (c->jobs.last_id == 0)
        return;
    for (const struct slot_job *job = c->jobs.active; job; job = job->next_active)
        if (job->state == JOB_IN_DOUBT)
            in_doubt += slots_owned(c, job->slots, c->self);
    text_try_printf(text, "cluster_slot_migrations_active:%u\r\ncluster_slots_in_doubt:%u\r\n",
                    c->jobs.active_count, in_doubt);
}

void slot_jobs_free(struct cluster *c)
{
    while (c->jobs.all)
        job_free(c, &c->jobs.all);
    handover_clear(c);
}
