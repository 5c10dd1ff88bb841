/* Times the AOF writer at saturation. It is paused while the clients run, and writes the backlog
 * between two samples. One per process.
 *
 * Owner: the main thread before and after the lcores run, and lcore 0 meanwhile. */
#pragma once
#include "engine_node.h"

/* Starts the paused writer. Exits with a message on failure. */
void engine_writer_start(struct node *node, const char *dir);
/* Waits until the file has the whole log. Returns the writer's total CPU time in nanoseconds. */
uint64_t engine_writer_catch_up(void);
/* Returns the kernel's share of that time, which the kernel may only sample at its ticks. */
double engine_writer_kernel_percent(void);
/* Ends the pause, so that the node can stop. */
void engine_writer_release(void);
