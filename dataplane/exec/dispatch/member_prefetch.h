/* Overlaps the cache misses of consecutive commands that each name one member of the same large
 * hash, set or sorted set. Tables are freed without RCU, so this needs the key's lock.
 *
 * Owner: the lcore. */
#pragma once
#include "command_hint.h"

/* The keys of the hints have been looked up. */
void member_prefetch(const struct command_hint *first, uint32_t count);
