/* The framing of RDB files and full syncs of any version: all that stands around the values. Values
 * are read by rdb_value.h, with the same reader; whether those can be is not looked at here.
 *
 * A file comes as windows, as common/rdb/rdb_read.h says: rdb_file_enter() before the first call
 * with a new window, rdb_file_leave() after the last. Nothing is trusted, and nothing is allocated
 * ahead of what has arrived; sizes that the file announces are not even looked at. Pure; one
 * thread.
 *
 * Source: the files that Redis 7.0.15 writes, and the format's description in its rdb.h. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "rdb_read.h"
#include "slice.h"

enum rdb_item {
    RDB_ITEM_NONE,
    RDB_ITEM_AUX, /* name and text, both whatever the writer liked */
    RDB_ITEM_KEY, /* name, type …; its value comes next and must be read before the next item */
    RDB_ITEM_FUNCTION, /* text: the code of a library of functions */
    RDB_ITEM_SLOTS, /* some were on their way to the writer, and not all of their keys are here */
    RDB_ITEM_SLOT_RANGE, /* first_slot, last_slot: a range of the preceding RDB_ITEM_SLOTS */
    RDB_ITEM_MODULE,     /* module_id: metadata that belongs to no key, and has been skipped */
    RDB_ITEM_END, /* and the checksum, if there is one, is right; bytes behind it are others' */
};

struct rdb_file {
    enum rdb_item item;      /* read last */
    struct slice name, text; /* until the next item */
    uint64_t database;
    uint64_t first_slot, last_slot;
    uint64_t module_id, modules; /* the last RDB_ITEM_MODULE, and their number */
    unsigned type;     /* enum rdb_type, or something unknown */
    int64_t expiry_ms; /* -1: none */
    int64_t idle_s;    /* -1: not given */
    int frequency;     /* -1: not given */
    unsigned version;  /* 0: the head was not read yet */
    const char *error; /* after RDB_INVALID and RDB_UNSUPPORTED: what is wrong */
    /* For rdb_file.c. */
    enum rdb_item begun; /* an item of which strings are still to come */
    bool has_name, ended, in_module_string;
    uint64_t ranges; /* slot ranges that come next */
    struct rdb_string first, second;
    const uint8_t *summed_to; /* in the window */
    uint64_t crc;
};

void rdb_file_init(struct rdb_file *f);
void rdb_file_fini(struct rdb_file *f);

void rdb_file_enter(struct rdb_file *f, const struct rdb_reader *r);
/* Keeps what it still needs of the window. False: no memory. */
bool rdb_file_leave(struct rdb_file *f, const struct rdb_reader *r);

/* Returns true if nothing of the next item has been read, not even a key's expiry time. */
bool rdb_file_is_between_records(const struct rdb_file *f);
/* The next item. r->budget must be enough for a window. */
enum rdb_result rdb_file_next(struct rdb_file *f, struct rdb_reader *r);
