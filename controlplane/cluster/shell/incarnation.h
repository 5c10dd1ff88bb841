/* This node's incarnation for synchronous replication: a random number that changes whenever the
 * node may have lost data that it has acknowledged (docs/internals/sync-replication.md).
 *
 * A restart keeps the incarnation only if a file (incarnation_file.h) proves that the loaded data
 * is complete. There are two such files:
 *  - Beside the AOF. It exists while appendfsync is always and the AOF is complete, and after an
 *    orderly shutdown with any appendfsync.
 *  - Beside nodes.conf, after an orderly shutdown without an AOF. It names the replication ID and
 *    the final offset, which the loaded RDB file must match.
 * A file is removed, durably, before the node does anything that would make it untrue. A position
 * file beside nodes.conf refutes the first kind if the AOF has been replaced by an older one.
 *
 * Owner: the control thread. */
#pragma once
#include <limits.h>
#include <sys/stat.h>
#include "incarnation_file.h"

struct config;

/* How much of the replication log the AOF has. */
struct data_files {
    bool log_settled; /* log_end covers every change */
    bool aof_whole;   /* the AOF is on, and its files lead up to this log */
    bool aof_gap;     /* aof_has_gap() */
    uint64_t log_end, aof_written, aof_synced;
    uint64_t aof_position, aof_loaded_position; /* as in struct aof */
    uint64_t aof_durable, aof_stalled_us;       /* as in aof_commit.h */
    uint64_t aof_losses;                        /* how often its files were deleted or replaced */
    uint64_t aof_directory;                     /* dir_identity() of the directory that it uses */
};

struct incarnation_proof {
    char home[PATH_MAX], path[PATH_MAX]; /* as configured, and after a rename of its directory */
    int dir_fd;                          /* -1: not open */
    bool may_exist;
    bool removal_failed; /* already logged */
    struct stat written; /* st_ino is 0 if the file is unknown */
};

struct incarnation {
    uint64_t value; /* 0: none, because the data is being loaded or the node is not eligible */
    struct incarnation_proof aof, rdb;
    char position_path[PATH_MAX];
    int position_fd; /* -1: not open */
    /* Of a position file that was deleted. The AOF thread may still be using it. -1: none. */
    int former_position_fd;
    uint64_t aof_losses;    /* at the last incarnation_aof_follow() */
    uint64_t aof_directory; /* as in struct data_files, when the proof was last found there */
    char appenddirname[PATH_MAX];
    /* Of a value that an earlier run has left; otherwise 0. */
    uint64_t loaded_position;
    bool touched;
    /* Valid with loaded_position; as in struct cluster_replication. */
    uint64_t loaded_offset;
    bool graceful;
    bool aof_proven;    /* aof is on disk and names value */
    uint64_t sync_goal; /* the log's end when appendfsync was first seen as always, plus 1 */
    bool dir_changed;   /* the AOF may be elsewhere now, so nothing is proven any more */
    bool write_failed;  /* already logged */
    /* Set by incarnation_exit_prepare(). */
    struct incarnation_proof *exit_proof;
    char exit_subject[INCARNATION_SUBJECT_SIZE];
};

/* What the node has loaded at startup. */
struct incarnation_data {
    const char *node_id;
    bool aof, aof_always;
    uint64_t aof_position, aof_loaded_position; /* as in struct data_files */
    uint64_t aof_offset; /* the replication offset at the AOF's end; 0: unknown */
    const char *replid;  /* of the RDB file or resume point; "": none */
    int64_t offset;
};

/* Call in dir, before the data files are opened or replaced by a backup. */
void incarnation_init(struct incarnation *inc, const struct config *config);
/* Takes the incarnation of the previous run, and returns true, if a file proves the data complete.
 */
bool incarnation_resume(struct incarnation *inc, const struct incarnation_data *data);
/* Removes the proofs. Returns false, with a log message, if one may remain. */
bool incarnation_proofs_remove(struct incarnation *inc);
/* Sets the value to 0 and removes the proofs. Returns false if one may remain: the data must not be
 * dropped then. */
bool incarnation_end(struct incarnation *inc);
/* Chooses a new value. */
void incarnation_begin(struct incarnation *inc);
/* Writes or removes the proof beside the AOF. wanted: the mode is on, appendfsync is always and no
 * full resync is in progress. Call periodically. */
void incarnation_aof_follow(struct incarnation *inc, const char *node_id, bool wanted,
                            const struct data_files *files);
/* Chooses the proof for an orderly shutdown, after the lcores have stopped. replid: NULL if the log
 * does not describe the data. */
void incarnation_exit_prepare(struct incarnation *inc, const char *node_id, const char *replid,
                              const struct data_files *files);
/* Writes that proof, if there is one, and closes the position file. Call it after the AOF has been
 * synced and closed. */
void incarnation_exit(struct incarnation *inc);
