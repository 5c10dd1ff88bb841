/* Connects the direct TAP queues (port_tap.h) to a port that DPDK's driver has opened, and decides
 * which offloads they use. Owner: the control thread. */
#pragma once
#include "port_ethdev.h"

/* Call before the driver opens the interface, and close the returned descriptor afterwards. The
 * driver's queues then have the virtio-net header, unless a secondary process is to capture
 * packets: it sees only those that pass through the driver. Returns -1 with errno set on
 * failure. */
int ethdev_tap_prepare(const struct ethdev_port *port);
/* Call after the port has started. Returns false, with errno set, on failure. */
bool ethdev_tap_attach(struct ethdev_port *port);
/* Call before the port stops. Leaves a persistent interface without offloads, because its next
 * user may not expect them. */
void ethdev_tap_detach(struct ethdev_port *port);
