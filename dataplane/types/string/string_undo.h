/* The undo log (undo_log.h) of a large string that is edited in place. It watches one version.
 * Other changes make a new version, and leave the watched one as it is.
 *
 * Owner: the thread of the log. Bound: 4 KB of steps, so that a rollback copies at most 63 chunks.
 */
#pragma once
#include "bigstr.h"
#include "undo_log.h"

/* Records bytes of one chunk before they change, if b is watched. Returns false if the log is full,
 * and b must then stay unchanged. */
bool string_undo_save(const struct bigstr *b, size_t offset, struct slice old);
/* Returns a new version with the value that b had before the log's steps. It does not change b,
 * which may have been sealed and shared since. */
struct bigstr *string_undo_rollback(struct undo_log *l, const struct bigstr *b,
                                    const struct pace *pace);
