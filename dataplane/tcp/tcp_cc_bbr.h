/* BBR: how fast and how much to send by a model of the path, its bottleneck's rate and its shortest
 * round trip (draft-ietf-ccwg-bbr; the gains and the cycle are version 1's). Losses alone do not
 * slow it down. A pure step function: what an acknowledgement told in, window and rate out. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "tcp_rate.h"

enum tcp_bbr_mode {
    TCP_BBR_STARTUP,   /* the rate more than doubles each round trip, until it does not help */
    TCP_BBR_DRAIN,     /* the queue that this has built empties */
    TCP_BBR_PROBE_BW,  /* as fast as the bottleneck; now and then a little more, then less */
    TCP_BBR_PROBE_RTT, /* half as much in flight, so that the shortest round trip shows */
};

struct tcp_bbr {
    uint64_t rate;         /* bytes per second that may leave; 0: unknown, no limit */
    uint64_t bw[2];        /* the highest delivery rate of this period and of the last one */
    uint64_t full_bw;      /* STARTUP: what has to be exceeded by a quarter */
    uint32_t round_end;    /* a round trip ends when what left at this count is delivered */
    uint32_t round_begin;  /* what had been delivered when this one began */
    uint32_t round_lost;   /* and lost, but for timeouts */
    uint32_t lost_bytes;   /* as last told */
    uint32_t congested_ms; /* when the path last showed a queue, or a loss, */
    uint32_t rounds;       /* so far */
    uint32_t period_round; /* when this period of bw began */
    uint32_t min_rtt_us;   /* 0: unknown */
    uint32_t min_rtt_ms;   /* when it was measured */
    uint32_t phase_us;     /* PROBE_BW: when this phase began */
    uint32_t probe_end_ms; /* PROBE_RTT: its end, */
    uint32_t probe_rounds; /* not before there were more rounds than these, */
    uint32_t cwnd_bytes;   /* and the window before it */
    uint8_t mode;          /* enum tcp_bbr_mode */
    uint8_t phase;         /* of PROBE_BW */
    uint8_t late_acks;     /* in a row, by more than a queue of ours explains */
    uint8_t full_rounds;   /* STARTUP: that have brought nothing */
    bool congested;        /* if it did not long ago */
    bool full;             /* the bottleneck's rate was reached once */
    bool idle;             /* nothing was in flight when the last data left */
    bool probe_timed;      /* PROBE_RTT: probe_end_ms is set */
    struct {               /* as it was before the last recovery */
        uint64_t rate;
        uint32_t congested_ms;
        bool congested;
    } before;
};

struct tcp_bbr_ack {
    struct tcp_rate_sample sample;
    uint32_t pipe; /* bytes in flight now */
    uint32_t mss;
    uint32_t lost_bytes; /* sent again, from the beginning; wraps; */
    uint32_t timed_out;  /* of these after a timeout */
    uint64_t now_us;
    bool recovering; /* a loss is being repaired */
};

/* cwnd_bytes leave in the first round trip of srtt_us (0: unknown); seed: connections that share a
 * bottleneck should not probe it at the same time. */
void tcp_bbr_init(struct tcp_bbr *b, uint32_t cwnd_bytes, uint32_t srtt_us, uint32_t seed);
/* Nothing is in flight before the next data leaves. The window for that. */
uint32_t tcp_bbr_restart(struct tcp_bbr *b, uint32_t cwnd_bytes);
/* A recovery begins. */
void tcp_bbr_recover(struct tcp_bbr *b);
/* It was needless: of lost_bytes and timed_out, as they are now, the path has lost nothing. */
void tcp_bbr_undo(struct tcp_bbr *b, uint32_t lost_bytes, uint32_t timed_out);
/* The new window. */
uint32_t tcp_bbr_acked(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a);
/* Bytes that leave at once: about a millisecond of the rate, whole segments. */
uint32_t tcp_bbr_quantum(const struct tcp_bbr *b, uint32_t mss);
