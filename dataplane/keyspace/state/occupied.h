/* Skipping the slots that have no keys. Any thread. */
#pragma once
#include <stdint.h>

struct keyspace;

/* Returns the first slot from `from` on that has keys, or end if none below end has. end is a
 * multiple of 64, like the end of every database. */
uint32_t ks_slot_next(const struct keyspace *k, uint32_t from, uint32_t end);
