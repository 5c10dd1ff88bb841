/* Keeps a start from missing the node's current data after a directory was renamed.
 *
 * The node continues in a renamed directory, and leaves the old path free, so that the rename can
 * be undone. It creates the marker <old path>.renamed-to, with the directory's new path and its
 * inode number on two lines. If that fails, it creates .renamed-from, with the old path, in the
 * renamed directory, and .renamed-to in any directory that takes the old path.
 *
 * Any thread that may block. */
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
