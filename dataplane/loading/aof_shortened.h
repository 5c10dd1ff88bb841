/* Detects an AOF that has lost synced writes at its end. That looks like a crash, unless the RDB
 * file that the AOF claims to cover (aof_covers.h) states that they were synced.
 *
 * Owner: the control thread, at the start. The function blocks on the disk, and changes no file. */
#pragma once
#include "aof.h"

/* loaded: the history at the end of the AOF. Returns false if either history is unknown. */
bool aof_is_shortened(const struct aof *a, const struct copy_history *loaded);
