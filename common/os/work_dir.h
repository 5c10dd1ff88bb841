/* Watches the process's working directory, which the directive `dir` names. If it is renamed, the
 * node stays in it, and marks the old path (outdated_file.h). If it is deleted, it is created and
 * entered again. If the path then leads to another mount, or to a directory with an RDB file, it is
 * not entered, and writers treat that as a disk error.
 *
 * Threads: a mutex protects the path and the change of directory. A helper thread holds it only
 * for fchdir(), so a disk that hangs does not block the control thread. A second one, which is
 * taken first, serialises the checks. The published values are relaxed atomics. */
#pragma once
#include <stdint.h>
#include "dir_restore.h"

/* ---- the control thread ---- */

/* Changes the working directory. Returns false, with errno, on failure. */
bool work_dir_enter(const char *path);
/* Copies dbfilename, which must not be overwritten in another directory. The owners of the AOF and
 * of nodes.conf protect those files themselves. */
void work_dir_rdb_set(const char *name);
/* Starts a thread that calls work_dir_restore() periodically. Returns false if it cannot. */
bool work_dir_watch_start(void);
/* Does not wait for that thread. */
void work_dir_watch_stop(void);

/* ---- threads that may block ---- */

/* Returns true if a path leads to the working directory, now or again. Otherwise sets error. It
 * returns true if work_dir_enter() was never called. */
bool work_dir_restore(char error[DIR_RESTORE_ERROR_SIZE]);

/* ---- any thread ---- */

/* Records that CONFIG REWRITE stores the present name, so that a later rename marks it too. */
void work_dir_name_store(void);
/* Returns a number that grows when the directory is found lost, and when it is restored. */
uint64_t work_dir_changes(void);
bool work_dir_is_lost(void);
