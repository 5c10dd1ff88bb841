/* Reads the lists of lists.h from a node's files, as a start would load them. It shares neither the
 * node's loader nor its bookkeeping, and takes no simulated time. */
#pragma once
#include "world.h"

enum crash {
    AFTER_KILL,     /* the page cache survives */
    AFTER_POWER_CUT /* the worst outcome that the disk allows */
};

/* These replace `list` with its values, of DIGITS characters each. They return NULL, or why the
 * files do not load; that text is valid until the next call. Missing files are an empty list. */
const char *stored_in_aof(const struct server *n, enum crash crash, unsigned tag,
                          struct text *list);
const char *stored_in_rdb(const struct server *n, enum crash crash, unsigned tag,
                          struct text *list);
/* Returns the text of nodes.conf until the next call, or NULL if there is no such file. */
const char *stored_nodes_conf(const struct server *n, enum crash crash);
