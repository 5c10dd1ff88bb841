/* Clients that append unique numbers to one list for each tag, and read the lists. The reply to an
 * append gives its position, so the history can be checked for linearizability without a search. */
#pragma once
#include "world.h"

/* Starts the clients. They run while *active is true, and count themselves in *running. */
void lists_start(const bool *active, unsigned *running);
/* Appends to every list. Returns NULL, or the first reply that was no success. */
const char *lists_probe(void);
/* Checks the history against the lists as they are now, within allowed_loss. No client may run. */
void lists_check(void);
/* Sends a few requests to the node, without the usual pauses. Any thread may call it. */
void lists_rush(const struct server *n);
/* Returns true if the node has acknowledged an append. */
bool lists_append_at(const struct server *n);
