/* Streams as RDB values, as Redis 7.0 writes them (RDB_STREAM_LISTPACKS_2), and as Redis
 * 5, 7.2, 8.6 and 8.8 do. Everything is checked: the nodes' listpacks element by element, their
 * order, the counters that can be counted, and that every pending entry has one consumer or is
 * released. Versions 4 (Redis 8.6) and 5 (Redis 8.8) are written only for streams that need them.
 *
 *   nodes: id (16 bytes), listpack | length, ids and counters | groups | (4) idempotency state
 *   group: name, last id, entries read | pending: id, time, deliveries | consumers |
 *       (5) ids of released entries
 *   consumer: name, seen time, (3) active time | ids that are pending for it
 *   idempotency state: duration, maxsize | producers: name, records: iid, id | added, duplicates
 *
 * If an extended stream is written as version 2, for a reader that knows no later one, it loses its
 * idempotency state, and its released entries go to the consumer with the empty name. */
#pragma once
#include "rdb_read.h"
#include "rdb_write.h"
#include "xstream.h"

struct rdb_decoder;

#define RDB_STREAM_ID_BYTES 16

struct rdb_stream_encoder {
    uint8_t due;
    uint8_t type; /* the type byte; the caller sets it before the first step */
    struct ordered_pos at, group, consumer;
    const struct idmp_record *record;
    uint8_t id[RDB_STREAM_ID_BYTES];
};
/* Returns the earliest type that holds all of the stream's state. */
uint8_t rdb_stream_type(const struct xstream *s);
/* Returns the RDB version that introduced such a type. */
unsigned rdb_stream_version(uint8_t type);
/* Writes numbers, then says which texts follow them (at most two, perhaps none). False: nothing is
 * left. */
struct rdb_stream_texts {
    struct slice texts[2];
    unsigned count;
};
bool rdb_stream_next(struct rdb_stream_encoder *e, const struct xstream *s, struct rdb_writer *w,
                     struct rdb_stream_texts *out);
/* For a caller that writes the count and the nodes itself: returns the text of a node's ID, and
 * makes rdb_stream_next() continue after the nodes. */
struct slice rdb_stream_node_id(struct rdb_stream_encoder *e, struct xstream_id id);
void rdb_stream_skip_nodes(struct rdb_stream_encoder *e);

struct rdb_stream_decoder {
    uint8_t due;
    bool has_raw;
    unsigned version, number_count;
    uint64_t numbers[9];
    uint64_t groups, left; /* still to come: groups, or producers; what one of them has … */
    uint64_t consumers;    /* … consumers while pending entries are left */
    struct xstream_id node_id, first_live, last_live;
    struct xstream_check check;
    struct xstream_group *group;
    struct xstream_consumer *consumer;
    struct slice pid, iid; /* kept in the decoder's first and second string */
    uint8_t raw[RDB_STREAM_ID_BYTES + 8];
};
/* Version 1 to 5; as rdb_decoder_step(). */
enum rdb_result rdb_stream_read(struct rdb_decoder *d, struct rdb_reader *r, unsigned version);
