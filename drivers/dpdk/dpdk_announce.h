/* Passes a hypervisor's request for an announcement (virtio's GUEST_ANNOUNCE) to the node.
 *
 * After a live migration, the virtio driver of DPDK 22.11 to 26.11 sends one RARP frame from EAL's
 * interrupt thread. The frame has no VLAN tag and names no IP address. The driver also uses TX
 * queue 0 after only waiting 1 ms for its lcore, which corrupts the ring if that lcore was
 * descheduled in a burst. The node therefore withholds that frame at link time, and sends its own
 * ARP and NDP announcements. The driver still acknowledges the request.
 *
 * The driver handles the request only if the port has link or RX interrupts. */
#pragma once
#include <stdint.h>

/* The driver's error message for the withheld frame. */
#define DPDK_ANNOUNCE_COMPLAINT "failed to make RARP packet"

/* Returns the number of requests so far. Any thread; the counter is relaxed and orders nothing. */
[[nodiscard]] uint32_t dpdk_announce_requests(void);
