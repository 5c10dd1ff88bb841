/* The general workload, drawn from the command table. Clients work on a group of four keys for a
 * few dozen requests, and then leave it for good, so that no later write hides a difference between
 * copies. */
#pragma once
#include "random_command.h"
#include "world.h"

/* Starts the clients. They run while *active is true, and count themselves in *running. */
void traffic_start(const bool *active, unsigned *running);
/* Cancels the pauses between groups for a moment. Any thread may call it. */
void traffic_rush(void);

/* ---- shared with the audit ---- */

/* The DUMP of 7. */
#define TRAFFIC_PAYLOAD slice_from("\0\xc0\x07\x0a\0\x74\xcd\x48\xa2\x83\xab\xce\x92", 13)

/* Returns any of data_commands(). */
const struct command *traffic_command_draw(struct rng *rng);
/* The same, but groups with few commands get almost as many turns as those with many. */
const struct command *traffic_like_draw(struct rng *rng);
/* Returns a value for the command. Storing a large one costs as much as hundreds of commands. */
struct test_value traffic_value_draw(struct rng *rng, const struct command *like,
                                     bool may_be_large);
/* Numbers the request, and adds it to the history. */
void request_note(const char *receiver, const struct request *r);
