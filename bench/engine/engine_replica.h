/* A simulated replica on lcore 0, for timing the sender. Its link is paused while the clients run.
 * Between two samples, the lcore does nothing but send the backlog, as a saturated sender would.
 * The replica acknowledges each burst of segments and discards their payload. One per process.
 *
 * Owner: lcore 0. The main thread must call engine_node_read_mail(), which answers the PSYNC. */
#pragma once
#include "engine_node.h"

/* Attaches the replica to the port of lcore 0. Call it before the lcores start. */
void engine_replica_attach(struct engine_node *n);
/* Call it in every loop iteration, while all clients are idle, until it returns true: the replica
 * has then acknowledged the whole log. The first call connects the replica at the log's end. */
bool engine_replica_catch_up(void);
