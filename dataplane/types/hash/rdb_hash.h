/* The RDB operations of hashes (object_type.h). The formats with field TTLs are:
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
#include "rdb_loader.h"

struct rdb_kind rdb_hash_kind(const struct rdb_value *v);
bool rdb_hash_write(struct rdb_encoder *e, struct rdb_writer *w);
extern const struct rdb_loader rdb_hash_loader;
