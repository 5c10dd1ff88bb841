/* The general workload, drawn from the command table. Clients work on a group of four keys for a
 * few dozen requests, and then leave it for good, so that no later write hides a difference between
 * copies. */
#pragma once
#include "world.h"

/* Starts the clients. They run while *active is true, and count themselves in *running. */
void traffic_start(const bool *active, unsigned *running);
/* Cancels the pauses between groups for a moment. Any thread may call it. */
void traffic_rush(void);
