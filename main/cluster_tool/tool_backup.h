/* "slotwire cluster backup" and "restore" (backup_files.h). */
#pragma once
#include "tool_inspect.h"

/* Fetches a snapshot from each primary of a slotwire, Redis or Valkey cluster. A snapshot counts
 * only for the slots that its node owned throughout; the others are fetched again from their new
 * owners. The manifest is written last, when all slots are on disk. */
enum tool_outcome tool_backup(struct survey *s);
/* In tool_restore.c. Reads the files to validate and measure them, again for a primary with other
 * encodings, to rehearse the restore, and to send each key to the owner of its slot. It stops at
 * the first error. */
enum tool_outcome tool_restore(struct survey *s);
