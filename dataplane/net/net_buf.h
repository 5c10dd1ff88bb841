/* What net does to packet buffers: one-piece headers, cutting, replies. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct rte_mbuf;
struct netif;

/* Counts a packet buffer that could not be had. */
void net_buf_missed(struct netif *n);
/* Makes the first len bytes (or all, if there are fewer) one piece. Takes m and returns it or its
 * copy; NULL (freed, counted): no buffers. */
struct rte_mbuf *net_buf_pull(struct netif *n, struct rte_mbuf *m, uint32_t len);
/* The same, and the caller may write those bytes and keep the packet: it is not shared, and not in
 * the pool of a forwarding lcore. */
struct rte_mbuf *net_buf_own(struct netif *n, struct rte_mbuf *m, uint32_t len);
/* Cuts the packet to its first len bytes; len <= pkt_len. */
void net_buf_trim(struct rte_mbuf *m, uint32_t len);
/* Removes the first len bytes, which lie in the first buffer. */
void net_buf_skip(struct rte_mbuf *m, uint32_t len);
/* Takes a tag of VLAN 0 out, which says only how urgent the frame is (IEEE 802.1Q). False: there is
 * another one. */
bool net_buf_untag(struct rte_mbuf *m);
/* A buffer of len bytes (<= 1600) to be filled in; NULL (counted): none. */
struct rte_mbuf *net_buf_new(struct netif *n, uint32_t len);
/* Drops a packet; the caller has counted why. */
void net_buf_drop(struct rte_mbuf *m);
