/* The connections of an engine whose process has died, for whoever tells the peers: read out of the
 * memory that tcp_config.pool gave the engine. No other thread or process may write to it by now.
 */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "ip_addr.h"

/* The window in the resets of a dead node: there the field means nothing to anybody else. So a node
 * tells another one's death from a connection that was merely broken (STREAM_END_DIED). */
#define TCP_ORPHAN_WINDOW 0xdead

struct tcp_orphan {
    struct ip_addr remote, local;
    uint16_t remote_port, local_port;
    /* The peer takes a reset only with the number that it expects next: snd_nxt, or snd_una if what
     * was under way is lost. */
    uint32_t snd_una, snd_nxt;
    uint32_t rcv_nxt;
    uint8_t next_hop_mac[6];
};

struct tcp;

/* What tcp_config.pool must have room for. */
size_t tcp_pool_bytes(uint32_t conns_max);

/* The next connection that its peer has to hear of; *at: 0 in the beginning. False: no more. The
 * process may have died in the middle of any change. */
bool tcp_orphan_next(const void *pool, uint32_t conns_max, uint32_t *at, struct tcp_orphan *left);

/* The reset that the peer has not heard yet, by the engine of the next node, which knows nothing of
 * the connection; what the peer answers is refused like any stranger's segment. */
void tcp_orphan_reset(struct tcp *t, const struct tcp_orphan *left);

/* Of an engine that is about to be freed: resets all peers that are still connected, but keeps the
 * connections, so that it can be done again. Nobody acknowledges a reset; what a peer answers that
 * has missed it, or doubts it, tells which number it expects. */
void tcp_orphan_reset_all(struct tcp *t);
