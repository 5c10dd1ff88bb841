/* Finds the ends of the key records in RDB data without decoding them, so that other threads can do
 * that. It checks only what it needs to stay inside the input. Pure. */
#pragma once
#include <stdint.h>
#include "slice.h"

struct rdb_scan {
    size_t len;        /* of the whole records at the start of the input */
    uint64_t database; /* selected after them */
    /* The input ends in the next record. Otherwise that one is invalid, or needs the decoder: a
     * stream, or an item that is not a key. */
    bool incomplete;
};

/* `in` starts between two records of a file with this version, and `database` is selected. */
struct rdb_scan rdb_span_scan(struct slice in, unsigned version, uint64_t database);
