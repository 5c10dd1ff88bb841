/* Keeps the process's working directory at the path that the directive `dir` names. If that
 * directory is deleted or renamed, it is created and entered again. If the path leads to another
 * mount, or to a directory with data files, it is not entered, and writers treat that as a disk
 * error.
 *
 * Threads: a mutex protects the path and the change of directory. A helper thread holds it only
 * for fchdir(), so a disk that hangs does not block the control thread. The published values are
 * relaxed atomics, which order nothing else. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "dir_restore.h"

/* In the order of severity. */
enum files_state {
    FILES_PRESENT,
    FILES_RESTORING, /* they are lost, and are being written again */
    FILES_BLOCKED,   /* that has failed, and is retried */
};

/* ---- the control thread ---- */

/* Changes the working directory. Returns false, with errno, on failure. */
bool work_dir_enter(const char *path);
/* Copies the names of the data files that must not be overwritten in another directory. They are
 * relative to dir. An empty or absolute name is ignored. */
void work_dir_names_set(const char *rdb, const char *manifest, const char *cluster);
/* Starts a thread that calls work_dir_restore() periodically. Returns false if it cannot. */
bool work_dir_watch_start(void);
/* Does not wait for that thread. */
void work_dir_watch_stop(void);

/* ---- threads that may block ---- */

/* Returns true if the working directory is at its path, now or again. Otherwise sets error. It
 * returns true if work_dir_enter() was never called. */
bool work_dir_restore(char error[DIR_RESTORE_ERROR_SIZE]);
/* The writer of nodes.conf reports the state of that file. */
void work_dir_cluster_file_set(enum files_state state);

/* ---- any thread ---- */

/* Returns a number that grows when the directory is found lost, and when it is restored. */
uint64_t work_dir_changes(void);
/* Returns the worse of the states of the directory and of nodes.conf. */
enum files_state work_dir_state(void);
