/* Stores the connections of a crashed node in case the guard process cannot reopen the port. The
 * file is in `dir` and exists only until the next node starts and resets those connections. Another
 * program's file of that name is neither deleted nor overwritten. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "tcp_orphan.h"

#define ORPHAN_FILE "connections.left"

/* Reads at most max records and deletes the file. Accepts any content. Returns NULL, with *count 0,
 * if the file is missing, has no records or is of another version. The caller frees the array. */
struct tcp_orphan *orphan_file_take(const char *path, uint32_t max, uint32_t *count);

/* Writes the records that next() produces until it returns false. Creates no file if there are
 * none. */
void orphan_file_write(const char *path, bool (*next)(void *arg, struct tcp_orphan *left),
                       void *arg);
