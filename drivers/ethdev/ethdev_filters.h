/* RX filters of a port: the node's MAC, multicast groups and VLAN. These calls can block. */
#pragma once
#include "port_ethdev.h"

/* Fills port->group with the multicast groups that IPv6 neighbour discovery needs. ip6 is the
 * node's address or ""; floating is the value of floating-ip. */
void ethdev_groups_init(struct ethdev_port *port, const char *ip6, const char *floating,
                        const struct networks *networks);
/* Applies a new floating-ip list, and reprograms the device if its groups change. */
void ethdev_groups_follow(struct ethdev_port *port, const char *floating);
/* Programs the filters; call after every start of the device. The first call may set
 * port->info.mac. Returns false with a message in err on failure. */
bool ethdev_filters_set(struct ethdev_port *port, char *err);
