/* Reads the connections of a dead process's TCP engine from its tcp_config.pool memory, so that the
 * peers can be reset. No thread or process may still be writing to that memory. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "ip_addr.h"

/* The window field in RSTs for a dead node; other TCP stacks ignore it. It lets a slotwire peer
 * distinguish a crash from an ordinary reset (STREAM_END_DIED). */
#define TCP_ORPHAN_WINDOW 0xdead

struct tcp_orphan {
    struct ip_addr remote, local;
    uint16_t remote_port, local_port;
    /* The peer accepts an RST only with the exact sequence number that it expects: snd_nxt, or
     * snd_una if the data in flight was lost. */
    uint32_t snd_una, snd_nxt;
    uint32_t rcv_nxt;
    uint8_t next_hop_mac[6];
    uint8_t mark; /* as in struct net_path; padding in the orphan files of older versions */
};

struct tcp;

/* Returns the required size of tcp_config.pool. */
size_t tcp_pool_bytes(uint32_t conns_max);

/* Iterates over the connections whose peers need an RST; *at must start at 0. Returns false at the
 * end. Tolerates a process that died in the middle of an update. */
bool tcp_orphan_next(const void *pool, uint32_t conns_max, uint32_t *at, struct tcp_orphan *orphan);

/* Sends a connection's pending RST from the engine of the restarted node. That engine has no state
 * for the connection, so it answers the peer's segments as a closed port does. */
void tcp_orphan_reset(struct tcp *t, const struct tcp_orphan *orphan);

/* Sends an RST to every connected peer before the engine is freed. The connections are kept, so the
 * call can be repeated. RSTs are not acknowledged; if a peer misses or challenges one, its next
 * segment shows the sequence number that it expects. */
void tcp_orphan_reset_all(struct tcp *t);
