/* Active expiry of the keys that clients write on a writable replica.
 *
 * A replica only hides expired keys, and waits for its primary's DEL. The primary does not know the
 * keys that were written locally, so each lcore notes their names and deletes them itself when they
 * have expired. These deletions are not propagated, like the writes that preceded them.
 *
 * Owner: the lcore of the worker. Bound: one note for each key that this lcore has written. A note
 * is dropped when its key is gone or has no TTL, or when the node is no longer a replica. */
#pragma once
#include <stdint.h>
#include "handler.h"
#include "worker.h"

/* Notes the keys that a client's command or transaction is about to write. If memory is short, keys
 * may be left out; they are then only hidden when they expire. */
void local_expiry_note(const struct call *c);
/* Visits at most `budget` notes and deletes their expired keys. Returns the notes dropped. */
uint32_t local_expiry_cycle(struct worker *w, uint32_t budget);
void local_expiry_free(struct worker *w);
