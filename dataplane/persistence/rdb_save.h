/* The data set as a file: dbfilename in dir, as BGSAVE, SAVE, save points and the node's end want
 * it. A snapshot's bytes go through a thread that may wait for the disk: to a temporary file,
 * synced in steps of 4 MB (so that nobody else's fsync waits long), renamed, and the folder synced.
 * So there is the old file or the new one, whenever the node dies.
 *
 * One save at a time. What is known of them is for any thread: numbers by themselves, relaxed; ok
 * is stored with release. Source of rules and numbers: Redis 7.0.15. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include "worker.h"

struct rdb_saves {
    _Atomic(bool) running;
    _Atomic(bool) scheduled;            /* BGSAVE SCHEDULE: when nothing stands in the way */
    _Atomic(bool) failed;               /* the last one */
    _Atomic(int64_t) last_ms;           /* of the last that succeeded, wall clock; 0: none */
    _Atomic(uint64_t) last_us;          /* the same by the monotonic clock */
    _Atomic(uint64_t) began_us;         /* of the one that runs, or ran last */
    _Atomic(int64_t) took_s;            /* the last one; -1: there was none */
    _Atomic(uint64_t) count;            /* that succeeded */
    _Atomic(uint64_t) changes_saved;    /* of keys and functions: in the last file */
    _Atomic(bool) last;                 /* the node's last is under way: no other snapshot begins */
    _Atomic(uint32_t) threads;          /* of rdb_file_writer.h … */
    _Atomic(bool) threads_stop;         /* … which are to end */
    struct write_barrier *last_barrier; /* of the last save, and its lcore; that lcore's */
    struct worker *last_worker;
};

struct rdb_saves *rdb_saves_new(void);
void rdb_saves_free(struct rdb_saves *s);

/* On w's lcore. done, which may be NULL, is called there once the file is in its place or nothing
 * has changed. It is called only for SAVE_STARTED. */
enum save_start {
    SAVE_STARTED,
    SAVE_LATER,  /* another snapshot or the first load is running */
    SAVE_FAILED, /* no memory or no thread: logged, and counted as a failed save */
};
enum save_start rdb_save_start(struct worker *w, void (*done)(void *arg, bool ok), void *arg);
/* When the data set was last in a file, or the node's start. */
int64_t rdb_last_save_ms(const struct node *node);
/* What is there is what the file has: it was loaded. */
void rdb_saves_loaded(struct worker *w);
uint64_t rdb_changes_unsaved(const struct node *node);
/* Some times a second: whether writes are refused (stop-writes-on-bgsave-error); on the first
 * lcore, save points, and what was scheduled. */
void rdb_save_cron(struct worker *w);
/* Any thread: the node's last one is under way, and no other snapshot begins. */
bool rdb_last_save_runs(const struct node *node);
/* The mail's run of struct last_save (common/mail/last_save.h), on any lcore. */
void rdb_last_save(struct mail *mail, void *worker);
/* At the lcore's end, before its keyspace goes. */
void rdb_saves_drop(struct worker *w);
