/* Receive window autotuning. The window bounds a connection's unread and out-of-order data. It
 * starts at TCP_RX_WINDOW, which is enough for any short path. On a long path it grows to twice the
 * bytes that the application read in one RTT, up to TCP_RX_WINDOW_MAX. A slow sender therefore
 * keeps the initial window, and a connection on a short path never gets a struct tcp_window. The
 * window shrinks if more data is unread at the end of an RTT than was read during it, or if the
 * engine's receive memory is half full.
 *
 * The RTT is the minimum since the transfer began, so that a queue caused by our own window is not
 * mistaken for a longer path. It is measured with timestamps. Without them it is the sender-side
 * RTT, or the time from advertising a right edge until data beyond that edge arrives.
 *
 * Owner: the engine's lcore. Bound: TCP_WINDOWS connections; the entries of idle connections are
 * reused. */
#pragma once
#include <stdint.h>

struct tcp;
struct tcp_conn;
struct tcp_options;

struct tcp_window {
    uint32_t conn;   /* connection ID; 0: unused */
    uint32_t bytes;  /* current window limit */
    uint32_t target; /* bytes grows towards this as data is read, to avoid a burst */
    uint32_t rtt_us; /* 0: not known yet */
    /* Start time of the current RTT, and the read position at that time. */
    uint64_t begin_us;
    uint32_t begin_seq;
    uint32_t seen_seq;  /* read position at the last update */
    uint32_t last_read; /* bytes read in the previous RTT */
    /* An advertised right edge and the time at which it was recorded. */
    uint32_t edge, edge_us;
};

/* Updates and returns the window limit of a connection with window scaling. Call when the right
 * edge may advance. */
uint32_t tcp_window_bytes(struct tcp *t, struct tcp_conn *c);
/* Takes an RTT sample from the timestamp option of a received data segment, if it has one. */
void tcp_window_on_data(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o);
