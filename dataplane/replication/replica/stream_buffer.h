/* A queue for the replication stream that a replica receives before it can apply it. Beyond a
 * threshold the bytes go through a temporary file (spill.h).
 *
 * Owner: the lcore of the link to the primary. Bounds: repl-spill-limit on the disk. If the file
 * cannot grow, the hard limit of client-output-buffer-limit replica in memory, as in Valkey;
 * STREAM_BUFFER_MEMORY_BYTES if that limit is 0. */
#pragma once
#include "byte_chain.h"
#include "worker.h"

#define STREAM_BUFFER_MEMORY_BYTES ((uint64_t)256 << 20)

struct stream_buffer {
    struct worker *worker;
    struct byte_chain *chain; /* NULL: the buffer is closed */
    struct chain_reader reader;
    struct spill *spill; /* NULL: the reader is in the chain itself */
    uint64_t spill_retry_us;
    bool full_logged;
};

/* Returns false if out of memory. */
bool stream_buffer_open(struct stream_buffer *b, struct worker *w);
/* Discards the bytes. Does nothing if b is closed. */
void stream_buffer_close(struct stream_buffer *b);
/* Returns false, and appends nothing, if the buffer is full or memory has run out. */
bool stream_buffer_append(struct stream_buffer *b, struct slice bytes);
/* Returns the next bytes. They may be missing for a moment although the length is not 0; the lcore
 * is then woken when they have been read from the file. */
struct slice stream_buffer_peek(struct stream_buffer *b);
void stream_buffer_consume(struct stream_buffer *b, size_t len);
uint64_t stream_buffer_length(const struct stream_buffer *b);
/* Returns true if the file cannot be read back. */
bool stream_buffer_is_broken(const struct stream_buffer *b);
