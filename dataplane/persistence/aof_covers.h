/* Records which RDB file the AOF covers, because the node has loaded or saved it while the AOF was
 * on. A start can then tell its own snapshot from a file that has other data. File times cannot:
 * chown and cp change them. APPENDFILENAME.covers, next to the manifest, has one line:
 *
 *   FINGERPRINT FINGERPRINT      16 hexadecimal digits each; all zero once the AOF was turned off
 *
 * A save records both its own file and the one that it is about to replace.
 *
 * Any thread. All functions block on the disk. Paths are relative to dir_fd. */
#pragma once
#include <stdint.h>

#define AOF_COVERS_SUFFIX "covers"
constexpr uint64_t AOF_FINGERPRINT_UNKNOWN = 1; /* the file is missing or unreadable */

struct aof_covers {
    uint64_t fingerprints[2];
};

/* Returns a non-zero value that identifies the contents of an RDB file, also in a copy of it. */
uint64_t aof_rdb_fingerprint(int dir_fd, const char *path);
/* Returns a value that changes with the path of the RDB file. Pure. */
uint64_t aof_rdb_place(const char *dir, const char *name);
/* Returns false if the file is missing or invalid. */
bool aof_covers_read(int dir_fd, const char *path, struct aof_covers *covers);
/* A failure is ignored: the next start then compares the files' times. */
void aof_covers_write(int dir_fd, const char *path, struct aof_covers covers);
