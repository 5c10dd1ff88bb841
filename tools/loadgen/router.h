/* Routes requests to the primaries of a cluster. Each server has a queue, from which its clients
 * take their pipelines, so that in an open loop a failed primary does not delay the others.
 *
 * A request keeps its due time through MOVED, ASK, temporary errors and lost connections. After a
 * lost connection it may therefore be executed twice.
 *
 * Owner: the load's lcore. Bound: an open loop stops drawing at ROUTER_BACKLOG_MAX requests more
 * than the clients can have in flight. A failed allocation fails the run. */
#pragma once
#include "keyhash.h"
#include "load.h"

#define ROUTER_BACKLOG_MAX 1000000

/* Returns false if out of memory. */
bool router_init(struct load *l);
void router_fini(struct load *l);
/* Replaces the slot map, whose entries are indexes of servers, and moves the queued requests. */
void router_map_set(struct load *l, const uint16_t owners[SLOTS]);
/* Draws the requests that are due into the queues. */
void router_draw(struct load *l);

/* Encodes the next pipeline for an idle client. Returns its number of commands, or 0. */
unsigned router_encode(struct client *c);
/* Accounts for the client's next replies. Returns true if the last one is an error that is not
 * final, because the request will be sent again. */
bool router_settle(struct client *c, unsigned replies, bool last_is_error);
/* Queues the client's unanswered requests again. */
void router_resend(struct client *c);
/* Adds the age of each outstanding request to the latencies. */
void router_ages_add(struct load *l);
