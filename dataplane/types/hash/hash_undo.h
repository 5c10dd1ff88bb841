/* The steps of a hash's undo log (undo_log.h). Owner: the holder of the key's lock. */
#pragma once
#include "hash.h"
#include "undo_log.h"

/* Call these before a field of a dict, or only its TTL, changes, if undo_logs_any(). A listpack
 * is never watched, because steps would restore neither its order nor its encoding. */
void hash_undo_field(const struct hash *h, struct slice field);
void hash_undo_time(const struct hash *h, struct slice field);
