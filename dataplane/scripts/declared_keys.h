/* Checks in constant time whether a script has declared a key, or another key in its slot.
 *
 * Owner: the run. Bound: 32 bytes for each declared key. A few keys get no index, and without
 * memory for one the keys are searched linearly. */
#pragma once
#include "command.h"
#include "script_store.h"

/* A zeroed struct is ready for use. */
struct declared_keys {
    /* Two open-addressing tables of mask + 1 cells, by key and by slot. A cell holds 1 + an index
     * into the call's keys, or 0. */
    uint32_t *cells;
    size_t mask;
    uint32_t next; /* the key that a loop over KEYS would use next */
};

/* c is the EVAL or FCALL. A lookup may build the index, which yields if c is time-sliced. */
enum script_reach declared_keys_reach(struct declared_keys *d, struct call *c,
                                      const struct key *key);
void declared_keys_free(struct declared_keys *d);
