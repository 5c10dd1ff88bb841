/* Bounds the connections that a server has closed but whose peers have not. Each of them would
 * otherwise hold an entry of the connection table for TCP_ORPHAN_MS. Owner: one lcore. */
#pragma once
#include "flow.h"
#include "stream.h"

#define TCP_LINGERING_MAX 32

/* A zeroed set is empty. It holds no references, so it needs no cleanup. */
struct tcp_lingering {
    unsigned count;
    struct flow_tuple tuples[TCP_LINGERING_MAX]; /* oldest first; some may have ended */
};

/* Closes a TCP stream without TLS and adds it to the set. If the set is full, resets its oldest
 * connection. */
void tcp_lingering_close(struct tcp_lingering *set, struct stream *s);
