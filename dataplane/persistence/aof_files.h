/* The files of aof.h: its folder, the manifest, increments. The control thread's, then the writing
 * thread's. Errors: false, with errno. */
#pragma once
#include "aof.h"
#include "aof_covers.h"

#define AOF_TEMPORARY_MANIFEST "temp-%s.manifest" /* with appendfilename */

enum aof_purpose {
    AOF_TO_LOAD,   /* the files become the node's data */
    AOF_TO_ENABLE, /* appendonly became yes at run time */
    AOF_TO_DETACH, /* aof_detached.h, aof_move.h; the manifest stays empty if there is none */
};
/* Opens the files by the names in a, as aof_open() does. */
[[nodiscard]] bool aof_files_open(struct aof *a, enum aof_purpose purpose,
                                  char error[AOF_ERROR_SIZE]);
void aof_files_close(struct aof *a);
/* Reverts the import of a single-file AOF by aof_open(), so that the next start reads the original
 * again. Only for a node that has failed to load it, and exits. */
void aof_import_undo(const struct aof *a);
/* Returns true, and sets error, if the directory has AOF files with data, other than a copy of the
 * file `source`. Without their manifest, new files would overwrite them. */
bool aof_has_data(const struct aof *a, const char *source, char error[AOF_ERROR_SIZE]);
/* Reads a->manifest. Returns false with the cause in error, which is empty if there is no file. */
bool aof_manifest_read(struct aof *a, char error[AOF_ERROR_SIZE]);
/* Copies source into the directory. It makes no hard link, which a backup that is copied over
 * source would overwrite. */
[[nodiscard]] bool aof_base_copy(const struct aof *a, const char *source, const char *name);
/* Replaces the manifest: temporary file, fsync, rename. False: the old one is there. */
[[nodiscard]] bool aof_manifest_write(struct aof *a);
/* Then it is sure to be found. */
[[nodiscard]] bool aof_directory_sync(const struct aof *a);
/* Closes a file that has no name. Freeing its blocks can take seconds, so a helper thread does that
 * for a large one. Any thread. */
void aof_close_large(int fd);
/* Deletes a file of the directory in the same way. */
void aof_file_remove(const struct aof *a, const char *name);
/* A new increment behind the others, empty; it is in a->fd, and not yet in the manifest's file. */
bool aof_incr_new(struct aof *a);
/* The same with a given sequence number. */
[[nodiscard]] bool aof_incr_create(struct aof *a, uint64_t seq);
/* The last increment, to go on with; a new one if there is none. */
bool aof_incr_last(struct aof *a);
/* Links the manifest and its files into a new subdirectory. Returns false, with the reason in
 * error, on failure. */
[[nodiscard]] bool aof_files_keep(const struct aof *a, char error[AOF_ERROR_SIZE]);
/* Records that the open AOF covers this RDB file, or with 0 that it has been turned off. */
void aof_covers_note(const struct aof *a, uint64_t fingerprint);
/* Bytes in all files of the manifest, and in the base. */
void aof_sizes_read(struct aof *a);

/* ---- the lock file ---- */
/* Gives the lock file its one byte durably, which tells it from one of old_files.h. */
[[nodiscard]] bool aof_lock_mark(const struct aof *a);

/* ---- for aof_detached.h ---- */
/* Makes the new base, aof_base_name(), the only file of the manifest. If the replaced files have
 * recorded writes, they are kept in a subdirectory. Returns false, with the reason in error, if the
 * old manifest may still apply. */
[[nodiscard]] bool aof_detach(struct aof *a, uint64_t fingerprint, char error[AOF_ERROR_SIZE]);
