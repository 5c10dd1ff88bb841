/* A port that is its own peer: clients (clients.h) whose next segments it hands out and whose
 * replies it swallows. It does what a good NIC does (checksums, hash), and counts what it costs
 * itself.
 *
 * Owner: the lcore that polls the queue. */
#pragma once
#include <stdint.h>
#include "clients.h"
#include "port.h"

struct rte_mempool;

struct engine_port_options {
    struct clients_options clients;
    unsigned lcores; /* each has such a port; clients.lcore is this one's */
    struct rte_mempool *pool;
    bool tls; /* the clients speak it (engine_tls.h) */
    /* The clients rest: gives them the next plan, or has them leave. */
    void (*on_idle)(void *arg);
    void *arg;
};

struct engine_port;

/* NULL: no memory, or values that do not fit a segment. */
struct engine_port *engine_port_new(const struct engine_port_options *options);
struct port_queue *engine_port_queue(struct engine_port *p);
struct clients *engine_port_clients(struct engine_port *p);
/* The clients have left: nobody is told that they rest any more. */
void engine_port_disconnect(struct engine_port *p);
/* TSC cycles inside of the port so far, but for calls in which the thread was interrupted. */
uint64_t engine_port_cycles(const struct engine_port *p);
void engine_port_free(struct engine_port *p);
