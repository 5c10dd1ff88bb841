/* Defragmentation of large strings. A published version never changes, so a move produces a new
 * version that shares all other chunks with the old one. Private to keyspace/. */
#pragma once
#include "bigstr.h"
#include "mover.h"

/* Examines the chunks of b from *offset on, until one move is made or the budget is used up, and
 * advances *offset. The string is done when *offset reaches its length. Returns a new version with
 * the same contents and accounted size, or NULL if nothing was moved. The caller keeps its
 * reference to b. */
struct bigstr *bigstr_defrag(const struct bigstr *b, uint64_t *offset, struct mover *m);

/* Returns true if bigstr_put() takes only a few microseconds even for the last reference. */
bool bigstr_is_quick_to_free(const struct bigstr *b);
