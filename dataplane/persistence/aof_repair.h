/* Recovery from a failed sync of the AOF. Linux then marks the pages clean although the disk lacks
 * them. The next process reads them from the page cache, and its own syncs succeed without writing
 * them. It must therefore write them again before it loads the file or appends to it.
 *
 * Owner: the thread that has the files open (aof_files.h). All functions may block. */
#pragma once
#include "aof.h"

/* Creates the marker of a failed sync. Returns false if it exists or cannot be created. */
[[nodiscard]] bool aof_doubt_note(const struct aof *a);
void aof_doubt_end(const struct aof *a);
/* Makes the files of the manifest durable as a reader sees them. After a failed sync, it also
 * schedules a rewrite. Returns false if only that rewrite can make the data durable. */
[[nodiscard]] bool aof_repair(struct aof *a);
