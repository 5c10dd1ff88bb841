/* The node's part in a bond: announcing its addresses after a failover, and the INFO fields. */
#pragma once
#include <stdint.h>
#include <stdio.h>

struct machine;

/* Monitor thread only. */
struct machine_bond {
    uint32_t changes; /* as last seen in struct port_bond */
    unsigned announcements_left;
    uint64_t announcement_due_us;
};

/* After a member has changed its state, has lcore 0 announce the node's addresses, so that the
 * switches learn the new path. Monitor thread, after port_poll(). */
void machine_bond_watch(void *machine, uint64_t now_us);
/* Writes the bond's INFO fields, or nothing if the port is no bond. Any thread. */
void machine_bond_info(const struct machine *m, FILE *out);
