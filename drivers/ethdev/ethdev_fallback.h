/* Moves a TX offload to software, until the node restarts, once the driver has refused it. An
 * offload counts as refused only if the driver takes the same packet in its plain form: segmented,
 * with all checksums and its VLAN tag, and in single mbufs where they are large enough.
 *
 * The queue's lcore, unless stated otherwise. */
#pragma once
#include "port_ethdev.h"

/* Turns the offloads in kinds (enum offload_kind) off on all queues, and logs the cause if one of
 * them was on. Returns false if none was. Any thread. */
bool ethdev_fallback_set(struct ethdev_port *port, uint32_t kinds, const char *cause);
/* Turns off the most complex offload that the packet uses. Returns false if it uses none. */
bool ethdev_fallback_blame(struct ethdev_queue *q, const struct rte_mbuf *packet);
/* Returns true if the packet was staged with an offload that has been turned off since. */
bool ethdev_fallback_covers(const struct ethdev_queue *q, const struct rte_mbuf *packet);
/* Sends the plain form of a packet that the driver has refused, and frees the packet. */
void ethdev_fallback_resend(struct ethdev_queue *q, struct rte_mbuf *packet);
/* Offers a plain copy of the packet to a device, which may be a member of the bond. Adds the mbufs
 * that the device takes to *mbufs. Returns true if it takes the whole copy. */
bool ethdev_plain_send(struct ethdev_queue *q, uint16_t device, const struct rte_mbuf *packet,
                       unsigned *mbufs);
/* Describes a packet for the log, without its contents. */
void ethdev_packet_describe(const struct rte_mbuf *packet, char text[ETHDEV_SHAPE_SIZE]);
