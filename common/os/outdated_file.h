/* Keeps a start from missing the node's current data after a directory was renamed.
 *
 * The node continues in a renamed directory, and leaves the old path free, so that the rename can
 * be undone. It creates the marker <old path>.renamed-to, with the directory's new path and its
 * inode number on two lines. If that fails, it creates .renamed-from, with the old path, in the
 * renamed directory, and .renamed-to in any directory that takes the old path.
 *
 * Version 0.5.0 continued at the old path instead. It left <name>.outdated next to each file in the
 * renamed directory, with the absolute path of the newer file on one line.
 *
 * Any thread that may block. Each name is relative to dir_fd, which may be AT_FDCWD. */
#pragma once
#include <limits.h>

#define OUTDATED_FILE_ERROR_SIZE 512

/* What outdated_path_record() has seen last. Initially zero. */
struct outdated_path {
    char current[PATH_MAX];
    bool unmarked; /* the marker could not be written */
};

/* Records that the directory which a start expects at `home` is at `current`, or deletes the marker
 * if they are equal. Both are absolute. Only acts on a change, or to retry a logged failure. */
void outdated_path_record(struct outdated_path *seen, const char *home, const char *current);
/* Returns false, with the cause and the remedy in error, if a start must not use that directory. */
bool outdated_path_check(const char *home, char error[OUTDATED_FILE_ERROR_SIZE]);

/* The same for a marker of 0.5.0. It does not count if the file exists in neither directory. */
bool outdated_file_check(int dir_fd, const char *name, char error[OUTDATED_FILE_ERROR_SIZE]);
/* If there is such a marker, makes the replacement of the file durable, and deletes the marker. */
void outdated_file_unmark(int dir_fd, const char *name);
