/* Loads RDB from a descriptor on threads of its own: a file, or a pipe that carries a primary's
 * snapshot. Lcores keep running. The new data set is built separately, and load_place.h installs
 * it.
 *
 *   struct load *l = load_new(&options, err);   any thread
 *   … options.ended(arg, l) runs there; the receiver of options.mailbox calls load_free()
 *
 * Old data set and new one are both in memory for a while. Where that is too much, look at the file
 * first (check_only), then drop the old one, then load.
 *
 * The threads take turns to read a buffer, and decode their buffers concurrently (ADR 8). The
 * payload of a resync by slot contains commands, and one thread loads all of it.
 *
 * Bound: a buffer of LOAD_BUFFER_BYTES per thread in addition to the data; nothing is allocated
 * ahead of what has arrived. */
#pragma once
#include <stdint.h>
#include "load_progress.h"
#include "mailbox.h"
#include "rdb_load.h"

#define LOAD_BUFFER_BYTES ((size_t)256 << 10)

struct load;

/* Executes commands on the keyspace of a load. Implemented by commands/replayer.h. */
struct load_replayer;
struct load_replayer_ops {
    /* The keyspace has no other user. Returns NULL when out of memory. */
    struct load_replayer *(*open)(struct ks *ks);
    /* Executes the commands that are complete. Returns NULL, or the cause of a failure. */
    const char *(*run)(struct load_replayer *r, struct slice commands);
    bool (*is_between_commands)(const struct load_replayer *r);
    void (*close)(struct load_replayer *r);
};

struct load_options {
    int fd;           /* read from where it stands on; stays the caller's */
    uint64_t size;    /* that is to come; 0: unknown */
    unsigned threads; /* at most; 0: one */
    bool check_only;
    /* Whose place the data set is to take: databases that were swapped lie as there. NULL: none
     * was. */
    struct keyspace *place_of;
    bool keep_expired, followed;    /* as rdb_load_options */
    bool is_base;                   /* of the AOF, which may be the payload of a resync by slot */
    bool copies;                    /* also writes the input to load_result.copy */
    struct load_progress *progress; /* told how far it is; may be NULL */
    struct mailbox *mailbox;        /* of the thread that wants to know the end */
    void (*ended)(void *arg, struct load *l);
    void *arg;
};

/* From ended() on. */
struct load_result {
    bool good;
    char error[RDB_LOAD_ERROR_SIZE]; /* else: a sentence's end */
    size_t behind;                   /* bytes that were read, and stand behind the data set's end */
    uint64_t end;                    /* bytes that led there */
    uint64_t serial_cycles;          /* spent reading and finding records, one thread at a time */
    struct rdb_load_info info;       /* functions: the load's, unless they are taken */
    struct keyspace *data;           /* the same; NULL: check_only */
    int copy;          /* the same; an O_TMPFILE in dir; -1: none, also after an error */
    bool had_commands; /* it was the payload of a resync by slot */
};

/* NULL: no thread is to be had. */
struct load *load_new(const struct load_options *options);
/* Any thread: it fails soon, unless it is complete already; ended() comes in any case. A read from
 * an empty pipe is not interrupted: close its other end. */
void load_cancel(struct load *l);
struct load_result *load_result(struct load *l);
/* After ended(), with what was not taken. */
void load_free(struct load *l);
