/* The only functions that a layer of the keyspace calls in a higher one. They are on the path of
 * every write, so they are direct calls and not callbacks. The caller holds the slot's lock. */
#pragma once
#include "keyspace.h"

/* access/flush.c: detaches the slot's index, which is older than epoch. FLUSHALL leaves this to the
 * next holder of the lock. */
void flush_sync(struct ks *ks, uint16_t slot, uint32_t epoch);

/* expiry/due.c: records the deadlines of e, which has replaced old or, if that is NULL, was added.
 * Call it after slot_counted(). */
void due_note_entry(struct ks *ks, const struct key *key, const struct entry *old,
                    const struct entry *e);
/* The same after a value with an encoding of ENC_…_TIMES has changed in place. */
void due_note_parts(struct ks *ks, const struct key *key, const struct entry *e);

/* eviction/s3fifo.c, only while s3fifo_is_on(). Sets the clock of e before it is published, and
 * queues the key if it is new. old is the entry that e replaces, or NULL. */
void s3fifo_store(struct ks *ks, const struct key *key, struct entry *e, const struct entry *old);
/* Notes that a value has grown or shrunk. The change counts towards the size of new keys, since
 * many values are built by several commands. */
void s3fifo_resized(struct ks *ks, int64_t delta_bytes);
