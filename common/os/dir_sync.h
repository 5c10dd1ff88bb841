/* Syncs a directory so that its entries are durable. A directory that cannot be synced at all,
 * because of its file system or because it is not readable, counts as synced. The functions return
 * false or -1, and set errno, on any other failure. */
#pragma once

/* Opens a directory, relative to at_fd, for dir_sync() and for calls such as openat(). */
int dir_open(int at_fd, const char *path);
[[nodiscard]] bool dir_sync(int dir_fd);
/* Syncs the directory that contains path. */
[[nodiscard]] bool dir_sync_of(const char *path);
