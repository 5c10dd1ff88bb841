/* The connections of a dead node whose port nobody else can use: a file in `dir`, until the next
 * node tells the peers. It is there only between the two. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "tcp_orphan.h"

#define ORPHAN_FILE "connections.left"

/* At most max of them, and the file is gone; NULL, *count 0: there is none, or it is of another
 * version. Any content is fine. The caller frees. */
struct tcp_orphan *orphan_file_take(const char *path, uint32_t max, uint32_t *count);

/* next(arg, &left) gives them one by one. Without any there is no file. */
void orphan_file_write(const char *path, bool (*next)(void *arg, struct tcp_orphan *left),
                       void *arg);
