/* Replaces a file atomically: writes a temporary file in the same directory, syncs it, renames it
 * over the file and syncs the directory. A crash leaves either the old file or the new one. Blocks
 * on disk I/O. */
#pragma once
#include <stddef.h>

/* An existing file keeps its permissions, except that other users lose theirs, because it may get a
 * password. Under root, it also keeps its owner. A new one is closed.
 * Returns false, with errno set, on failure. The file is then unchanged, unless only the final sync
 * of the directory failed. */
[[nodiscard]] bool file_replace(const char *path, const char *data, size_t len);
