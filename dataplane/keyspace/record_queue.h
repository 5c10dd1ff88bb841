/* A FIFO queue of 64-bit records in linked chunks, so that it grows and shrinks in small steps.
 * The caller provides mutual exclusion. A zeroed struct is an empty queue. Private to keyspace/. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct record_queue {
    struct record_chunk *first, *last; /* NULL if empty */
    uint32_t taken;                    /* records removed from the first chunk */
    uint32_t filled;                   /* records added to the last chunk */
    uint64_t count;
    uint64_t bytes; /* of all chunks */
};

/* Appends a record. Returns false when out of memory. */
bool record_queue_push(struct record_queue *q, uint64_t record);
/* Moves up to `most` of the oldest records to out. Returns their number, which is 0 only if the
 * queue is empty. */
unsigned record_queue_take(struct record_queue *q, uint64_t *out, unsigned most);
/* Frees the chunk with the oldest records. Returns false if the queue was empty. */
bool record_queue_drop_chunk(struct record_queue *q);
