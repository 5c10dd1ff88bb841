/* Writes what RDB values are made of into a queue of bytes, encoded as Redis 7.0 encodes it.
 *
 * Owner: the thread of the queue. Nothing can fail; strings longer than RDB_LZF_PIECE are written
 * in steps, so that no call does more than compress one piece (some 50 µs). */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "outbuf.h"
#include "rdb_lzf.h"
#include "slice.h"

/* A failed attempt to compress a string costs several times as much as writing it. After a run of
 * failures, only a sample of the strings of that length is tried, until one shrinks. Zero at first.
 */
struct rdb_incompressible {
    uint32_t run;     /* strings since the last success */
    uint32_t longest; /* of those that were tried */
};

struct rdb_writer {
    struct outbuf *out;
    bool compress;                             /* rdbcompression */
    struct rdb_incompressible *incompressible; /* NULL: every string is tried, as in Redis */
};

void rdb_write_byte(struct rdb_writer *w, uint8_t value);
void rdb_write_length(struct rdb_writer *w, uint64_t len);
/* Appends the low bytes of value, least significant first. */
void rdb_write_le(struct outbuf *out, uint64_t value, unsigned bytes);
void rdb_write_double(struct rdb_writer *w, double value);
/* At most RDB_LZF_PIECE bytes: as an integer, compressed or raw. */
void rdb_write_string(struct rdb_writer *w, struct slice text);

/* A longer string, whose bytes are fetched as they are needed; they must not change meanwhile. It
 * is compressed into packed first, since its compressed length stands in front, and written raw
 * when that does not pay. Its pieces are compressed each for itself: any reader of RDB takes that,
 * though Redis would have written other bytes. */
struct rdb_long_string {
    /* Contiguous bytes from offset < len on, at least one. */
    struct slice (*peek)(const void *source, size_t offset);
    const void *source;
    size_t len;
    size_t at; /* the rest is for rdb_write.c; zero at first */
    bool raw;
    struct outbuf packed;
};

/* One piece; true: the string is written. */
bool rdb_write_long_step(struct rdb_writer *w, struct rdb_long_string *l);
/* Ends one that was not written to its end. */
void rdb_long_string_fini(struct rdb_long_string *l);
