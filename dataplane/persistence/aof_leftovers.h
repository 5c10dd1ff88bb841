/* The files in the AOF's directory that the manifest does not list. The thread that owns the AOF's
 * files, while it holds the directory's lock and before it creates any file. */
#pragma once
#include "aof.h"

/* Parses the name of a base or incremental file. Returns false if it is not a name of this AOF. */
bool aof_name_parse(const struct aof *a, const char *name, struct aof_file *file);
/* Calls found() for each entry of the directory. */
void aof_each_name(const struct aof *a, void (*found)(void *arg, const char *name), void *arg);
/* Deletes partly written manifests and snapshots. */
void aof_temporaries_remove(const struct aof *a);
/* Keeps each unlisted base or incremental file under a new name (aof_kept.h). It deletes none,
 * because a name does not prove that this node wrote the file. At startup, call it only after the
 * AOF has loaded, or if the manifest has no base: a wrong manifest may need these names. */
void aof_unlisted_clear(const struct aof *a);
