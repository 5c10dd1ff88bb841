/* The steps of a hash's undo log (undo_log.h). Owner: the holder of the key's lock. */
#pragma once
#include "hash.h"
#include "undo_log.h"

/* Call it when a log first watches h, which is not embedded. A listpack is saved as a whole,
 * because steps for its fields would restore neither their order nor the encoding. */
void hash_undo_begin(const struct hash *h);
/* Call these before a field, or only the TTL of a dict's field, changes, if undo_logs_any(). */
void hash_undo_field(const struct hash *h, struct slice field);
void hash_undo_time(const struct hash *h, struct slice field);
