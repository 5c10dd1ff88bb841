/* Announces the node's addresses when its path through the network has changed. */
#pragma once
#include <stdint.h>

/* Monitor thread only. */
struct machine_announce {
    uint32_t path_changes; /* as last seen */
    unsigned left;         /* announcements */
    uint64_t due_us;
};

/* Has lcore 0 announce the node's addresses after a bond's member has changed its state, and after
 * a live migration, so that the switches learn the new path. Monitor thread, after port_poll(). */
void machine_announce_watch(void *machine, uint64_t now_us);
