/* A Bloom filter as RedisBloom's module value. Version 4 is written, and versions 1 to 4 are read.
 * These are operations of struct object_type. */
#pragma once
#include "rdb_loader.h"

#define BLOOM_TYPE_NAME "MBbloom--"

bool rdb_bloom_write(struct rdb_encoder *e, struct rdb_writer *w);
extern const struct rdb_loader rdb_bloom_loader;
