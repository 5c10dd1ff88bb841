/* What the lcores submit to the log, and the state of its merging. Private to replication/log/. */
#pragma once
#include "repl_log.h"

/* Contiguous bytes of a bundle, which has one or more parts. The lcore does not touch a part
 * between submitting the bundle and seeing it merged. */
struct repl_part {
    struct repl_part *next; /* of the same bundle */
    /* Links the first parts of the bundles that wait in one cell, and later the parts to free. */
    struct repl_part *link;
    uint64_t seq; /* of the bundle; only in its first part */
    size_t len;
    size_t gap; /* bytes after it that were lost for lack of memory */
    uint32_t commands;
    /* The database that its first command needs, and the one that the stream is in after it. Both
     * may be REPL_SAME_DATABASE. */
    uint16_t first_database, last_database;
    uint8_t skip;   /* unused bytes at the front */
    bool allocated; /* with malloc(), for the log to free; otherwise it is in an lcore's block */
    alignas(8) uint8_t bytes[];
};

/* For all sequence numbers with the same remainder. */
struct repl_cell {
    /* A stack of submitted bundles. Any thread pushes; only the sequencer removes. It has more than
     * one bundle only if the log is REPL_CELLS bundles behind. */
    _Atomic(struct repl_part *) bundles;
    _Atomic(uint64_t) end; /* of the last bundle that was placed; w: the sequencer, r: any */
};

/* Bytes that one thread has placed in the stream and copies there. */
struct repl_span {
    alignas(CACHE_LINE) _Atomic(bool) copied; /* set by that thread */
    uint64_t seq, end;                        /* `merged` and `end` once it is published */
    uint64_t boundary;                        /* the same for `boundary` */
    struct repl_part *to_free;
};

#define REPL_SPANS 128

static inline struct repl_cell *repl_cell_of(const struct repl_log *l, uint64_t seq)
{
    return &l->cells[seq % REPL_CELLS];
}

/* Submits the bundle that starts with this part. The caller must call repl_log_merge() later. */
void repl_log_submit(struct repl_log *l, struct repl_part *first);
/* Returns a part without bytes, which the log frees. */
struct repl_part *repl_part_new_empty(void);

/* ---- repl_log.c, for repl_merge.c ---- */
#define REPL_CHAIN_BLOCK_BYTES (64 * 1024)
/* For the sequencer, while no span is unpublished: continues the log in another chain. */
void repl_log_chain_replace(struct repl_log *l, struct byte_chain *chain, uint64_t offset);
