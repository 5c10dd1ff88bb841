/* RSS for an ethdev. Where possible the device steers flows to queues with the node's key. The
 * stack must never see a hash that was computed with another key, and the driver's capabilities do
 * not guarantee this: a VF may use its PF's key, some NICs keep their own key, and some hash even
 * with RSS off. The first received frames are therefore verified in software. */
#pragma once
#include <stdint.h>
#include <rte_ethdev.h>
#include "port_ethdev.h"

/* Enables RSS over the TCP 4-tuple with port->rss_key in conf. Returns false if the device does not
 * support it. */
bool ethdev_rss_configure(struct ethdev_port *port, const struct rte_eth_dev_info *dev,
                          struct rte_eth_conf *conf);
/* Programs the redirection table (RETA) of a started device that has RSS enabled, and lowers
 * info.rss_entries to its size. Returns false on failure; the device's steering is then unknown. */
bool ethdev_rss_set_reta(struct ethdev_port *port);
/* Verifies the hashes of received frames, and clears the hash flag if the device uses another key.
 * Returns false once the queue needs no further calls. Runs on the queue's lcore. */
bool ethdev_rss_verify(struct ethdev_queue *q, struct rte_mbuf **frames, uint16_t count);
