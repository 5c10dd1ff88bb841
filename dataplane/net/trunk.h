/* VLAN tags and DSCP for a node with several networks or with marked traffic classes.
 *
 * The rest of the stack knows nothing of tags. An address identifies its network (networks.h), so
 * a frame's VLAN follows from its addresses: it is set here as the frame leaves, and checked here
 * as it arrives. On a trunk port (port_vlan.h), the tag is in the mbuf's vlan_tci in both
 * directions, and VLAN 0 means untagged.
 *
 * TCP writes a connection's class in place of the DSCP (netif_mark()). It is replaced here by the
 * configured DSCP, and selects the 802.1p priority. Frames other than TCP are sent with 0 in both.
 *
 * The functions on bytes are pure, and the guard uses them too. The others belong to the netif's
 * lcore. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "networks.h"

struct netif;
struct rte_mbuf;

/* Sets the DSCP of an outgoing untagged frame of len contiguous bytes, and returns its tag. The
 * IPv4 header checksum is not updated. */
uint16_t trunk_frame_mark(const struct networks *all, uint8_t *frame, size_t len);
/* Returns true if the frame, without its tag, may arrive in that VLAN. A network's addresses are
 * reachable only in its own VLAN. Broadcasts, router advertisements and link-local addresses belong
 * to network 0. */
bool trunk_frame_admit(const struct networks *all, const uint8_t *frame, size_t len, uint16_t vlan);

/* Marks and queues a finished frame. Takes ownership. */
void trunk_send(struct netif *n, struct rte_mbuf *m);
/* Drops and counts the frames that have arrived in the wrong VLAN. Returns how many remain. */
uint16_t trunk_receive(struct netif *n, struct rte_mbuf **frames, uint16_t count);
/* Returns true if the received frame m is in the VLAN of address a. */
bool trunk_vlan_fits(const struct netif *n, const struct rte_mbuf *m, const struct ip_addr *a);
