/* One connection. Owner: its lcore. Lists link connections by number (index in the pool + 1, 0 =
 * none), so that a link costs four bytes. Most connections are idle most of the time: what only
 * those need that have something to do lies beside them (struct tcp).
 *
 * Sequence space: the front of stream.out is snd_una (snd_una + 1 while our SYN is unacknowledged);
 * our FIN follows the last byte of stream.out. What lies in [snd_una, snd_max) was sent at least
 * once; board knows more, while there is more to know. Bytes [rcv_nxt - rx_bytes, rcv_nxt) lie
 * unread in the rx chain. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "check.h"
#include "flow.h"
#include "netif.h"
#include "stream.h"
#include "tcp_cc.h"
#include "tcp_options.h"
#include "tcp_rtt.h"

struct tcp;
struct tcp_ooo;
struct tcp_scoreboard;

enum tcp_state {
    TCP_CLOSED, /* killed: waits for its last callback and the end of tcp_flush() */
    TCP_SYN_SENT,
    TCP_SYN_RECEIVED,
    TCP_ESTABLISHED,
    TCP_CLOSE_WAIT,
    TCP_FIN_WAIT_1, /* the user closed; the FIN may still wait behind data */
    TCP_FIN_WAIT_2,
    TCP_CLOSING,
    TCP_LAST_ACK,
};

enum tcp_conn_flag {
    TCPF_TS = 1 << 0,         /* timestamps negotiated */
    TCPF_SACK = 1 << 1,       /* SACK negotiated */
    TCPF_SCALE = 1 << 2,      /* window scaling negotiated */
    TCPF_ACTIVE = 1 << 3,     /* opened by tcp_connect() */
    TCPF_SYN_NOW = 1 << 4,    /* a SYN or SYN-ACK is due */
    TCPF_SYN_RESENT = 1 << 5, /* it was sent more than once */
    TCPF_ACK_NOW = 1 << 6,    /* an ACK must leave with this flush */
    TCPF_ACK_LATER = 1 << 7,  /* data is not acknowledged yet; may wait for the delayed ACK */
    TCPF_FIN_WANTED = 1 << 8, /* the user closed: a FIN follows the data */
    TCPF_FIN_SENT = 1 << 9,
    TCPF_ORPHAN = 1 << 10,       /* the user is gone */
    TCPF_RESET_AT_END = 1 << 11, /* closed with unread data: RST instead of FIN */
    TCPF_FIN_KNOWN = 1 << 12,    /* the peer's FIN is at rcv_fin_seq */
    TCPF_FIN_RECEIVED = 1 << 13, /* and rcv_nxt has passed it */
    TCPF_FAST_RECOVERY = 1 << 14,
    TCPF_RTO_RECOVERY = 1 << 15,
    TCPF_RETRANSMIT_NOW = 1 << 16, /* the first lost segment, whatever the window says */
    TCPF_REORDERED = 1 << 17,      /* this path changes the order of segments */
    TCPF_CWND_LIMITED = 1 << 18,   /* whole segments left, or less than there was to send */
    TCPF_RTT_TIMING = 1 << 19,
    TCPF_PERSIST = 1 << 20,    /* the retransmission timer probes a closed window */
    TCPF_PROBE_NOW = 1 << 21,  /* a window or keepalive probe is due */
    TCPF_DSACK = 1 << 22,      /* a duplicate is to be told; which: tcp->dsacks */
    TCPF_CURSOR = 1 << 23,     /* its struct tcp_cursor, if it still has one, is at snd_max */
    TCPF_IN_FLUSH = 1 << 24,   /* stands in tcp->flush */
    TCPF_IN_DELIVER = 1 << 25, /* stands in tcp->deliver */
    TCPF_HALF_OPEN = 1 << 26,  /* counted against the backlog */
    TCPF_FORCE_ONE = 1 << 27,  /* send what fits the window, however little (override of SWS) */
    TCPF_TAIL_TIMER = 1 << 28, /* the retransmission timer sends a tail probe first */
    TCPF_IP6 = 1 << 30,        /* else both addresses are IPv4 */
    TCPF_PACED = 1 << 29,      /* cc.pace has a part in every segment and every ACK */
    TCPF_ECN = 1u << 31,       /* both sides know ECN */
};

enum tcp_event {
    TCP_EV_CONNECTED = 1 << 0,
    TCP_EV_READABLE = 1 << 1,
    TCP_EV_DRAINED = 1 << 2,
    TCP_EV_EOF = 1 << 3,
    TCP_EV_ENDED = 1 << 4,
};

enum tcp_timer {
    TCP_TIMER_RTX, /* SYN, retransmission or persist: never two of them */
    TCP_TIMER_ACK,
    TCP_TIMER_IDLE, /* keepalive; once the user has left: what is left of the connection's life */
    TCP_TIMER_COUNT
};

/* What the hash table compares; TIME-WAIT entries begin with the same. */
struct tcp_key {
    uint32_t remote4, local4; /* network byte order; both 0: IPv6, see struct tcp_addresses */
    uint16_t local_port, remote_port; /* side by side: compared as one word */
    uint32_t hash;
    uint32_t next; /* in the bucket */
};

/* Of connections over IPv6, beside the pool, at the same place as in it. */
struct tcp_addresses {
    struct ip_addr remote, local;
};

struct tcp_conn {
    struct stream stream; /* first: a stream of this engine is its connection */
    struct tcp_key key;
    uint32_t flags; /* enum tcp_conn_flag */
    uint32_t id;    /* number in the pool */

    /* What every segment touches. */
    uint32_t rcv_nxt;
    uint32_t rcv_edge; /* right edge of the window that we advertised */
    uint32_t last_ack_sent;
    uint32_t ts_recent;
    uint32_t ts_offset;
    uint32_t snd_una, snd_max;
    uint32_t snd_wnd, snd_wl1, snd_wnd_max;
    uint32_t progress_ms; /* the peer last acknowledged something new, or kept a window closed */
    struct rte_mbuf *rx_head; /* one chain, unread bytes in order; its end: tcp_rx.c */
    uint32_t rx_bytes;
    uint16_t rx_mbufs;
    uint16_t challenge_ms; /* when challenge_acks began to count */
    uint8_t state;         /* enum tcp_state */
    uint8_t snd_scale;
    uint8_t events;       /* enum tcp_event, for tcp_deliver() */
    uint8_t end_why;      /* enum stream_end */
    uint16_t mss;         /* payload and options of a segment to the peer: its offer and the path */
    uint16_t rcv_mss;     /* largest payload seen, for the delayed ACK */
    uint8_t timers_armed; /* bits of enum tcp_timer */
    uint8_t dup_acks;
    uint8_t tries; /* SYNs, window or keepalive probes without an answer */
    uint8_t challenge_acks;

    uint32_t last_rx_ms, last_tx_ms;
    uint32_t rtt_seq, rtt_start_us;
    struct net_path path;
    struct tcp_rtt rtt;
    uint32_t recover;      /* recovery ends when this is acknowledged */
    uint32_t signal_round; /* D-SACKs and marks by routers count once until this is acknowledged */
    struct tcp_cc_state cc;

    /* Timers: true deadlines; the wheel may look earlier (lazy re-arming). */
    uint32_t timer_ms[TCP_TIMER_COUNT];
    uint32_t wheel_next, wheel_prev;
    uint16_t wheel_slot; /* + 1; 0: not in the wheel */
    uint8_t keepalive_probes : 3;
    uint8_t after_burst : 1; /* the last pure ACK covered two or more segments */
    uint8_t ecn_capable : 1; /* TCPF_ECN: new data may be marked; */
    uint8_t ecn_echo : 1;    /* a mark has come, and the peer does not know yet; */
    uint8_t ecn_reduced : 1; /* the next new data tells that we send less */
    uint8_t flight_aged : 1; /* this round trip has not reached tcp_flight_most() yet */
    uint8_t reorder_steps;   /* the reordering window, in quarters of the shortest round trip */
    uint16_t retransmits;    /* stops at its end */
    uint8_t reorder_persist : 7;
    uint8_t pmtu_lowered : 1; /* has a struct tcp_pmtu */
    uint8_t cc_kind; /* enum tcp_cc */

    union {
        uint32_t rcv_fin_seq; /* with TCPF_FIN_KNOWN; */
        uint32_t window;      /* else: of its struct tcp_window in the engine, + 1; 0: none */
    };
    struct tcp_ooo *ooo;     /* NULL: nothing out of order */
    struct tcp_scoreboard *board; /* NULL: nothing SACKed, lost or sent again */
};

_Static_assert(offsetof(struct tcp_conn, stream) == 0, "container of its stream");
_Static_assert(sizeof(struct tcp_conn) <= 304, "512 bytes with its session, when idle");

static inline struct tcp_conn *tcp_conn_of(struct stream *s)
{
    return (struct tcp_conn *)s;
}

/* The most bytes that were in flight, or waited for their turn, until a whole round trip has stayed
 * below it; TCP_CWND_MAX where cwnd held some back. 0 without TCPF_CWND_LIMITED. */
static inline uint32_t *tcp_flight_most(struct tcp_conn *c)
{
    return &c->stream.own;
}
