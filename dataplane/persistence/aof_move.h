/* Moves the AOF at the first rewrite after CONFIG SET dir, or after its directory was deleted. The
 * base is written to the new directory, while the old files stay complete. The last incremental
 * file is then copied, and the new manifest takes over.
 *
 * The configuration file may still name the old dir. The old directory therefore gets the file
 * <appendfilename>.moved, whose one line is the absolute path of the new one. It counts only in a
 * directory without a manifest.
 *
 * aof.destination belongs to the thread that writes the base, and from aof_base_done() on to the
 * AOF thread. All functions may block. */
#pragma once
#include "aof.h"

/* Returns true if the open directory is not appenddirname in the current dir. */
bool aof_is_elsewhere(const struct aof *a);
/* Returns the directory for the next base, which stays open, and sets the name of that base. For a
 * move, it also sets aof.destination. Returns -1, with the reason in error, on failure. */
int aof_base_place(struct aof *a, char name[AOF_NAME_SIZE], char error[AOF_ERROR_SIZE]);
/* The AOF thread: completes the move if has_base, and clears aof.destination. Returns false if the
 * old files still apply. */
bool aof_move_finish(struct aof *a, bool has_base);

/* Returns true, and sets path, if the open directory refers to another one. The path is empty if
 * the reference cannot be read. */
bool aof_moved_to(const struct aof *a, char path[PATH_MAX]);
/* Deletes that reference. */
void aof_moved_forget(const struct aof *a);
