/* A shared interface as port queues (ADR 56). The lcores divide the interface's RX queues among
 * themselves, and each transmits through its own packet socket, so their numbers are independent.
 * Transmitted packets pass through the interface's qdisc, and use its checksum offload and TSO.
 *
 * The functions are those of port_open.h, and belong to the same threads. */
#pragma once
#include "port_open.h"

struct host_watch;
struct shared_interface;
struct shared_port;

/* Borrows the interface. Returns NULL with the cause in err. */
struct shared_port *shared_port_open(struct shared_interface *interface, const struct eal *eal,
                                     char err[PORT_ERROR_SIZE]);
void shared_port_close(struct shared_port *port);
struct port_queue *shared_port_queue(struct shared_port *port, int index);
struct capture_hook *shared_port_capture_hook(struct shared_port *port, int index);
/* Returns the port's watcher, whose thread the caller starts. */
struct host_watch *shared_port_watch(struct shared_port *port);
void shared_port_poll(struct shared_port *port);
struct port_link shared_port_link(const struct shared_port *port);
void shared_port_stats(struct shared_port *port, struct port_stats *stats);
struct port_bursts shared_port_bursts(const struct shared_port *port);
