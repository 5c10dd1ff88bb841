/* VLAN tagging (the `vlan` directive), between the port and the stack. The stack sees no tags and
 * processes no frames of other VLANs. If the port inserts or strips tags itself, the tag is passed
 * in the mbuf's fields. Runs on the queue's lcore.
 *
 * A trunk port carries several VLANs or priorities, which the stack chooses and checks
 * (dataplane/net/trunk.h). Each frame's tag is then in vlan_tci, in both directions and without the
 * offload flags. VLAN 0 means untagged. */
#pragma once
#include <stdint.h>
#include "networks.h"

struct rte_mbuf;

#define PORT_VLAN_MAX 4094

struct port_vlan {
    uint16_t id;                        /* 1 ... PORT_VLAN_MAX */
    bool inserts;                       /* the port has the VLAN insert offload */
    bool trunk;                         /* id may then be 0 */
    uint16_t further[NETWORKS_MAX - 1]; /* a trunk's other VLANs; 0: unused */
};

static inline bool port_vlan_used(const struct port_vlan *vlan)
{
    return vlan->id != 0 || vlan->trunk;
}

/* Tags outgoing frames. Each must have headroom for the tag. */
void port_vlan_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
/* Reverts port_vlan_insert() for frames that are returned to the stack. */
void port_vlan_undo_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
/* Strips the tag from received frames of our VLAN. All other frames, including untagged ones, are
 * marked as belonging to another VLAN, so that the stack drops and counts them. */
void port_vlan_strip(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
