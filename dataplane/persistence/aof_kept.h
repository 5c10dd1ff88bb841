/* Keeps data that the node removes from the AOF without having loaded it, for the operator.
 *
 * The files are named APPENDFILENAME.KIND-N, in the AOF's directory. Crashes also produce them, so
 * each kind has at most AOF_KEPT_MAX. After that, a new file replaces the smallest one. Every
 * outcome is logged, and a failure does not stop the caller. The thread that owns the AOF's
 * files. */
#pragma once
#include "aof.h"

#define AOF_KEPT_MAX 16

/* Copies the file `name`, open as fd, from the offset to its end, durably. The kind is "tail". */
void aof_keep_tail(const struct aof *a, const char *name, int fd, uint64_t offset);
/* Renames a file that the manifest does not list. The kind is "unlisted". */
void aof_keep_unlisted(const struct aof *a, const char *name);
