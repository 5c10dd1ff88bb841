/* The node's VLAN (`vlan`): between the port and the stack, which sees neither tags nor the frames
 * of others. Where the port puts the tag in and takes it out itself, it is told by the mbuf's
 * fields. On the queue's lcore. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct rte_mbuf;

#define PORT_VLAN_MAX 4094

struct port_vlan {
    uint16_t id;  /* 1 ... PORT_VLAN_MAX */
    bool inserts; /* the port does */
};

/* Frames on their way out, which have room for a tag before their first byte. */
void port_vlan_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
/* Takes that back: the frames are the stack's again. */
void port_vlan_undo_insert(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
/* Frames that came in: those of the VLAN lose their tag, the others, also those without one, are
 * marked as another VLAN's, which the stack drops and counts. */
void port_vlan_strip(const struct port_vlan *vlan, struct rte_mbuf **frames, uint16_t n);
