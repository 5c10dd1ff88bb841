/* The jobs of atomic slot migration: Valkey 9's protocol on the connection, as source
 * (slot_export.c) and as target (slot_import.c). Part of the cluster state machine
 * (cluster_state.h). Between slotwire nodes, a job leaves the change of owner to slot_handover.h.
 *
 * Events only change a job's state. Whatever a job waits for is checked after every step.
 *
 * Bounds: MIGRATION_JOBS_MAX active jobs, and cluster-slot-migration-log-max-len finished ones. */
#pragma once
#include "slot_handover.h"

/* ---- slot_jobs.c ---- */
/* The caller has checked MIGRATION_JOBS_MAX. peer may be NULL. */
struct slot_job *slot_job_new(struct cluster *c, enum slot_job_state state, const char *name,
                              const struct cluster_node *peer, const uint8_t *slots);
void slot_job_enter(struct cluster *c, struct slot_job *job, enum slot_job_state state);
/* Records the outcome and enters JOB_CLOSING. */
void slot_job_decide(struct cluster *c, struct slot_job *job, enum slot_job_state outcome,
                     const char *message);
/* Ends JOB_CLOSING. */
void slot_job_finish(struct cluster *c, struct slot_job *job);
/* Returns true if the job has been in its state for that long; otherwise schedules a TICK. */
bool slot_job_expired(struct cluster *c, const struct slot_job *job, uint64_t after_us);
void slot_job_send(struct cluster *c, const struct slot_job *job, const char *word);
/* Adds a handover record for the job. Returns NULL if there are too many. */
struct handover *slot_job_record(struct cluster *c, const struct slot_job *job,
                                 enum handover_state state);
/* Adds that record if it is missing. Returns true once it is saved and confirmed. */
bool slot_job_record_stands(struct cluster *c, const struct slot_job *job,
                            enum handover_state state);
/* Formats why that has not happened in time. */
void slot_job_record_explain(const struct cluster *c, char message[MIGRATION_TEXT_SIZE]);
/* Returns an active job of that direction, other than a queued one, with one of the slots. */
struct slot_job *slot_job_overlap(const struct cluster *c, bool importing, const uint8_t *slots);
/* Returns why this node cannot start a job, or NULL. */
const char *slot_jobs_obstacle(const struct cluster *c);
/* Returns why CLUSTER SETSLOT must not change the slot, or NULL. */
const char *slot_jobs_setslot_obstacle(const struct cluster *c, unsigned slot);

struct migration_order *slot_jobs_order(struct cluster *c, enum migration_order_kind kind,
                                        uint64_t id);
void slot_jobs_event(struct cluster *c, const struct migration_event *event);
/* Called before and after each event. */
void slot_jobs_collect(struct cluster *c);
void slot_jobs_advance(struct cluster *c);
void slot_jobs_view(const struct cluster *c, struct cluster_view *view);
/* Appends the fields of CLUSTER INFO, once the node has had a job. */
void slot_jobs_print_info(const struct cluster *c, struct text *text);
void slot_jobs_free(struct cluster *c);

/* ---- slot_export.c ---- */
void slot_export_start(struct cluster *c, const struct cluster_node *target, const uint8_t *slots,
                       bool no_evict);
/* Returns false if it is too late. */
bool slot_export_cancel(struct cluster *c, struct slot_job *job);
void slot_export_event(struct cluster *c, struct slot_job *job,
                       const struct migration_event *event);
void slot_export_advance(struct cluster *c, struct slot_job *job);

/* ---- slot_import.c ---- */
void slot_import_establish(struct cluster *c, const struct migration_event *event);
/* The source's shard asks for the outcome: fails the job unless it is committed. */
void slot_import_revoke(struct cluster *c, const char *name, const char *shard_id);
void slot_import_event(struct cluster *c, struct slot_job *job,
                       const struct migration_event *event);
void slot_import_advance(struct cluster *c, struct slot_job *job);
