/* Keeps data that the node removes from the AOF without having loaded it, for the operator.
 *
 * The files are named APPENDFILENAME.KIND-N, in the AOF's directory. Every outcome is logged. The
 * thread that owns the AOF's files. */
#pragma once
#include "aof.h"

#define AOF_KEPT_MAX 16

/* Copies the file `name`, open as fd, from the offset to its end, durably. The kind is "tail". With
 * AOF_KEPT_MAX such copies, a new one replaces the smallest. */
void aof_keep_tail(const struct aof *a, const char *name, int fd, uint64_t offset);
/* Frees a name that the manifest does not list, if a file with data has it. The kind is "unlisted".
 * The node may not have written these files, so it overwrites none. Returns false, with errno, on
 * failure. */
[[nodiscard]] bool aof_keep_unlisted(const struct aof *a, const char *name);
