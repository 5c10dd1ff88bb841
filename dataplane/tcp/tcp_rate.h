/* Delivery rate sampling for BBR (draft-ietf-ccwg-bbr, 4.1). Pure: the caller passes the time.
 *
 * Original transmissions are sent in sequence order, so a ring of bursts records their send times.
 * Retransmissions count as delivered bytes but produce no sample. The ring exists only while data
 * is in flight. */
#pragma once
#include <stdint.h>

/* When the ring is full, the last burst is extended; samples become coarser but stay valid. */
#define TCP_RATE_BURSTS 64

/* Original transmissions that were sent at about the same time. */
struct tcp_rate_burst {
    uint32_t end;          /* sequence number after the burst */
    uint32_t sent_us;      /* send time of its first segment */
    uint32_t delivered;    /* delivered count at sent_us */
    uint32_t delivered_us; /* time of the last delivery before sent_us */
    uint32_t from_us;      /* send time of that delivered data */
    bool app_limited;      /* sent while application-limited */
};

struct tcp_rate {
    struct tcp_rate_burst *bursts; /* NULL: nothing is in flight */
    uint32_t delivered;            /* total bytes; wraps */
    uint32_t delivered_us, from_us;
    uint32_t high;     /* highest delivered sequence number */
    uint32_t pause;    /* delivered count that ends the application-limited phase */
    uint32_t merge_us; /* bursts closer than this are merged */
    uint8_t first, count;
    bool pausing; /* in an application-limited phase */
};

/* The rate sample of one ACK. */
struct tcp_rate_sample {
    uint64_t rate;        /* bytes per second; 0: no sample */
    uint32_t bytes;       /* newly delivered by this ACK */
    uint32_t delivered;   /* total delivered count, including this ACK */
    uint32_t sent_at;     /* delivered count when the newest acked data was sent */
    uint32_t interval_us; /* sampling interval */
    uint32_t rtt_us;      /* 0: unknown */
    bool app_limited;
};

/* Starts sampling at seq; earlier data may already be in flight. Returns false if there is no
 * memory. */
bool tcp_rate_begin(struct tcp_rate *r, uint32_t seq, uint32_t srtt_us, uint32_t now_us);
/* Frees the ring when nothing is in flight. */
void tcp_rate_end(struct tcp_rate *r);
/* Records an original transmission up to end. idle is true if nothing else was in flight. */
void tcp_rate_sent(struct tcp_rate *r, uint32_t end, bool idle, uint32_t now_us);
/* Marks the sender as application-limited: it has no more data although cwnd allows more. pipe is
 * the number of bytes in flight. */
void tcp_rate_paused(struct tcp_rate *r, uint32_t pipe);
/* Records the delivery of a retransmission. Later send intervals start at its send time,
 * sent_us. */
void tcp_rate_resent(struct tcp_rate *r, uint32_t sent_us);
/* Returns the sample for an ACK that delivered bytes; high is the sequence number after the highest
 * delivered byte. */
struct tcp_rate_sample tcp_rate_acked(struct tcp_rate *r, uint32_t high, uint32_t bytes,
                                      uint32_t now_us);
