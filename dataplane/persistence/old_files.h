/* Converts or refuses the files of releases before 0.6.0, once at startup, so that the running node
 * meets only today's forms.
 *
 * - 0.5.0 left <name>.outdated, with the path of the newer file, next to each file in a directory
 *   that was renamed under it. Such a file is refused.
 * - The first base of an AOF could be a hard link to dbfilename. It becomes a copy.
 * - Releases up to 0.3.0 left an empty lock file, and skipped the commands of a Redis AOF that they
 *   could not execute. Their own writes depend on that. The lock file gets the name and size of the
 *   base, so their rules end with the next base.
 *
 * Control thread. */
#pragma once
#include "aof.h"

/* Call it in dir, before any data file is opened. Returns false, with the cause and the remedy in
 * error, if the node must not start. */
[[nodiscard]] bool old_files_convert(const struct config *config, char error[AOF_ERROR_SIZE]);
/* Returns true if 0.3.0 or earlier has continued the base of this open AOF. */
bool old_files_has_continued(const struct aof *a);
