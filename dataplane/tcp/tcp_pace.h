/* Pacing: a connection whose congestion control gives a rate (BBR) sends about a millisecond of it
 * at a time, and waits for its next turn in a wheel of its own, finer than that of the timers. No
 * system call, and nothing for those who are not paced.
 *
 * struct tcp_pace is made when a connection first has whole segments to send, and what it must know
 * of data in flight only lives as long as that; TCPF_PACED is set meanwhile. */
#pragma once
#include <stdint.h>
#include "tcp_cc_bbr.h"
#include "tcp_rate.h"

struct tcp;
struct tcp_conn;

#define TCP_PACE_SLOTS 256u
/* A slot, as a power of two: 64 us. Who has to wait for more than all slots asks again there. */
#define TCP_PACE_SLOT_SHIFT 6

struct tcp_pace_wheel {
    uint64_t tick; /* slots before it are empty */
    uint32_t count;
    uint32_t head[TCP_PACE_SLOTS]; /* connections by number */
    uint64_t used[TCP_PACE_SLOTS / 64];
};

struct tcp_pace {
    struct tcp_bbr bbr;
    struct tcp_rate rate;
    uint64_t due_ns;     /* when the next bytes may leave */
    uint32_t resent;     /* bytes, from the beginning; wraps; */
    uint32_t timed_out;  /* of these after a timeout */
    uint32_t free_bytes; /* that may leave besides: the first window after a pause */
    uint32_t next, prev; /* in the slot */
    uint16_t slot;       /* + 1; 0: does not wait */
};

/* Pure: how many bytes may leave now, whole segments; 0: none before due_ns. */
uint32_t tcp_pace_budget(const struct tcp_pace *p, uint64_t now_ns, uint32_t mss);
/* Pure: bytes have left. */
void tcp_pace_take(struct tcp_pace *p, uint64_t now_ns, uint32_t bytes);

/* c, whose congestion control is BBR, is about to send up to unsent bytes: how many may leave. */
uint32_t tcp_pace_begin(struct tcp *t, struct tcp_conn *c, uint32_t unsent);
/* The rest are for connections with TCPF_PACED. */

/* len bytes have just left, new data (up to snd_max) or old. */
void tcp_pace_sent(struct tcp *t, struct tcp_conn *c, uint32_t len, bool fresh);
/* It has sent what it may now; more: there is more. */
void tcp_pace_after(struct tcp *t, struct tcp_conn *c, bool more);
/* An ACK was taken in; una: what snd_una was. */
void tcp_pace_acked(struct tcp *t, struct tcp_conn *c, uint32_t una);
/* For any connection: a recovery begins; and it was needless. */
void tcp_pace_recover(struct tcp_conn *c);
void tcp_pace_undo(struct tcp_conn *c);

/* The connection ends. */
void tcp_pace_free(struct tcp *t, struct tcp_conn *c);
/* Those whose turn has come are flushed next. */
void tcp_pace_turn(struct tcp *t);
/* When the next turn comes; UINT64_MAX: nobody waits. */
uint64_t tcp_pace_next_us(const struct tcp_pace_wheel *w);
