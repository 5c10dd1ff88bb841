/* Detects and recovers a TX queue of a NIC that makes no progress.
 *
 * rte_eth_tx_burst() reports a full ring, a packet that it will never take and a hung device in the
 * same way. When a packet has waited for 20 ms, the lcore therefore probes the queue with plain
 * copies of it (ethdev_fallback.h), and then drops it. If the queue takes them in three
 * probes in a row, the offload is to blame. If it takes nothing, the lcore reports that to the
 * monitor thread.
 *
 * The monitor thread resets the device if such reports continue for seconds while the link is up
 * and no pause frames arrive, or for much longer if the device does not count them. It also follows
 * the device's counters, which show a hung device before its ring is full, and a driver that drops
 * packets silently.
 *
 * A healthy burst costs one counter update. */
#pragma once
#include "port_ethdev.h"

/* The queue's lcore: the driver has taken this many packets. */
static inline void ethdev_watchdog_sent(struct ethdev_queue *q, uint16_t count)
{
    __atomic_store_n(&q->tx_packets, q->tx_packets + count, __ATOMIC_RELAXED);
}

/* The queue's lcore: the driver has not taken this packet. Returns true if it has been freed. */
bool ethdev_watchdog_blocked(struct ethdev_queue *q, struct rte_mbuf *packet);
/* The monitor thread, after it has read the link. */
void ethdev_watchdog_poll(struct ethdev_port *port);
