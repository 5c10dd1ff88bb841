/* An RDB file in dir that grows by batches of records, and is valid whenever the node crashes.
 *
 * Each batch ends with an empty auxiliary field, the end marker and the checksum. The next batch is
 * appended after them and synced. Then a write of one byte lengthens that field, so that the old
 * end becomes its text. After a crash, an incomplete batch may therefore follow the file's end.
 *
 * Owner: one lcore. A helper thread performs each write. Bound: one write at a time. */
#pragma once
#include "outbuf.h"
#include "site_mail.h"
#include "worker.h"

struct partial_state {
    char name[SITE_FILE_SIZE];
    uint64_t batches; /* complete ones; the first has only the file's head */
    uint64_t end;     /* of the last of them */
    uint64_t size;    /* including an incomplete batch */
    uint64_t crc;     /* of `size` bytes, as they are once that batch is complete */
};

/* All zero, apart from state.name, is a file that does not exist yet. */
struct partial_file {
    struct partial_state state;
    struct partial_write *write; /* NULL: none is running */
    int error;                   /* the errno of the last write, or 0 */
};

enum partial_step {
    PARTIAL_APPEND,   /* adds bytes to the current batch */
    PARTIAL_COMPLETE, /* the same, and makes the batch durable; the first one creates the file */
    PARTIAL_DISCARD,  /* removes an incomplete batch, and a file that has only its head */
};

/* Starts a write, which takes the first len bytes of the queue. It may fail immediately. */
void partial_file_start(struct partial_file *f, struct worker *w, enum partial_step step,
                        struct outbuf *bytes, size_t len);
/* Returns true while the write runs. Afterwards, `error` has its result. */
bool partial_file_is_busy(struct partial_file *f);
/* Leaves a running write to its thread. */
void partial_file_fini(struct partial_file *f);
