/* The append-only file: the replication log's bytes (repl_log.h) on disk, behind a base that a
 * snapshot wrote. Its files are those of Redis 7.0 (aof_manifest.h), in appenddirname.
 *
 * Threads. At the start the control thread opens it and loads what it has
 * (dataplane/loading/boot_aof.h); then a thread of its own writes, syncs, and keeps the manifest.
 * When CONFIG SET turns it on, that thread opens it, too. Lcores send it orders as mail: where the
 * log is cut for a new base, and that the base is complete. Memory ordering: mail for those; synced
 * is stored with release after fdatasync() and loaded with acquire, as are follows, opened and runs
 * behind what they announce; the other numbers are relaxed.
 *
 * What cannot be written is tried again, and writes are refused meanwhile; so they are while more
 * than AOF_BEHIND_BYTES wait for the disk, but these come again by themselves. When a sync fails
 * the state of the disk is unknown, and the process exits (ADR 10). The exception is a full disk,
 * unless appendfsync is no: the bytes that it may have lost are written again. */
#pragma once
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include "aof_manifest.h"
#include "aof_switch.h"
#include "aof_syncer.h"
#include "byte_chain.h"
#include "outbuf.h"
#include "outdated_file.h"
#include "worker.h"

#define AOF_BEHIND_BYTES ((uint64_t)256 << 20)

enum aof_sync { AOF_SYNC_ALWAYS, AOF_SYNC_EVERYSEC, AOF_SYNC_NO }; /* as appendfsync's words */

struct aof_payload;
struct rdb_writer_thread;
struct snapshot;

/* See aof_detached.h. While it runs, its writer's thread owns the names and files of struct aof. */
struct aof_detached {
    _Atomic(bool) requested; /* w: any lcore */
    _Atomic(bool) runs;      /* w: the first lcore, which owns the other fields */
    bool given_up;
    struct snapshot *snapshot; /* NULL once it has ended */
    struct rdb_writer_thread *writer;
    uint64_t saves;       /* the number of successful saves before it */
    uint64_t fingerprint; /* of dbfilename; the writer's thread owns it */
};

/* See aof_resume.h. */
struct aof_resume {
    char replid[REPL_ID_SIZE + 1]; /* empty: none */
    uint64_t offset;
    uint16_t database; /* that the replication stream has selected at that offset */
};

/* See aof_timestamp.c. */
struct aof_stamp {
    const struct repl_log *log;
    uint64_t restarts; /* of the log that the file continues */
    uint64_t end;      /* a boundary of that log; the last timestamp covers the bytes before it */
    int64_t written_s; /* that timestamp; 0: none */
};

/* See aof_label.c. */
struct aof_label {
    const struct copy_tracker *tracker;
    uint64_t written;     /* of the file's last annotation; 0: the position does not advance */
    uint64_t due, due_at; /* unless equal to `written`: the next label, and its offset in the log */
};

/* See aof_history.c. */
struct aof_lineage {
    struct node *node;
    uint64_t version;     /* 1 + that of the live history in the last annotation; 0: one is due */
    uint64_t deferred;    /* the same for the last one whose annotation waits for a command */
    uint64_t next_branch; /* the offset in the log at which the next one is due */
    bool is_new_file;     /* it follows a cut, and has no such annotation yet */
    bool advances, is_resumable; /* as in struct copy_cursor, at the end of the file */
};

/* See aof_watch.h. The AOF thread writes all fields except `requested`. */
struct aof_watch {
    char home[PATH_MAX]; /* where a start looks for the open directory; absolute; empty: unknown */
    struct outdated_path marked;
    uint64_t checked_us;
    bool replaced; /* the last loss was to other files */
    _Atomic(bool) lost, restoring;
    _Atomic(bool) requested;     /* w: any, then the thread */
    _Atomic(uint64_t) losses;    /* relaxed */
    _Atomic(uint64_t) directory; /* dir_identity() of folder_fd; relaxed; w: whoever opens it */
};

/* See aof_commit.h for both. */
struct aof_listeners {
    alignas(CACHE_LINE) _Atomic(uint64_t) lcores; /* a bit for each that is to be woken */
    _Atomic(const struct node *) node;            /* stored before a bit is set */
    pthread_mutex_t lock;                         /* keeps those workers from being freed */
};

/* Writes that were acknowledged while the hold was lifted; see aof_commit.h. */
struct aof_unheld {
    _Atomic(uint64_t) lcores; /* a bit for each that has lifted it; w: that lcore */
    _Atomic(uint64_t) below;  /* their bundles precede it; 0: synced; w: any, then the thread */
};

struct aof_stall {
    uint64_t awaited; /* 1 + the offset at the last check; 0: the file had the whole log */
    uint64_t checked_us, waited_us;
    _Atomic(uint64_t) published_us; /* w: the first lcore, which owns the rest; r: any, relaxed */
};

/* One for the node's life; what is not named otherwise is only good while it is on. */
struct aof {
    /* Who begins writes them. */
    char name[AOF_NAME_SIZE];                         /* appendfilename */
    char folder[AOF_NAME_SIZE], saved[AOF_NAME_SIZE]; /* appenddirname, dbfilename */
    pthread_t thread;
    bool started;
    /* The control thread's, then the thread's. */
    char path[PATH_MAX];       /* of the directory that was opened last; absolute */
    pthread_mutex_t path_lock; /* for writing it, and for aof_dir_prepare() */
    struct aof *destination;   /* aof_move.h; NULL: the running rewrite is no move */
    int folder_fd;             /* -1: not open */
    int lock_fd;               /* the same; keeps other nodes away */
    struct aof_manifest manifest;
    uint64_t manifest_checksum; /* of the text that was last read or written */
    struct aof_watch watch;
    int fd;                  /* the last increment; -1: none */
    uint64_t fd_seq;         /* its sequence number */
    uint64_t fd_size;        /* whole bytes of the log in it */
    struct chain_reader log; /* the next byte to write */
    uint64_t frame_left;     /* bytes of the log that the file's last header covers, but it lacks */
    uint64_t rewrite_seq;    /* the increment that follows the base under way */
    uint64_t cut_history;    /* aof_history() of that base */
    bool disjoint;           /* the files do not go on with each other until there is a new base */
    bool select_due;         /* see aof_select_write() */
    uint16_t first_database; /* of the file */
    bool in_doubt;           /* when they were opened, the files could not be made durable */
    uint64_t synced_size;    /* of the last increment */
    uint64_t torn_bytes;     /* of the incomplete command that the loader has truncated */
    struct outbuf tail;      /* the unsynced bytes; empty with appendfsync no */
    uint64_t synced_us, told_us;
    uint64_t allocated_size; /* of the last increment, by fallocate() */
    struct aof_stamp stamp;
    struct aof_label label;
    struct aof_lineage lineage;
    struct aof_syncers syncers;
    uint64_t syncing_size; /* where the newest of their syncs ends */
    uint64_t sync_took_us; /* a moving average */
    struct mailbox orders;
    struct aof_note *note_taken; /* the thread's */
    struct aof_note *note_last;  /* the follower's */

    char trouble[AOF_ERROR_SIZE]; /* the cause of `failed`; under path_lock */

    _Atomic(bool) stop;        /* w: who ends it */
    _Atomic(bool) unwanted;    /* appendonly is no: nobody waits for room; w: the first lcore */
    _Atomic(bool) runs;        /* w: who starts it, then the thread, last of all */
    _Atomic(bool) opened;      /* its files are known; w: who opens them */
    _Atomic(uint64_t) cut_at;  /* the last increment ends there; w: in a barrier, then the thread */
    _Atomic(uint64_t) written; /* log offsets; w: the thread */
    _Atomic(uint64_t) synced;  /* the same */
    _Atomic(uint64_t) size;    /* of all files; the same */
    _Atomic(uint64_t) base_size, base_seq;
    _Atomic(bool) failed;  /* the last write */
    _Atomic(int) error;    /* its errno, or 0; w: the thread, relaxed */
    _Atomic(bool) vouched; /* aof_vouch(); w: the control thread */
    /* The last increment's number and size in one value that grows; 0: unknown. The first is on the
     * disk. The second was there at aof_start(), including an incomplete last command, because a
     * sync can end within one. w: who starts the thread, then the thread */
    _Atomic(uint64_t) position, loaded_position;
    /* While vouched, the thread writes position to the first 8 bytes of this file, in little-endian
     * order, after each sync and before `synced`. -1: none. w: the control thread, which closes it
     * only after aof_free() */
    _Atomic(int) position_fd;
    struct aof_resume resume;       /* w: the control thread, before `stop`; r: the thread, after */
    _Atomic(bool) resume_forbidden; /* w: any */

    /* ---- aof_rewrite.c ---- */
    _Atomic(bool) on;            /* w: in a barrier */
    struct aof_switch turn;      /* the first lcore's, as snapshot */
    struct snapshot *snapshot;   /* of the rewrite; NULL: none is being taken */
    _Atomic(uint64_t) follows;   /* repl_log_restarts() of the log that it writes; w: the thread */
    _Atomic(uint64_t) whole;     /* aof_history() of the base; UINT64_MAX: none yet; the same */
    _Atomic(bool) rewriting;     /* w: the first lcore, then the thread */
    _Atomic(bool) scheduled;     /* w: any */
    _Atomic(bool) dir_unchecked; /* aof_dir_check(); w: any, then the thread */
    _Atomic(bool) may_move; /* BGREWRITEAOF, before `scheduled`; w: any, then the base's writer */
    _Atomic(bool) rewrite_failed;
    _Atomic(uint64_t) rewrites, failures; /* all that ended; the last that failed in a row */
    _Atomic(uint64_t) began_us;           /* the last rewrite */
    _Atomic(int64_t) took_s;              /* the same; -1: there was none */
    struct aof_detached detached;
    /* Of dbfilename as this process has loaded or saved it; 0: unknown. w: the control thread at
     * the start, then the thread of each save; relaxed */
    _Atomic(uint64_t) rdb_fingerprint;
    _Atomic(uint64_t) rdb_place; /* aof_rdb_place() of that file; w: who begins those; relaxed */
    _Atomic(uint64_t) breaks;    /* aof_break(), and lost files; w: in a barrier, or the thread */
    _Atomic(uint64_t) spoilt;    /* 1 + repl_log_restarts() at the last aof_spoil(); 0: none */
    _Atomic(struct aof_payload *) payload; /* aof_payload.h; NULL: none is offered */
    /* 1 + repl_log_restarts() of that payload, until `rewriting` is set for it; 0: none */
    _Atomic(uint64_t) offered;
    struct aof_unheld unheld;
    struct aof_stall stall;
    struct aof_listeners listeners;
};

/* Off. NULL: out of memory. */
struct aof *aof_new(void);
/* Everything that the log has is written and synced before. */
void aof_free(struct aof *a);
static inline bool aof_is_on(const struct aof *a)
{
    return a && atomic_load_explicit(&a->on, memory_order_relaxed);
}
/* Returns the MISCONF error for a command or for a script with flags, with the system's error if
 * there is one. The text is valid until the thread's next call. */
const char *aof_refusal(const struct node *node, bool script);

/* ---- control thread, at the start, and when the data set is loaded anew ---- */
/* Before aof_open(): moves the AOF's files, if there are any, into the subdirectory `label` of
 * appenddirname. Returns false, with the reason in error, if that fails or a node uses them. */
[[nodiscard]] bool aof_set_aside(const struct config *config, const char *label,
                                 char error[AOF_ERROR_SIZE]);
/* With the manifest read, or a new one written. Its base is then a copy of appendfilename in dir,
 * which is how Redis before 7.0 had it, and which gets another name; else of dbfilename, if there
 * is that. False: error says why. */
bool aof_open(struct aof *a, const struct config *config, char error[AOF_ERROR_SIZE]);
/* Nothing was ever written to the manifest's files from this one on. */
bool aof_is_empty(const struct aof *a, size_t from);
/* That file ends here: what stands behind is half a command. */
[[nodiscard]] bool aof_truncate(struct aof *a, const char *name, uint64_t size);
/* From here on what the log adds is written. In a write barrier. False: no thread, or no file.
 * loaded: at the end of the files. */
bool aof_start(struct aof *a, struct node *node, const struct copy_cursor *loaded);

/* ---- later, in a write barrier ---- */
/* The thread has still something to do. */
static inline bool aof_runs(const struct aof *a)
{
    return atomic_load_explicit(&a->runs, memory_order_acquire);
}
/* Unless it runs: the thread opens the files, and the first cut begins to write. False: no thread
 * is to be had. */
bool aof_begin(struct aof *a, const struct config *config);
/* What the log has until log_end is still written; the files stay. No rewrite is under way. */
void aof_end(struct aof *a, const struct repl_log *log, uint64_t log_end);

/* ---- the lcore of the primary's stream ---- */
/* The file has text behind the log's byte `at`, and the log has not: whole commands, said before
 * the log has that byte, in its order. */
void aof_note(struct aof *a, const struct repl_log *log, uint64_t at, struct slice text);

/* ---- orders, from the lcore that rewrites ---- */
/* The point in the log at which a new base ends and its incremental file begins. */
struct aof_cut {
    struct chain_reader log;
    uint64_t restarts, history; /* repl_log_restarts() and aof_history() */
    uint16_t database;          /* that the stream has selected */
    struct node *node;
};
/* In a write barrier: returns the end of the log, with an open reader. */
struct aof_cut aof_cut_here(struct node *node, uint64_t log_end);
/* In that barrier: the rest of the log goes to a new incremental file. Takes the reader. */
void aof_cut(struct aof *a, const struct aof_cut *cut);
enum aof_outcome { AOF_REWRITTEN, AOF_GIVEN_UP, AOF_FAILED };
/* The file AOF_BASE_NAME for that cut is in its place, or will not be. */
void aof_base_done(struct aof *a, enum aof_outcome outcome);
/* Updates the statistics when a rewrite has ended. */
void aof_rewrite_note(struct aof *a, bool ok);
/* Copies the file names from the configuration. No thread may be using the files. */
void aof_names_set(struct aof *a, const struct config *config);
void aof_base_name(const struct aof *a, char name[AOF_NAME_SIZE]);
