/* The SACK scoreboard: the state of each range of unacknowledged data (RFC 2018, RFC 6675, RFC
 * 8985). Pure: the caller passes the time.
 *
 * RACK needs to know which transmissions were sent before a delivered one. Original transmissions
 * are sent in sequence order, so they need no timestamp; a retransmission records snd_max, which
 * orders it among them. A scoreboard is therefore needed only while data is SACKed, lost or
 * retransmitted.
 *
 * Bound: at most TCP_PIECES_MAX ranges, and every operation is linear in their number. A SACK block
 * that would need more is ignored, so its data counts as not received. */
#pragma once
#include <stdint.h>
#include "tcp_cc.h"
#include "tcp_limits.h"
#include "tcp_options.h"
#include "tcp_prr.h"

enum tcp_range_state { TCP_RANGE_IN_FLIGHT, TCP_RANGE_LOST, TCP_RANGE_SACKED };

/* A range starts where the previous one ends; the first starts at una. */
struct tcp_range {
    uint32_t right;
    uint32_t order;     /* if resent: snd_max at the last retransmission */
    uint32_t sent_us;   /* if resent: time of the last retransmission */
    uint32_t passed_us; /* if passed: when a later transmission was first known delivered */
    uint8_t state;      /* enum tcp_range_state */
    bool resent, passed;
};

/* The information from one ACK. tcp_scoreboard_begin() clears it. */
struct tcp_arrival {
    uint32_t bytes;         /* newly delivered by this ACK */
    uint32_t high;          /* tcp_scoreboard.high before this ACK */
    bool reordered;         /* an original transmission arrived after a later one */
    bool late;              /* an original transmission arrived that was marked lost */
    bool front_resent;      /* the cumulative ACK covered a retransmission at una */
    uint32_t front_sent_us; /* send time of that retransmission */
};

/* The current purpose of the retransmission timer while a scoreboard exists. */
enum tcp_scoreboard_wait {
    TCP_WAIT_ACK,     /* RTO or tail loss probe, as without a scoreboard */
    TCP_WAIT_REORDER, /* RACK reordering timer */
    TCP_WAIT_DSACK,   /* nothing is missing, but a D-SACK may still arrive */
};

struct tcp_scoreboard {
    struct tcp_prr prr;         /* for the current fast recovery */
    struct tcp_cc_state before; /* saved at the start of this recovery, for undo */
    bool undo;                  /* before is valid, and no loss has been proved yet */
    bool timed_out;             /* this recovery began with an RTO */
    bool probing;               /* a tail loss probe is outstanding */
    bool probe_now;             /* the probe has yet to be sent */
    bool probe_resent;          /* the probe was a retransmission */
    bool probe_apart;           /* the probe was sent at least one RTT after all other data */
    uint8_t wait;               /* enum tcp_scoreboard_wait */
    bool resume_tail;           /* TCP_WAIT_REORDER: the interrupted timer was the probe timer */
    uint32_t resume_ms;         /* TCP_WAIT_REORDER: deadline of the interrupted timer */
    uint32_t probe_end;         /* sequence number after the probe */
    uint32_t resent_count;      /* retransmissions that no D-SACK has reported */
    bool needless;              /* D-SACKs have shown all retransmissions to be spurious */
    uint32_t settled_us;        /* time since which nothing is missing (TCP_WAIT_DSACK) */

    uint32_t una, sacked_bytes, lost_bytes;
    uint32_t high;           /* end of the highest delivered original transmission */
    struct tcp_range newest; /* the most recently sent range that was delivered */
    bool newest_known;       /* newest is valid */
    struct tcp_arrival arrival;

    uint32_t count, capacity;
    struct tcp_range range[]; /* ascending up to snd_max; equal neighbours are merged */
};

/* Returns true if the block is not empty and lies within (una, max]. */
bool tcp_scoreboard_block_valid(uint32_t una, uint32_t max, struct tcp_block block);

/* Creates a scoreboard with [una, max) in flight and sent once. Returns NULL if there is no
 * memory. */
struct tcp_scoreboard *tcp_scoreboard_new(uint32_t una, uint32_t max);

/* Functions that take a double pointer may reallocate the scoreboard. */

/* Extends the scoreboard to the new data sent up to max. Call before processing an ACK and before
 * retransmitting. */
void tcp_scoreboard_begin(struct tcp_scoreboard **b, uint32_t max);
/* Applies one SACK block; ignores it if it is not within the data in flight. An acknowledgement
 * that arrives less than rtt_min_us after a retransmission is attributed to the original
 * transmission. */
void tcp_scoreboard_sack(struct tcp_scoreboard **b, struct tcp_block block, uint32_t now_us,
                         uint32_t rtt_min_us);
/* Advances the cumulative ACK to una <= max. If it stops at SACKed data, the peer has reneged, and
 * that range is marked lost. */
void tcp_scoreboard_acked(struct tcp_scoreboard **b, uint32_t una, uint32_t now_us,
                          uint32_t rtt_min_us);
/* RACK loss detection: marks a range lost if a later transmission was delivered at least reorder_us
 * ago. Returns the newly lost bytes. Sets *wait_us to the time until the next range expires, or 0
 * if none is pending. */
uint32_t tcp_scoreboard_detect(struct tcp_scoreboard **b, uint32_t now_us, uint32_t reorder_us,
                               uint32_t *wait_us);
/* Records the retransmission of [left, right). */
void tcp_scoreboard_resent(struct tcp_scoreboard **b, uint32_t left, uint32_t right,
                           uint32_t now_us);

/* Marks all undelivered data lost after an RTO. If all is true, this includes SACKed data. */
void tcp_scoreboard_mark_lost(struct tcp_scoreboard *b, bool all);
/* After tcp_scoreboard_mark_lost(): returns the original transmissions from seq on to the in-flight
 * state, because they were sent too recently to be lost. */
void tcp_scoreboard_unmark_recent(struct tcp_scoreboard **b, uint32_t seq);
/* After a spurious recovery: returns all ranges that are still marked lost to the in-flight
 * state. */
void tcp_scoreboard_undo_loss(struct tcp_scoreboard *b);
/* Finds the first lost range. Returns false if there is none. */
bool tcp_scoreboard_lost(const struct tcp_scoreboard *b, struct tcp_block *lost);
/* Finds the last range that is not SACKed. Returns false if there is none. */
bool tcp_scoreboard_tail(const struct tcp_scoreboard *b, struct tcp_block *tail);

static inline uint32_t tcp_scoreboard_max(const struct tcp_scoreboard *b)
{
    return b->count ? b->range[b->count - 1].right : b->una;
}

/* Returns the bytes in flight up to max (SetPipe in RFC 6675). */
static inline uint32_t tcp_scoreboard_pipe(const struct tcp_scoreboard *b, uint32_t max)
{
    return max - b->una - b->sacked_bytes - b->lost_bytes;
}
