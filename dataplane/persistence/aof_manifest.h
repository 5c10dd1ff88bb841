/* Which files make up the append-only file, as Redis 7.0 has them: a base (an RDB, or commands) and
 * increments (commands) in order, in <appendfilename>.manifest:
 *
 *   file appendonly.aof.1.base.rdb seq 1 type b
 *   file appendonly.aof.1.incr.aof seq 1 type i
 *
 * Files of type h are history, which nobody needs any more. Newer versions add pairs, which are
 * passed over. A detached AOF (aof_detached.h) has only a base, and a comment line with a
 * fingerprint, which Redis and older versions ignore:
 *
 *   # detached 5c1d0e6f2a9b7c43
 *
 * Pure. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "slice.h"

#define AOF_NAME_SIZE 256
#define AOF_FILES_MAX 16384
#define AOF_ERROR_SIZE 512

enum aof_type { AOF_BASE = 'b', AOF_INCR = 'i', AOF_HISTORY = 'h' };

/* How aof_watch.h recognises a file. It is not stored in the manifest. */
struct aof_file_seen {
    bool known;
    uint64_t inode, size;
    int64_t modified_ns;
};

struct aof_file {
    char name[AOF_NAME_SIZE];
    uint64_t seq;
    enum aof_type type;
    struct aof_file_seen seen;
};

struct aof_manifest {
    struct aof_file *files; /* [count]: the base, if there is one, then increments */
    size_t count;
    uint64_t detached; /* the fingerprint; 0: none. An incremental file invalidates it. */
};

static inline bool aof_manifest_is_detached(const struct aof_manifest *m)
{
    return m->detached != 0 && m->count == 1 && m->files[0].type == AOF_BASE;
}

void aof_manifest_free(struct aof_manifest *m);
/* What it lists, without history. False: error says why, and m is empty. */
bool aof_manifest_parse(struct aof_manifest *m, struct slice text, char error[AOF_ERROR_SIZE]);
/* Its text, to be freed; NULL: out of memory. */
char *aof_manifest_print(const struct aof_manifest *m, size_t *len);
/* The base comes first, an increment last. Returns false if there are AOF_FILES_MAX. */
bool aof_manifest_add(struct aof_manifest *m, const struct aof_file *file);
/* The highest of that type; 0: there is none. */
uint64_t aof_manifest_seq(const struct aof_manifest *m, enum aof_type type);
