/* What an lcore has instead of a DPDK port with `nic kernel`: a queue that never receives and whose
 * link is down. The lcore's own TCP/IP stack stays dormant on it, so that the loop needs no branch
 * for this mode. It works without EAL. Owner: that lcore. */
#pragma once
#include "port.h"

struct rte_ring;

/* Returns NULL if memory or a file descriptor is lacking. */
struct port_queue *no_port_new(void);
/* Returns an empty ring for the lcore's steered packets, which lives as long as the queue. */
struct rte_ring *no_port_ring(struct port_queue *queue);
/* Accepts NULL. */
void no_port_free(struct port_queue *queue);
