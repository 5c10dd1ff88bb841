/* Every bound of the TCP engine, and what happens there. The bounds that an operator sets stand in
 * struct tcp_config. */
#pragma once

/* --- connections ---
 * conns_max reached: the oldest TIME-WAIT entry is recycled; without one a SYN is dropped
 * (conns_full) and tcp_connect() returns NULL. TIME-WAIT may hold half of conns_max, then its
 * oldest goes. */

/* More: tcp_listen() returns false. */
#define TCP_LISTENERS_MAX 16

/* --- handshake (RFC 6298, 2.1 and 5.7; RFC 9293, 3.8.3) --- */

/* SYNs of an active open (63 s in all), then STREAM_END_TIMEOUT; SYN-ACKs of a passive one (31 s),
 * then it is forgotten. */
#define TCP_SYN_TRIES 6
#define TCP_SYN_ACK_TRIES 5
/* A cookie is good for the current and the previous period; this long after the last one was sent,
 * ACKs are no longer tried as cookies. */
#define TCP_COOKIE_PERIOD_MS 32768u
#define TCP_COOKIE_RECENT_MS 65536u

/* --- segment sizes --- */

/* Without an MSS option (RFC 9293, 3.7.1). */
#define TCP_MSS_DEFAULT 536
#define TCP_MSS_DEFAULT_IP6 1220
/* Consecutive RTOs after which a path MTU black hole is assumed (tcp_pmtu.h). */
#define TCP_PMTU_TIMEOUTS 3
/* Time before a lowered MSS is raised (RFC 1191, 6.3; RFC 8201, 4). */
#define TCP_PMTU_RAISE_MS 600000u
/* Smaller offers and path MTUs count as this: no flood of tiny segments. */
#define TCP_MSS_FLOOR 216
/* Some cards refuse to cut frames into smaller pieces (Intel X710). */
#define TCP_TSO_MSS_MIN 256
/* Payload of one large frame, below the 64 KB of an IP packet. */
#define TCP_TSO_BYTES_MAX 65280u
/* Ports that take less have no large frames: each must hold a segment, also of the largest MTU. */
#define TCP_TSO_BYTES_MIN 16384u
/* Sent per tcp_flush() by one connection, and by all; the rest waits its turn, so that what has
 * arrived meanwhile is looked at. Less on a slow port (PORT_SLOW). */
#define TCP_FLUSH_BYTES_MAX 65536u
#define TCP_FLUSH_ALL_BYTES_MAX (4 * TCP_FLUSH_BYTES_MAX)
#define TCP_FLUSH_SLOW_BYTES_MAX 8192u
/* A remainder of this size follows a large frame in the same flush, so that the peer can read the
 * reply in one system call. */
#define TCP_FLUSH_TAIL_BYTES 8192u

/* --- retransmission (RFC 6298) --- */
#define TCP_RTO_INITIAL_MS 1000
#define TCP_RTO_AFTER_SYN_LOSS_MS 3000
/* Below the RFC's 1 s, as kernels have it: request and reply over a LAN. */
#define TCP_RTO_MIN_MS 200
#define TCP_RTO_MAX_MS 60000
/* Granularity G of the timers. */
#define TCP_CLOCK_US 1000
/* RFC 9293 wants at least 100 s. */
#define TCP_USER_TIMEOUT_DEFAULT_S 300
#define TCP_DUP_ACKS 3
/* Of the sender's scoreboard: room begins small and doubles; SACK blocks that do not fit are
 * ignored (resent if lost). */
#define TCP_PIECES_FIRST 12
#define TCP_PIECES_MAX 768
/* A tail probe leaves after two round trips and this, at the earliest. */
#define TCP_PROBE_MARGIN_MS 2
/* More for a segment alone, whose ACK the peer may delay: by 40 ms where it runs Linux. RFC 8985
 * has 200, which is hardly less than the timeout; who delays longer gets one needless probe. */
#define TCP_PROBE_ALONE_MS 50
/* Recoveries after which a reordering window that D-SACKs have widened is as narrow as at first
 * (RFC 8985, 6.2, step 4). */
#define TCP_REORDER_PERSIST 16
/* RFC 6928 */
#define TCP_INITIAL_SEGMENTS 10
#define TCP_CWND_MAX (1u << 30)

/* --- acknowledgements --- */

/* RFC 1122 allows 500. */
#define TCP_DELAYED_ACK_MS 40
/* Per connection and period (RFC 5961, 7); more are not sent. */
#define TCP_CHALLENGE_ACKS_MAX 10
#define TCP_CHALLENGE_PERIOD_MS 1000
/* Connections that one flush tells of a duplicate (RFC 2883); further ones just get an ACK. */
#define TCP_DSACKS 128
/* A TS.Recent older than this is void (RFC 7323, 5.5). */
#define TCP_PAWS_IDLE_MS (24u * 86400u * 1000u)
/* A segment without the timestamps that were negotiated is taken as if it had none (RFC 7323, 3.2
 * would drop it): peers and middleboxes exist that leave them out. */

/* --- receiving --- */

/* Kept from one step of a round to the next; more are freed at once. */
#define TCP_SPARE_MBUFS_MAX 64
/* The window is full when less than this part of it is missing. */
#define TCP_RX_WINDOW_STEPS 64

/* Unread and out-of-order bytes of one connection: the window never offers more. The second is for
 * long paths (tcp_window.h): Linux's senders keep 4 MB in flight at most (tcp_wmem), and some
 * more may wait behind a loss. */
#define TCP_RX_WINDOW (1u << 20)
#define TCP_RX_WINDOW_MAX (6u << 20)
#define TCP_RX_SCALE 7
/* Connections whose windows may grow; a further one looks at so many of them for one that has
 * received nothing for that long. */
#define TCP_WINDOWS 256
#define TCP_WINDOW_TRIES 8
#define TCP_WINDOW_REST_US 2000000u
/* TCP_RX_WINDOW brings 4 Gbit/s and more where a round trip is shorter. */
#define TCP_WINDOW_SHORT_US 2000u
/* Longer ones count as this: who wants a larger window has to send half of the last one within it. */
#define TCP_WINDOW_RTT_MAX_US 1000000u
/* A window is at most 1/4 of what is left of rx_memory_bytes. */
#define TCP_RX_WINDOW_SHARE 4
/* Unread mbufs of one connection; in-order data is dropped beyond (rx_memory_drops). */
#define TCP_RX_MBUFS_MAX 8192
/* All connections together hold at most 1/2 of the port's mbufs. From there on what arrives in order
 * is copied out of them (tcp_copy.h). */
#define TCP_RX_POOL_SHARE 2
/* With several lcores, 1/4 of that share is divided among the engines that the pool's lcore forwards
 * to. The share therefore also holds if one queue receives the packets of all lcores. */
#define TCP_RX_FORWARDED_SHARE 4
/* Separate pieces out of order, and mbufs in them, of one connection: the newest segment is dropped
 * beyond (ooo_drops). Room for pieces begins small and doubles. */
#define TCP_OOO_RUNS_MAX 1024
#define TCP_OOO_RUNS_FIRST 8
#define TCP_OOO_MBUFS_MAX 8192
/* Out-of-order data may use 3/4 of rx_memory_bytes, so that the segment that fills the gap always
 * finds room; when even that fails the connection's out-of-order data is given up. From 3/4 of the
 * mbufs on it is copied out of them, too. */
#define TCP_OOO_SHARE_NUM 3
#define TCP_OOO_SHARE_DEN 4

/* --- endings --- */
#define TCP_TIME_WAIT_MS 60000u
/* Closed by the user and without progress for this long, or in FIN-WAIT-2: reset.
 * Data that comes there resets at once. */
#define TCP_ORPHAN_MS 60000u
/* Unanswered, a third of the idle time apart; then STREAM_END_TIMEOUT. */
#define TCP_KEEPALIVE_PROBES 3
/* Connections per tcp_timers() that are looked at when a setting or an address has changed. */
#define TCP_SWEEP 64

_Static_assert(TCP_TSO_BYTES_MAX + 120 < 65536, "headers must fit beside the payload");
_Static_assert(TCP_RTO_MAX_MS >= 60000, "RFC 6298, 2.5");
_Static_assert(TCP_RTO_MAX_MS <= 65535, "struct tcp_rtt keeps it in 16 bits");
_Static_assert(TCP_DELAYED_ACK_MS < TCP_RTO_MIN_MS, "our ACK must come before the peer's timeout");
_Static_assert(TCP_RX_WINDOW_MAX >> TCP_RX_SCALE <= 65535, "the header's field must hold it");
_Static_assert(TCP_COOKIE_RECENT_MS >= 2 * TCP_COOKIE_PERIOD_MS, "as long as a cookie is good");
