/* The load on one lcore's port. Without a rate, each client sends again as soon as it has its
 * replies. With a rate, the loop is open: pipelines arrive as a Poisson process in virtual time,
 * whatever the node does. An arrival that finds all connections busy waits for one.
 *
 * Owner: the simulated core of that lcore. */
#pragma once
#include <stdint.h>
#include "engine_port.h"

/* Totals of all lcores. */
struct offered_counts {
    uint64_t batches;   /* polls of a port that returned packets */
    uint64_t waited_ns; /* with a rate: the time from arrival to reply, summed over the requests */
};

/* Intercepts the port's RX and TX. Call it before its lcore runs. */
void offered_attach(struct engine_port *port);
/* Starts the workload on the port, at that many requests per second. 0 saturates the lcore. */
void offered_start(struct engine_port *port, double rate);
struct offered_counts offered_counts(void);
