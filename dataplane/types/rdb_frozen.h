/* The RDB encoding of a frozen view (frozen.h), for rdb_encode.c. */
#pragma once
#include "rdb_value.h"

uint8_t rdb_frozen_type(const struct rdb_value *v);
/* Writes the bytes that precede the next item's strings, and stores the item in e->item. After
 * FROZEN_END, the groups of a stream remain to be written from the view's copy. */
enum frozen_step rdb_frozen_next(struct rdb_encoder *e, struct rdb_writer *w);
