/* Saves the dataset to dbfilename in dir, for BGSAVE, SAVE, save points and shutdown. A dedicated
 * thread writes the snapshot to a temporary file, syncs it every 4 MB so that other fsync calls are
 * not delayed for long, renames it and syncs the directory. A crash therefore leaves either the old
 * file or the new one.
 *
 * One save runs at a time. Any thread may read the status: the numbers are independent and relaxed;
 * `failed` is stored with release. The rules and constants follow Redis 7.0.15. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "worker.h"

struct snapshot;

struct rdb_saves {
    _Atomic(bool) running;
    _Atomic(bool) scheduled;         /* BGSAVE SCHEDULE: start as soon as possible */
    _Atomic(bool) failed;            /* the last save failed */
    _Atomic(int64_t) last_ms;        /* last successful save, wall clock; 0: none */
    _Atomic(uint64_t) last_us;       /* the same, monotonic clock */
    _Atomic(uint64_t) began_us;      /* start of the current or last save */
    _Atomic(int64_t) took_s;         /* duration of the last save; -1: none */
    _Atomic(uint64_t) count;         /* successful saves */
    _Atomic(uint64_t) changes_saved; /* key and function changes in the last file */
    _Atomic(uint64_t) swaps;         /* SWAPDB commands, which change no key */
    _Atomic(bool) last;              /* the final save is running: no other snapshot starts */
    _Atomic(uint32_t) threads;       /* running threads of rdb_file_writer.h */
    _Atomic(bool) threads_stop;      /* asks those threads to exit */
    _Atomic(int) cancellation;       /* of the running save: enum rdb_cancellation */
    /* Calls of rdb_discard_announce() that are not complete. Decremented with release. */
    _Atomic(uint32_t) discards;
    uint32_t discards_due; /* those whose file can be removed now; the first lcore's */
    /* The running save's snapshot, until it ends. Only the lcore of snapshot_owner accesses it. */
    _Atomic(struct worker *) snapshot_owner;
    struct snapshot *snapshot;
    /* The final save's barrier and lcore; accessed only by that lcore. */
    struct write_barrier *last_barrier;
    struct worker *last_worker;
};

struct rdb_saves *rdb_saves_new(void);
void rdb_saves_free(struct rdb_saves *s);

/* Result of rdb_save_start(), which runs on w's lcore. Only after SAVE_STARTED is `done` called, on
 * the same lcore, when the file has been replaced or the save has failed. `done` may be NULL. */
enum save_start {
    SAVE_STARTED,
    SAVE_LATER,  /* another snapshot or the first load is running */
    SAVE_FAILED, /* no memory or no thread: logged, and counted as a failed save */
};
enum save_start rdb_save_start(struct worker *w, void (*done)(void *arg, bool ok), void *arg);
/* The same for another file in dir. It does not count as a save of the dataset. */
enum save_start rdb_save_copy_start(struct worker *w, const char *name,
                                    void (*done)(void *arg, bool ok), void *arg);
/* Cancels the running save, unless it was started with a `done` function or is already replacing
 * the file. Returns true if the file will stay as it is. The save ends shortly afterwards, and does
 * not count as failed. Any lcore. */
bool rdb_save_cancel(struct worker *w);
/* For a deletion of all keys that must survive a crash: announce it on any thread, and call
 * rdb_discard() on the first lcore when the keys are gone. Unless the node starts from its AOF, a
 * helper thread then removes dbfilename. Only the final save can start in between. An empty
 * snapshot would not do, because a restarted node would take it for a copy of its dataset. */
void rdb_discard_announce(const struct node *node);
void rdb_discard(struct worker *w);
/* Any thread. Returns true from the announcement until the removal is durable or has failed. */
bool rdb_discard_is_pending(const struct node *node);
/* Returns the wall-clock time of the last successful save, or of the node's start if there was
 * none. */
int64_t rdb_last_save_ms(const struct node *node);
/* Marks the dataset as saved, because it has just been loaded from the file. */
void rdb_saves_loaded(struct worker *w);
/* Counts a SWAPDB as a change. Any thread. */
void rdb_swap_count(const struct node *node);
/* Returns the number of changes to keys, databases and functions since the start. Any thread. */
uint64_t rdb_changes_ever(const struct node *node);
uint64_t rdb_changes_unsaved(const struct node *node);
/* Returns true if a primary refuses writes because the last save has failed. Any thread. */
bool rdb_save_stops_writes(const struct node *node, const struct config *config);
/* Sets or clears WRITES_REFUSED on this lcore, and returns true if it is set. */
bool rdb_save_refusal_update(struct worker *w);
/* Called several times per second on every lcore. Updates whether writes are refused
 * (stop-writes-on-bgsave-error); the first lcore also starts scheduled saves and those due by save
 * points. */
void rdb_save_cron(struct worker *w);
/* Returns true while the final save is running, during which no other snapshot starts. Any
 * thread. */
bool rdb_last_save_runs(const struct node *node);
/* Mail handler for struct last_save (common/mail/last_save.h). Any lcore. */
void rdb_last_save(struct mail *mail, void *worker);
/* Called when the lcore shuts down, before its keyspace is freed. */
void rdb_saves_drop(struct worker *w);
