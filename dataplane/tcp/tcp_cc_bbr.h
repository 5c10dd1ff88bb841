/* BBR congestion control (draft-ietf-ccwg-bbr, with the gains and the gain cycle of version 1). It
 * derives the pacing rate and cwnd from estimates of the bottleneck bandwidth and the minimum RTT;
 * loss alone does not reduce them. A pure step function from ACKs to cwnd and pacing rate. */
#pragma once
#include <stdint.h>
#include "tcp_rate.h"

enum tcp_bbr_mode {
    TCP_BBR_STARTUP,   /* the rate grows exponentially until the bandwidth plateaus */
    TCP_BBR_DRAIN,     /* drains the queue that STARTUP built */
    TCP_BBR_PROBE_BW,  /* paces at the bottleneck bandwidth and probes it periodically */
    TCP_BBR_PROBE_RTT, /* limits inflight to half the BDP to measure the minimum RTT */
};

struct tcp_bbr {
    uint64_t rate;         /* pacing rate in bytes per second; 0: unknown, no limit */
    uint64_t bw[2];        /* maximum delivery rate of the current and the previous period */
    uint64_t full_bw;      /* STARTUP: the bandwidth that must grow by 25% */
    uint32_t round_end;    /* data sent at this delivered count ends the round when acked */
    uint32_t round_begin;  /* delivered count at the start of this round */
    uint32_t round_lost;   /* lost_bytes - timed_out at the start of this round */
    uint32_t lost_bytes;   /* last value of tcp_bbr_ack.lost_bytes */
    uint32_t congested_ms; /* time of the last queue or loss signal */
    uint32_t rounds;       /* round counter */
    uint32_t period_round; /* round in which the period of bw[0] began */
    uint32_t min_rtt_us;   /* 0: unknown */
    uint32_t min_rtt_ms;   /* time at which min_rtt_us was measured */
    uint32_t phase_us;     /* PROBE_BW: start time of this phase */
    uint32_t probe_end_ms; /* PROBE_RTT: earliest end time */
    uint32_t probe_rounds; /* PROBE_RTT: lasts at least until rounds exceeds this */
    uint32_t cwnd_bytes;   /* PROBE_RTT: cwnd to restore */
    uint8_t mode;          /* enum tcp_bbr_mode */
    uint8_t phase;         /* PROBE_BW: index in the gain cycle */
    uint8_t late_acks;     /* consecutive RTT samples above the delay threshold */
    uint8_t full_rounds;   /* STARTUP: rounds without bandwidth growth */
    bool congested;        /* congested_ms is recent */
    bool full;             /* the pipe was filled once: STARTUP is over */
    bool idle;             /* restarting from idle */
    bool probe_timed;      /* PROBE_RTT: probe_end_ms is set */
    struct {               /* saved at the start of a recovery, for undo */
        uint64_t rate;
        uint32_t congested_ms;
        bool congested;
    } before;
};

struct tcp_bbr_ack {
    struct tcp_rate_sample sample;
    uint32_t pipe; /* bytes in flight now */
    uint32_t mss;
    uint32_t lost_bytes; /* total retransmitted bytes; wraps */
    uint32_t timed_out;  /* the part of lost_bytes that followed an RTO */
    uint64_t now_us;
    bool recovering; /* loss recovery is in progress */
};

/* The initial pacing rate is derived from cwnd_bytes and srtt_us (0 if unknown). seed randomizes
 * the gain cycle, so that connections on one bottleneck do not probe it simultaneously. */
void tcp_bbr_init(struct tcp_bbr *b, uint32_t cwnd_bytes, uint32_t srtt_us, uint32_t seed);
/* Call when nothing is in flight. Returns the cwnd for the restart from idle. */
uint32_t tcp_bbr_restart(struct tcp_bbr *b, uint32_t cwnd_bytes);
/* Saves the state for tcp_bbr_undo() at the start of a recovery. */
void tcp_bbr_recover(struct tcp_bbr *b);
/* Undoes a spurious recovery. Retransmissions up to the given totals no longer count as losses. */
void tcp_bbr_undo(struct tcp_bbr *b, uint32_t lost_bytes, uint32_t timed_out);
/* Processes an ACK and returns the new cwnd. */
uint32_t tcp_bbr_acked(struct tcp_bbr *b, uint32_t cwnd_bytes, const struct tcp_bbr_ack *a);
/* Returns the send quantum in bytes: about 1 ms at the pacing rate, and at least two segments. */
uint32_t tcp_bbr_quantum(const struct tcp_bbr *b, uint32_t mss);
