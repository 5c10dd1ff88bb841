/* RDB formats of hashes with field TTLs, for rdb_encode.c and rdb_decode.c.
 *
 * - counted (Redis 7.4): the earliest expiry time (8 bytes, little endian) and the field count;
 *   then for each field its expiry, name and value. The expiry is encoded as a length: 0 for no
 *   TTL, otherwise the offset from the earliest time plus 1.
 * - compact: the earliest expiry time, then a listpack of (name, value, expiry time; 0 for no TTL).
 * - early: either of these without the earliest time, and with absolute times.
 * - Valkey 9: the field count; then for each field its name, value and expiry time (8 bytes, little
 *   endian; -1 for no TTL).
 *
 * The node writes the counted format for Redis, whatever the size of the hash, and Valkey's format
 * for Valkey. */
#pragma once
#include "rdb_value.h"

enum rdb_result rdb_hash_read_counted(struct rdb_decoder *d, struct rdb_reader *r);
enum rdb_result rdb_hash_read_compact(struct rdb_decoder *d, struct rdb_reader *r);
enum rdb_result rdb_hash_read_counted_early(struct rdb_decoder *d, struct rdb_reader *r);
enum rdb_result rdb_hash_read_compact_early(struct rdb_decoder *d, struct rdb_reader *r);
enum rdb_result rdb_hash_read_valkey(struct rdb_decoder *d, struct rdb_reader *r);

/* Return the type byte and the RDB version of a hash that has field TTLs. */
uint8_t rdb_hash_type(enum rdb_dialect dialect);
unsigned rdb_hash_version(enum rdb_dialect dialect);

/* Write an expiry time in 8 bytes, and as an offset from the earliest one. */
void rdb_hash_write_time(struct rdb_writer *w, int64_t when_ms);
void rdb_hash_write_offset(struct rdb_writer *w, int64_t when_ms, int64_t first_ms);

/* Writes the bytes that precede the next field and stores that field in e->pair. Returns false if
 * no field is left. */
bool rdb_hash_next(struct rdb_encoder *e, struct rdb_writer *w);
