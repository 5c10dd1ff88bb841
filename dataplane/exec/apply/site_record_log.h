/* The records of a standby's slot table (site_slots.h) in the replication log. Each is a PING with
 * the record as its argument, which every replica and AOF tool accepts.
 *
 * Owner: the calling lcore. */
#pragma once
#include "persistence_worker.h"
#include "session.h"

/* A standby's position trails the log by at most so many bytes of heartbeats, and one more. */
#define SITE_HEARTBEATS_MAX_BYTES ((size_t)2 << 20)

/* Makes the record the next command of the session's transaction, so that it takes effect and is
 * logged together with the data. If an earlier write of the transaction fails, its slots get
 * SITE_SLOT_NONE instead. Returns false, with the session closed, when out of memory. */
bool site_record_queue(struct session *s, struct slice record);
/* Applies and logs a record by itself, on a primary. Call it inside a write barrier. */
void site_record_log(struct worker *w, const struct site_position *position,
                     const struct hash_slot_set *slots);
/* The same outside a barrier. Returns false, without any effect, on a replica and while a barrier
 * or a pause is in the way. */
bool site_record_try(struct worker *w, const struct site_position *position,
                     const struct hash_slot_set *slots);
/* The next two log a move (SITE_EPOCH_MOVE), but only at an active site that has had a standby.
 * MIGRATE calls this one when it has claimed a key, and right before it logs the deletion. */
void site_move_log(struct worker *w, unsigned slot);
/* For slots that have returned. Returns false if it must be repeated, like site_record_try(). */
bool site_move_try(struct worker *w, const struct hash_slot_set *slots);
/* Logs a stamp for the log's present end, under the conditions of site_record_try(). Like the PING
 * to replicas, it continues during CLIENT PAUSE. */
bool site_stamp_try(struct worker *w);
