/* Notices that the AOF's files were deleted, renamed or replaced, and restores them.
 *
 * The thread continues in a renamed directory, and marks the old path (outdated_file.h). A lost
 * lock file or manifest is written again directly, and another manifest is set aside. Any other
 * loss opens a gap (aof_commit.h) and stops the appending. The thread then creates and locks the
 * directory, and a rewrite fills it, as after a full resync. While the path leads to another mount
 * or to other files, nothing is written, and writes are refused as after a disk error.
 *
 * Owner: the AOF thread, unless stated otherwise.
 *
 * Memory ordering. A rewrite's writer thread uses aof.folder_fd, which a restore replaces. The AOF
 * thread sets `lost` and then reads aof.rewriting; the lcore sets aof.rewriting before that writer
 * reads `lost`. All four are sequentially consistent, so either the restore waits for the rewrite,
 * or the writer fails without using the descriptor. */
#pragma once
#include "aof.h"

/* Call it before the thread starts, with the files open or not. */
void aof_watch_reset(struct aof *a);
/* Checks the files now. Returns false if they are lost. Call it before replacing any of them. */
bool aof_watch_check(struct aof *a);
/* The same, but at most once per PATH_CHECK_US. */
bool aof_watch_poll(struct aof *a);
/* In each iteration of the thread's loop: checks the files, and restores them if they are lost. */
void aof_watch_run(struct aof *a);
/* Call it when the manifest has got a new base. */
void aof_watch_base_installed(struct aof *a);

/* ---- any thread ---- */

/* Returns true from a loss until the directory is ready for a rewrite. */
static inline bool aof_is_lost(const struct aof *a)
{
    return atomic_load_explicit(&a->watch.lost, memory_order_seq_cst);
}

/* Returns true from a loss until that rewrite has finished. */
static inline bool aof_is_restoring(const struct aof *a)
{
    return atomic_load_explicit(&a->watch.restoring, memory_order_acquire);
}

/* Asks for a check, as before a shutdown. */
void aof_watch_request(struct aof *a);
/* Returns true until the result of that check is visible. */
bool aof_watch_is_pending(const struct aof *a);
