/* How much a connection may have unread and out of order. All begin with TCP_RX_WINDOW, which fills
 * every short path. On a long one the window grows to twice of what its user has read in one round
 * trip, up to TCP_RX_WINDOW_MAX. So it is earned by bytes that came and were read at that rate: who
 * sends slowly, or on a short path, keeps the first one, and never has a struct tcp_window. It
 * falls back when more lies unread at the end of a round trip than was read in it, and when the
 * memory of all connections is half full.
 *
 * The round trip is the shortest one since the transfer began, so that a queue which our window
 * fills does not look like a longer path. The peer's timestamps tell it; without them our own
 * segments have, or a window's worth of data does: what lies beyond an edge was sent after the peer
 * had heard of it.
 *
 * Owner: the engine's lcore. Bound: TCP_WINDOWS connections, those that rest make room. */
#pragma once
#include <stdint.h>

struct tcp;
struct tcp_conn;
struct tcp_options;

struct tcp_window {
    uint32_t conn;   /* whose it is; 0: nobody's */
    uint32_t bytes;  /* what the window may be now, */
    uint32_t target; /* and where it grows to, by as much as is read: no burst answers it */
    uint32_t rtt_us; /* 0: not known yet */
    /* This round trip: when it began, and how far the user had read then. */
    uint64_t begin_us;
    uint32_t begin_seq;
    uint32_t seen_seq;  /* how far at the last look */
    uint32_t last_read; /* bytes, in the round trip before */
    /* An edge that the peer was told of, and when. */
    uint32_t edge, edge_us;
};

/* Of a connection with window scaling, to be asked when its edge may move. */
uint32_t tcp_window_bytes(struct tcp *t, struct tcp_conn *c);
/* Data has come on a connection whose window may grow; o: if it has timestamps. */
void tcp_window_on_data(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o);
