/* Hashes of keys, each once: open addressing, at most three quarters full (inside keyspace/ only).
 * Owner: whoever holds the slot's lock. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct cut_set; /* NULL: empty */

bool cut_set_has(const struct cut_set *set, uint64_t hash);
/* False: out of memory, nothing was added. */
bool cut_set_add(struct cut_set **set, uint64_t hash);
void cut_set_free(struct cut_set *set);

/* Returns the set's address and size in one word, for cut_set_prefetch(). */
uint64_t cut_set_hint(const struct cut_set *set);
/* Any thread. Prefetches what cut_set_has() will read. The hint may be 0, or outdated. */
void cut_set_prefetch(uint64_t hint, uint64_t hash);
