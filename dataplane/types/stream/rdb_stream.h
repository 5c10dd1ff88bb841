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
#include "object_type.h"
#include "rdb_read.h"
#include "rdb_write.h"
#include "xstream.h"

#define RDB_STREAM_ID_BYTES 16

struct rdb_stream_encoder {
    uint8_t due;
    uint8_t type; /* the type byte */
    struct ordered_pos at, group, consumer;
    const struct idmp_record *record;
    uint8_t id[RDB_STREAM_ID_BYTES];
};
/* The type is the earliest that holds all of the stream's state, unless it is for Valkey. */
struct rdb_kind rdb_stream_kind(const struct rdb_value *v);
bool rdb_stream_write(struct rdb_encoder *out, struct rdb_writer *w);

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
extern const struct rdb_loader rdb_stream_loader;
