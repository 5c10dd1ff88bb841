/* Writes a snapshot's bytes to a file, on a thread of its own; see rdb_save.h and aof_rewrite.h.
 *
 * Owner: the lcore that made it, where written() is called. The thread reads the chain at its own
 * pace and is told where the bytes end. */
#pragma once
#include <stdatomic.h>
#include <stdint.h>
#include "byte_chain.h"
#include "worker.h"

struct rdb_writer_thread;

#define RDB_WRITER_NAME_SIZE 256
#define RDB_WRITER_ERROR_SIZE 512

/* Decides between cancelling a file and putting it in place. Both sides leave RDB_CANCELLABLE by
 * compare-and-swap, so exactly one of them succeeds. Relaxed: it publishes no other data. */
enum rdb_cancellation { RDB_NOT_CANCELLABLE, RDB_CANCELLABLE, RDB_CANCELLED };

/* For a new file, which overwrites no other, in a place that the writer's thread must find. */
struct rdb_place_ops {
    /* Returns the directory's descriptor and sets the file's name, or returns -1 and sets error. */
    int (*open)(void *arg, char name[RDB_WRITER_NAME_SIZE], char error[RDB_WRITER_ERROR_SIZE]);
    /* Follows a successful open(). error is empty if the file is in place, and may then be set.
     * May be NULL. */
    void (*close)(void *arg, char error[RDB_WRITER_ERROR_SIZE]);
};

struct rdb_place {
    int folder_fd; /* stays the caller's; AT_FDCWD: dir */
    const char *name;
    const struct rdb_place_ops *ops; /* replaces the two fields above; may be NULL */
    _Atomic(int) *cancellation;      /* enum rdb_cancellation; may be NULL */
};

/* Opens the temporary file soon. written(arg, error): once, last of all; error NULL: the file is in
 * its place. NULL: no memory, or no thread. */
struct rdb_writer_thread *rdb_writer_thread_new(struct worker *w, const struct rdb_place *place,
                                                void (*written)(void *arg, const char *error),
                                                void *arg);
/* There will be nothing to write; written() is not called. */
void rdb_writer_thread_cancel(struct rdb_writer_thread *t);
/* From the chain's first byte on. */
void rdb_writer_thread_begin(struct rdb_writer_thread *t, struct byte_chain *bytes);
/* Up to this offset; 0: they are not complete and never will be. */
void rdb_writer_thread_end(struct rdb_writer_thread *t, uint64_t end);
/* When no lcore runs any more: waits for all of them. What is not complete is given up, and leaves
 * no file behind. Each has posted the mail that calls written(), and no new one can be created. */
void rdb_writer_threads_stop(struct node *node);
/* Deletes the files temp-PID.rdb in dir whose writers have died. Call it before the first save. */
void rdb_writer_leftovers_remove(const char *db_filename);
