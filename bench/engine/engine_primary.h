/* A simulated primary, for timing the lcore that receives a replica's stream. It sends the commands
 * on standard input to lcore 0, in full bursts of full segments. That lcore leaves each apply batch
 * to lcore 1, and its clock stops meanwhile, as if there were arbitrarily many other lcores.
 * Prints a line as in engine_samples.h for each megabyte, with log_receiver. One per process.
 *
 * Owner: lcore 0. */
#pragma once
#include "engine_node.h"

/* Makes the node a replica and starts its lcores, without their clients. Returns once the node has
 * applied all input. Exits with a message if the link fails. */
void engine_primary_run(struct engine_node *n);
