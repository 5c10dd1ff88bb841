/* A snapshot by way of a file, for replicas that must know a payload's length before it begins: a
 * helper thread writes it into a file without a name in the working directory, then reads it back
 * for all of them, as fast as the slowest takes it. So little of it is in memory at any time, and a
 * node that dies leaves nothing behind.
 *
 * Owner: the lcore that started it, until replica_spool_end(); from then on it goes by itself. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "byte_chain.h"
#include "worker.h"

struct replica_spool;
struct snapshot_news;

/* payload stands at the snapshot's first byte and is taken over. NULL: no thread, no memory. */
struct replica_spool *replica_spool_start(struct node *node, const struct chain_reader *payload);
/* The snapshot has so many bytes; ok false: it has failed. news is posted to the control thread
 * when the file is there, as COMPLETE with a payload, or as FAILED. */
void replica_spool_end(struct replica_spool *s, bool ok, uint64_t end, struct snapshot_news *news);
/* No lcore runs any more: waits for the threads. Those whose snapshot has ended post its news. */
void replica_spools_stop(struct node *node);
