/* RSS of an ethdev: flows go to queues by our hash where the device can, and the stack is given no
 * hash that is not ours. What a driver says does not settle it: VFs may hash under their PF's key,
 * some cards keep their own, some hash unasked. The first frames do. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include <rte_ethdev.h>
#include "port_ethdev.h"

/* Writes into conf what the device can of hashes over the TCP 4-tuple under port->rss_key. False:
 * it cannot. */
bool ethdev_rss_configure(struct ethdev_port *port, const struct rte_eth_dev_info *dev,
                          struct rte_eth_conf *conf);
/* After the start, where it was wanted: gives the device its indirection table, and
 * info.rss_entries its value. False: the device spreads by a table that we do not know. */
bool ethdev_rss_set_reta(struct ethdev_port *port);
/* Looks at what a queue received; takes hashes that are not ours out. False: it need not look any
 * more. On the queue's lcore. */
bool ethdev_rss_verify(struct ethdev_queue *q, struct rte_mbuf **frames, uint16_t count);
