/* The path MTU of a connection: ICMP "too big" (RFC 1191, RFC 8201), black hole detection (RFC
 * 2923) and the search for a larger size (after RFC 4821). Owner: the engine's lcore.
 *
 * "Too big" lowers the MSS to the reported size. TCP_PMTU_TIMEOUTS consecutive RTOs lower it to the
 * next of a few common sizes, because a router may be dropping large packets without an error.
 *
 * A lowered MSS rises step by step: after TCP_PMTU_RAISE_MS, or as soon as the connection has
 * recovered if the timeouts may have been an outage. Ordinary data is the probe. A step has
 * succeeded when a segment of the full size is acknowledged. The first RTO before that restores the
 * previous size, and the next attempt follows after TCP_PMTU_RAISE_MS. It follows immediately if
 * the size was probably not the cause: the restored size times out too, or the step had carried
 * data but no full segment. The latter is assumed only once in TCP_PMTU_RAISE_MS.
 *
 * A connection with the negotiated MSS has no state here, and the fast paths are not involved. */
#pragma once
#include <stdint.h>

struct tcp;
struct tcp_conn;

enum tcp_pmtu_state {
    TCP_PMTU_WAITING, /* keeps the MSS for TCP_PMTU_RAISE_MS */
    TCP_PMTU_READY,   /* takes the next step once nothing is being recovered */
    TCP_PMTU_RAISED,  /* has sent no segment of the new size yet */
    TCP_PMTU_PROBING, /* waits for the ACK of probe_end */
};

/* Valid while tcp_conn.pmtu_lowered is set. */
struct tcp_pmtu {
    uint32_t lowered_ms;
    uint32_t probe_end; /* while RAISED: snd_una at the start of the step */
    uint16_t mss_negotiated;
    uint16_t mss_before; /* the size before the current step */
    uint8_t state;       /* enum tcp_pmtu_state */
    bool restored;       /* the MSS was last lowered because a step failed */
    bool retried;        /* that step was repeated immediately */
};

/* Applies the MTU from an ICMP error, and retransmits the data in flight if the MSS shrinks. */
void tcp_pmtu_too_big(struct tcp *t, struct tcp_conn *c, uint32_t mtu);
/* Called for each RTO, before the retransmission. May lower the MSS. */
void tcp_pmtu_timeout(struct tcp *t, struct tcp_conn *c);
/* Called before output if c->pmtu_lowered is set. May raise the MSS. */
void tcp_pmtu_search(struct tcp *t, struct tcp_conn *c);
/* Called if c->pmtu_lowered is set, after len bytes of new data were sent. */
void tcp_pmtu_sent(struct tcp *t, struct tcp_conn *c, uint32_t len);
