/* Sends keys slot after slot, together with every change to the keys that have been sent
 * (docs/internals/slot-migration.md). Besides the ends of a feed (feed.h), there are two kinds:
 *
 *  - The source's data path of an atomic slot migration. It sends some hash slots to the target as
 *    commands, and the control thread directs it by mail (common/mail/export_mail.h).
 *  - A resync by slot (ADR 31). It produces the whole data set as the payload of a full resync.
 *
 * Owner: one lcore for each export. Bound: slot-migration-buffer-limit for a migration and
 * snapshot-memory-limit for a resync, plus a copy of one command of the replication log. */
#pragma once
#include "export_mail.h"
#include "worker.h"

/* Control thread. Starts to connect on w's lcore. */
void export_start(struct worker *w, struct export_job *job);
/* Control thread. Starts a resync by slot on w's lcore. It reports to the control thread like a
 * snapshot for replicas (struct snapshot_news, with news_run). */
void export_resync_order(struct worker *w, const char *replid,
                         void (*news_run)(struct mail *mail, void *control));

/* ---- the lcore ---- */
/* Once per loop iteration if w->exports is set: works for about budget_us. Returns true if there is
 * more to do immediately. */
bool exports_run(struct worker *w, uint32_t budget_us);
/* Before exports_run(), if this loop iteration has served clients and has taken round_us so far. */
void exports_clients_served(struct worker *w, uint64_t round_us);
/* Returns when exports_run() must be called at the latest, in terms of worker->now_us. */
uint64_t exports_next_us(const struct worker *w);
/* The lcore shuts down: fails all of its jobs. */
void exports_stop(struct worker *w);
/* Frees the state of jobs that were never ended, when no mail runs any more. */
void exports_free(struct worker *w);
