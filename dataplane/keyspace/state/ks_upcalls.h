/* The only functions that a layer of the keyspace calls in a higher one. They are on the path of
 * every write, so they are direct calls and not callbacks. The caller holds the slot's lock. */
#pragma once
#include "keyspace.h"

/* access/flush.c: detaches the slot's index, which is older than epoch. FLUSHALL leaves this to the
 * next holder of the lock. */
void flush_sync(struct ks *ks, uint16_t slot, uint32_t epoch);

/* expiry/due.c: an object with an encoding of ENC_…_TIMES was stored or has changed. */
void due_note_object(struct ks *ks, uint16_t slot, enum obj_type type, const void *object);

/* eviction/s3fifo.c, only while s3fifo_is_on(). Sets the clock of e before it is published, and
 * queues the key if it is new. old is the entry that e replaces, or NULL. */
void s3fifo_store(struct ks *ks, const struct key *key, struct entry *e, const struct entry *old);
/* Notes that a value has grown or shrunk. The change counts towards the size of new keys, since
 * many values are built by several commands. */
void s3fifo_resized(struct ks *ks, int64_t delta_bytes);
