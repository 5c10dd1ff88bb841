/* Keeps the router's slot map current. A separate connection, the probe, sends CLUSTER NODES to the
 * seed at the start. It queries the known nodes in turn, at most every 100 ms, after a redirection
 * and while a primary is unreachable or silent. A healthy cluster gets no queries.
 * Owner: the load's lcore. */
#pragma once
#include "load.h"

/* Returns false if out of memory. */
bool topology_init(struct load *l);
void topology_disconnect(struct load *l);
void topology_fini(struct load *l);
void topology_poll(struct load *l);
/* Schedules a query, because the map may be out of date. */
void topology_doubt(struct load *l);

/* Sends the query after the probe has logged in. */
void topology_request(struct client *probe);
/* Takes the next bytes of the reply. It may close the probe. */
void topology_input(struct client *probe, struct slice bytes, bool complete);
