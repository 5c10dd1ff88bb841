/* A stream of bytes that one writer appends and any number of readers follow, each at its own pace
 * and on its own thread: the replication log, and what a snapshot writes. Offsets count the bytes
 * of the stream and never go back.
 *
 * The bytes lie in blocks that are reference-counted: by the chain while it keeps them, by the
 * block before, and by readers positioned in them. Bytes that are queued for a peer keep only their
 * own block. A block is freed when its last reference is dropped, and its bytes never change
 * once written. How far a reader may fall behind is for its owner to bound (chain_reader_lag()).
 *
 * Threads: the writer's functions exclude each other, by the caller; readers may run beside them,
 * and so may any number of threads that fill reserved space.
 * Memory ordering: a block's len, and its next, are stored with release after what they announce
 * and loaded with acquire. Opening a reader and trimming take a lock for a few instructions. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "outbuf.h"
#include "slice.h"

struct byte_chain;
struct chain_block;

/* The first byte will have this offset. block_bytes: of data in a block. NULL: out of memory. */
struct byte_chain *byte_chain_new(uint64_t offset, uint32_t block_bytes);
/* Readers and queued bytes stay good. */
void byte_chain_free(struct byte_chain *c);

/* ---- writer ---- */
/* False: out of memory, nothing was appended. */
bool byte_chain_append(struct byte_chain *c, const void *data, size_t len);
/* Reserved bytes that have not been written yet. */
struct chain_space {
    struct chain_block *block;
    uint32_t at;
};
/* Appends in three steps, so that several threads can copy concurrently. Reserves the next len
 * bytes. Returns false, with nothing reserved, if out of memory. */
bool byte_chain_reserve(struct byte_chain *c, size_t len, struct chain_space *space);
/* Any thread: writes the next len bytes of the space. */
void chain_space_fill(struct chain_space *space, const void *data, size_t len);
/* Shows readers the bytes up to this offset. Their filling must happen before this call. All
 * reserved bytes must be published before byte_chain_append() or byte_chain_free(). */
void byte_chain_publish(struct byte_chain *c, uint64_t end);
uint64_t byte_chain_reserved_end(const struct byte_chain *c);
/* Forgets blocks that end at or before offset; new readers cannot begin there any more. */
void byte_chain_trim(struct byte_chain *c, uint64_t offset);
/* Like byte_chain_trim(), but keeps unused blocks for about two appends like the last, at most 32,
 * so that a chain of constant length does not allocate. byte_chain_held() does not count them, and
 * byte_chain_trim() frees them. */
void byte_chain_recycle(struct byte_chain *c, uint64_t offset);

/* ---- any thread ---- */
uint64_t byte_chain_start(const struct byte_chain *c); /* the first byte kept */
uint64_t byte_chain_end(const struct byte_chain *c);   /* one behind the last */
/* Bytes in blocks that live, for the chain, readers or queues: how far the slowest is behind, when
 * the chain is trimmed. */
uint64_t byte_chain_held(const struct byte_chain *c);
/* About the bytes that not even the first of the readers has read, but for a block. */
uint64_t byte_chain_unread(const struct byte_chain *c);

/* ---- readers: the owner's thread ---- */
struct chain_reader {
    struct chain_block *block; /* NULL: not open */
    uint64_t offset;           /* of the next byte */
};
/* From an offset on, up to the end. False: not kept any more, or not written yet. */
bool chain_reader_open(struct chain_reader *r, struct byte_chain *c, uint64_t offset);
/* Another one at the same place; from's owner does nothing with it meanwhile. */
void chain_reader_copy(struct chain_reader *r, const struct chain_reader *from);
void chain_reader_close(struct chain_reader *r);
/* It was opened in c, by whomever. */
bool chain_reader_is_in(const struct chain_reader *r, const struct byte_chain *c);
/* Returns the end of the reader's chain, less up to a block, even if the chain has been freed. */
uint64_t chain_reader_known_end(const struct chain_reader *r);
/* The next contiguous bytes, good until they are skipped; empty: at the end for now. */
struct slice chain_reader_peek(struct chain_reader *r);
/* At most as many as were peeked. */
void chain_reader_skip(struct chain_reader *r, size_t len);
/* Queues what there is, at most max bytes, by reference; how many. The last byte may leave after
 * the reader and the chain have gone. */
size_t chain_reader_queue(struct chain_reader *r, struct outbuf *out, size_t max);
/* Bytes written that it has not read: the memory that it keeps alive, but for a block. */
static inline uint64_t chain_reader_lag(const struct chain_reader *r, const struct byte_chain *c)
{
    return byte_chain_end(c) - r->offset;
}
