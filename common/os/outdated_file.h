/* Keeps a start from loading a data file that the node no longer updates.
 *
 * If a directory is renamed, the node writes its files at the old path again (dir_restore.h).
 * Before it does, the owner of each file creates the marker <name>.outdated in the renamed
 * directory, with the absolute path of the newer file on one line. The outdated file stays
 * unchanged. An owner that writes the current file there again deletes the marker.
 *
 * Any thread that may block. Each name is relative to dir_fd, which may be AT_FDCWD. */
#pragma once
#include <stdbool.h>

#define OUTDATED_FILE_ERROR_SIZE 512

/* Durably records that the file continues in the directory at the absolute path `successor`. Does
 * nothing if dir_fd is that directory, or was deleted. Logs any other failure. */
void outdated_file_mark(int dir_fd, const char *name, const char *successor);
/* If there is a marker, makes the replacement of the file durable, and then deletes the marker. */
void outdated_file_unmark(int dir_fd, const char *name);
bool outdated_file_is_marked(int dir_fd, const char *name);
/* Returns false, with the cause and the remedy in error, if a start must not use the file. A marker
 * does not count if the file exists in neither directory, as with a node that never saves. */
bool outdated_file_check(int dir_fd, const char *name, char error[OUTDATED_FILE_ERROR_SIZE]);
