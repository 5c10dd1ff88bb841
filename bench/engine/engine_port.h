/* A port with built-in clients (clients.h): RX returns their segments, and TX delivers the replies
 * to them. It emulates checksum and RSS offloads, and counts its own cycles.
 *
 * Owner: the lcore that polls the queue. */
#pragma once
#include <stdint.h>
#include "clients.h"
#include "port.h"

struct rte_mempool;

struct engine_port_options {
    struct clients_options clients;
    unsigned lcores; /* one port per lcore; clients.lcore is this port's */
    struct rte_mempool *pool;
    bool tls; /* the clients use TLS (engine_tls.h) */
    /* Called when the clients are idle, to give them the next plan or disconnect them. */
    void (*on_idle)(void *arg);
    void *arg;
};

struct engine_port;

/* Returns NULL if out of memory, or if a value does not fit in a segment. */
struct engine_port *engine_port_new(const struct engine_port_options *options);
struct port_queue *engine_port_queue(struct engine_port *p);
const struct engine_port_options *engine_port_options(const struct engine_port *p);
struct clients *engine_port_clients(struct engine_port *p);
/* Disconnects the clients. on_idle is not called again. */
void engine_port_disconnect(struct engine_port *p);
/* Returns the TSC cycles spent in the port, excluding calls during which the thread was
 * preempted. */
uint64_t engine_port_cycles(const struct engine_port *p);
void engine_port_free(struct engine_port *p);
/* Offers TSO as a NIC does, so the payload is still copied. The clients must be idle meanwhile. */
void engine_port_tso_set(struct engine_port *p, bool on);
