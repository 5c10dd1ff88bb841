/* Pacing for BBR. A connection sends a quantum of about 1 ms at its pacing rate, then waits in a
 * timing wheel that is finer than the one for TCP timers. Pacing needs no system call and costs
 * unpaced connections nothing.
 *
 * struct tcp_pace is allocated when a connection first has a full-sized segment to send. The rate
 * sampler's ring exists only while data is in flight; TCPF_PACED is set during that time. */
#pragma once
#include <stdint.h>
#include "tcp_cc_bbr.h"
#include "tcp_rate.h"

struct tcp;
struct tcp_conn;

#define TCP_PACE_SLOTS 256u
/* log2 of the slot width (64 us). A longer wait than the wheel covers uses the last slot and is
 * rescheduled from there. */
#define TCP_PACE_SLOT_SHIFT 6

struct tcp_pace_wheel {
    uint64_t tick; /* all earlier slots are empty */
    uint32_t count;
    uint32_t head[TCP_PACE_SLOTS]; /* connection IDs */
    uint64_t used[TCP_PACE_SLOTS / 64];
};

struct tcp_pace {
    struct tcp_bbr bbr;
    struct tcp_rate rate;
    uint64_t due_ns;     /* earliest time of the next send */
    uint32_t resent;     /* total retransmitted bytes; wraps */
    uint32_t timed_out;  /* the part of resent that followed an RTO */
    uint32_t free_bytes; /* unpaced allowance: the initial window after idle */
    uint32_t next, prev; /* links in the slot's list */
    uint16_t slot;       /* slot index + 1; 0: not in the wheel */
};

/* Returns the bytes that may be sent now, in whole segments; 0 means wait until due_ns. Pure. */
uint32_t tcp_pace_budget(const struct tcp_pace *p, uint64_t now_ns, uint32_t mss);
/* Charges sent bytes to the budget. Pure. */
void tcp_pace_take(struct tcp_pace *p, uint64_t now_ns, uint32_t bytes);

/* Call before a BBR connection sends up to unsent bytes. Starts pacing if necessary and returns the
 * budget. */
uint32_t tcp_pace_begin(struct tcp *t, struct tcp_conn *c, uint32_t unsent);
/* The next three functions require TCPF_PACED. */

/* Records len bytes as sent: new data up to snd_max if fresh, otherwise a retransmission. */
void tcp_pace_sent(struct tcp *t, struct tcp_conn *c, uint32_t len, bool fresh);
/* Call after the connection has sent what it may. If more data is pending, schedules the next
 * send. */
void tcp_pace_after(struct tcp *t, struct tcp_conn *c, bool more);
/* Feeds a processed ACK to BBR. una is snd_una before that ACK. */
void tcp_pace_acked(struct tcp *t, struct tcp_conn *c, uint32_t una);
/* Save BBR's state when a recovery starts, and restore it if the recovery was spurious. No effect
 * on other connections. */
void tcp_pace_recover(struct tcp_conn *c);
void tcp_pace_undo(struct tcp_conn *c);

/* Frees the pacing state, if any. */
void tcp_pace_free(struct tcp *t, struct tcp_conn *c);
/* Advances the wheel and queues the connections that are due for the next flush. */
void tcp_pace_turn(struct tcp *t);
/* Returns the time at which the next connection is due, or UINT64_MAX if the wheel is empty. */
uint64_t tcp_pace_next_us(const struct tcp_pace_wheel *w);
