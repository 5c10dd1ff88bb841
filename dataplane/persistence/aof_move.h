/* Moves the AOF by a rewrite, after CONFIG SET dir. The base is written to the new directory, while
 * the old files stay complete. The last incremental file is then copied, and the new manifest takes
 * over.
 *
 * The configuration file may name either dir. The directory that lacks the files therefore has a
 * reference: <appendfilename>.moved, with the absolute paths of the other directory and of its own,
 * one on each line. It counts only in a directory without a manifest. An automatic rewrite moves
 * the files only to a directory that has a reference, because a change of dir may be temporary.
 *
 * aof.destination belongs to the thread that writes the base, and from aof_base_done() on to the
 * AOF thread. All functions may block. */
#pragma once
#include "aof.h"

#define AOF_MOVES_MAX 64 /* references that are followed in a row */
#define AOF_SUFFIXED_SIZE (AOF_NAME_SIZE + 16)

/* Stores <appendfilename>.<suffix> in name, and returns it. */
const char *aof_name_with(const struct aof *a, const char *suffix, char name[AOF_SUFFIXED_SIZE]);
/* Before CONFIG REWRITE, on any thread: makes dir refer to the AOF if that is elsewhere, and
 * schedules the move. With appendonly no, it marks the AOF as turned off. Returns false, with
 * errno, on failure; EEXIST if dir has another AOF. */
[[nodiscard]] bool aof_dir_prepare(struct aof *a, const struct config *config);
/* After CONFIG SET, on any thread, without blocking: requests aof_dir_follow(). */
void aof_dir_check(struct aof *a);
/* The AOF thread: schedules a move if that was requested and dir has a reference. */
void aof_dir_follow(struct aof *a);
void aof_path_set(struct aof *a, const char *path);

/* Returns the directory for the next base, which stays open, and sets the name of that base. For a
 * move, it also sets aof.destination. Returns -1, with the reason in error, on failure. */
[[nodiscard]] int aof_base_place(struct aof *a, char name[AOF_NAME_SIZE],
                                 char error[AOF_ERROR_SIZE]);
/* The AOF thread: completes the move if has_base, and clears aof.destination. Returns false if the
 * old files still apply. */
[[nodiscard]] bool aof_move_finish(struct aof *a, bool has_base);

/* Returns true, and sets path, if the open directory refers to another one. The path is empty if
 * the reference cannot be read, or was copied from another directory. */
bool aof_moved_to(const struct aof *a, char path[PATH_MAX]);
/* Deletes that reference. */
void aof_moved_forget(const struct aof *a);
/* Returns true if both are the same directory, or references lead from the first to the second. */
bool aof_leads_to(const struct aof *a, const char *from, const char *to);
