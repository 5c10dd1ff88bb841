/* What commands that wait for any of several lists or sorted sets have in common. */
#pragma once
#include "aggregate.h"

/* Finds the first of the call's keys that exists. Returns false if there is none, or (*wrong) after
 * an error reply for a key of another type. */
bool block_find_any(struct call *c, enum obj_type type, struct aggregate *a, bool *wrong);
/* Waits for one of them, the last thing a handler does; inside EXEC there is none at once. */
void block_for_any(struct call *c, enum obj_type type, int64_t timeout_ms);
/* Parses "numkeys key... END [COUNT count]" from argv[first] on, where END is one of the two ends.
 * Returns false after an error reply. */
bool mpop_parse(struct call *c, uint32_t first, const char *const ends[2], bool *is_first_end,
                int64_t *count);
