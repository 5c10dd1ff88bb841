/* The remote end of a replication link: a minimal TCP client on the port of lcore 0. It
 * acknowledges and discards what it receives, and never retransmits. One per process.
 *
 * Owner: lcore 0. */
#pragma once
#include "engine_node.h"

#define ENGINE_PEER_SEGMENT_BYTES (CLIENTS_MTU - 52)

struct engine_peer {
    const struct clients_options *clients; /* it shares their first address */
    struct port_queue inner;               /* the port's own rx and tx */
    uint16_t port, node_port;
    uint32_t hash, seq, ack, ts_echo;
    uint32_t window_end; /* of the node's receive window; 0 until the node has answered the SYN */
    uint8_t window_scale;
    uint8_t due_flags; /* of the next segment; 0: none is due. PSH follows the handshake. */
    uint64_t received; /* bytes of payload */
};

/* Diverts the peer's segments from the port's tx. The caller replaces the port's rx. Call it before
 * the lcores start. */
struct engine_peer *engine_peer_attach(struct engine_node *n, uint16_t node_port);
/* Writes the next segment into an empty mbuf, and clears due_flags. */
void engine_peer_write(struct rte_mbuf *m, uint8_t flags, struct slice payload);
