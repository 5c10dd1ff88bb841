/* TCP for one lcore: server and client, no lock, no clock, no thread. What a segment must do is
 * RFC 9293, 7323, 2018, 6675, 8985 (RACK-TLP), 6298, 5681, 6928, 9438 (CUBIC), 6582 (NewReno),
 * 5961, 6528, 4987, 2883, 3168, 3522, 5482, 5682, 6191, 2923; BBR is draft-ietf-ccwg-bbr.
 *
 * Contract: segments in (l4_ops from tcp_l4_ops()), time in (netif->now_us, set once per loop by
 * the owner), segments out through netif_output_tcp() in tcp_flush(). Between them the users of the
 * streams run. Everything is bounded: connections (conns_max), half-open ones (backlog, then
 * cookies), received bytes and mbufs per connection and in total, out-of-order data, TIME-WAIT;
 * what happens at each bound stands beside it in tcp_limits.h. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "flow.h"
#include "netif.h"
#include "stream.h"

struct tcp;

/* In the order of the words of tcp-congestion-control. */
enum tcp_cc { TCP_CC_CUBIC, TCP_CC_NEWRENO, TCP_CC_BBR };

struct tcp_config {
    uint32_t conns_max;       /* all states, TIME-WAIT included; the oldest TIME-WAIT goes first */
    uint32_t backlog;         /* half-open connections before SYN cookies */
    uint32_t keepalive_s;     /* 0: off */
    uint32_t user_timeout_s;  /* data unacknowledged this long aborts; 0: default (RFC 5482) */
    uint64_t rx_memory_bytes; /* unread and out-of-order bytes, all connections of this lcore */
    enum tcp_cc cc;
    uint16_t lcore; /* for flow_pick_port() */
    /* tcp_connect() does not request ECN. */
    bool ecn_passive;
    const struct flow_steering *steering;
    uint8_t secret[16]; /* initial sequence numbers, cookies */
    uint64_t seed;      /* jitter, client ports */
    /* Zeroed memory for the connections, tcp_pool_bytes() (tcp_orphan.h) of it, which outlives this
     * process and the engine; NULL: the engine's own. */
    void *pool;
};

/* Returns NULL if there is no memory. */
struct tcp *tcp_new(struct netif *nif, const struct tcp_config *config);
/* Aborts every connection (RST is queued and flushed) and returns every buffer. */
void tcp_free(struct tcp *t);

/* To be given to netif_new() with the tcp as argument (set netif->l4_arg after tcp_new()). */
const struct l4_ops *tcp_l4_ops(void);

/* Called on the third step of a handshake. The user sets s->user and s->user_ops and returns true;
 * false resets the connection, unless the user has closed or aborted it itself. */
typedef bool (*tcp_accept_fn)(void *arg, struct stream *s);
/* All local addresses. False: the port has a listener. */
bool tcp_listen(struct tcp *t, uint16_t port, tcp_accept_fn accept, void *arg);
/* Sets the traffic class of an existing listener's connections. If the class is confined to a
 * network, the port is closed on the addresses of the others. */
void tcp_listen_classify(struct tcp *t, uint16_t port, enum traffic_class traffic);
void tcp_unlisten(struct tcp *t, uint16_t port);

/* Opens a connection from a local port that hashes to this lcore (src_port 0) or from src_port.
 * NULL: no route, no port, or conns_max reached. connected() or ended() follows later, never inside
 * this call. */
struct stream *tcp_connect(struct tcp *t, const struct ip_addr *dst, uint16_t dst_port,
                           uint16_t src_port, const struct stream_user_ops *user_ops, void *user);

struct tcp_target {
    struct ip_addr address;
    struct ip_addr source; /* all zero: that of the route. A shared interface requires one. */
    uint16_t port, src_port;
    enum traffic_class traffic;
};
/* As tcp_connect(), with the marks and the routes of a traffic class. */
struct stream *tcp_connect_to(struct tcp *t, const struct tcp_target *to,
                              const struct stream_user_ops *user_ops, void *user);

/* Runs due timers (at most max of them), oldest first. */
void tcp_timers(struct tcp *t, uint32_t max);
/* Moves the first few connections in the timer wheel to their true deadlines, so that a timer which
 * was cancelled or restarted does not end a sleep. Runs no timer. */
void tcp_timers_postpone(struct tcp *t);
/* When tcp_timers() must run next; UINT64_MAX: never. */
uint64_t tcp_deadline_us(const struct tcp *t);

/* Calls readable() of every stream that got bytes since the last call, in order of arrival. */
void tcp_deliver(struct tcp *t);
/* Builds and queues the segments of every connection that was kicked, got data to acknowledge or
 * may send more; netif_flush() sends them. A connection sends at most a fair share per call and
 * stays queued otherwise. */
void tcp_flush(struct tcp *t);
/* Whether tcp_flush() left work that needs no event. */
bool tcp_flush_pending(const struct tcp *t);

/* Live settings for new and existing connections. */
void tcp_keepalive_set(struct tcp *t, uint32_t keepalive_s);
/* For connections whose handshake ends from now on. */
void tcp_cc_set(struct tcp *t, enum tcp_cc cc);
/* Off: every segment, of existing connections too, takes the general path in both directions. This
 * replaces the netif's l4_ops, so that the fast paths need not test a flag. */
void tcp_fast_paths_set(struct tcp *t, bool on);
/* Runs netif_input() for frames that other lcores have forwarded. Their mbufs belong to those
 * lcores' pools, so the engine keeps only a few of them (TCP_RX_FORWARDED_SHARE). */
void tcp_forwarded_input(struct tcp *t, struct rte_mbuf **frames, uint16_t count);
/* After the netif's addresses have changed: connections from an address that has gone are reset, so
 * that their peers look for its new holder; so are those to one that has come here. Some at a time,
 * by tcp_timers(), after the next tcp_flush(). */
void tcp_addresses_changed(struct tcp *t);
/* Suspends those resets until the next tcp_addresses_changed(), which covers all changes. */
void tcp_addresses_changing(struct tcp *t);

/* Walks a connection's invariants; aborts on a broken one. Tests and fuzzers call it after each
 * step. */
void tcp_validate(const struct tcp *t);

struct tcp_info {
    uint32_t state; /* enum tcp_state */
    uint32_t snd_una, snd_nxt, snd_wnd, rcv_nxt, rcv_wnd;
    uint32_t cwnd_bytes, ssthresh_bytes, srtt_us, rttvar_us, rto_us, mss;
    uint32_t rx_queued_bytes, ooo_bytes, retransmits;
};
/* s must be a TCP stream of this engine. */
void tcp_stream_info(const struct stream *s, struct tcp_info *info);
/* Peer and local endpoint. */
void tcp_stream_tuple(const struct stream *s, struct flow_tuple *tuple);

/* retransmitted_segments is the sum of the four that follow it: after a timeout, in handshakes, as
 * tail loss probes, and by fast retransmission, without any of these. */
/* clang-format off */
#define TCP_STATS \
    X(segments_in) X(segments_out) X(bytes_in) X(bytes_out) \
    X(retransmitted_segments) X(retransmitted_after_timeout) X(retransmitted_handshakes) \
    X(retransmitted_probes) X(retransmitted_fast) \
    X(rto_fired) X(fast_retransmits) X(tail_probes) X(retransmits_needless) \
    X(recoveries_undone) X(reorderings) X(ecn_marks_in) X(ecn_reductions) X(dup_acks_in) X(out_of_order_in) X(out_of_window_in) \
    X(checksum_bad) X(header_bad) X(resets_out) X(resets_in) X(challenge_acks) \
    X(challenge_acks_limited) X(syn_cookies_sent) X(syn_cookies_good) X(syn_cookies_bad) \
    X(backlog_full) X(conns_full) X(accepts) X(connects) X(connect_failures) \
    X(keepalive_drops) X(persist_probes) X(ooo_drops) X(rx_memory_drops) X(paws_drops) \
    X(time_wait_reused) X(time_wait_recycled) X(zero_window_out) X(pmtu_reduced) \
    X(pmtu_black_holes) X(pmtu_raised) \
    X(mbuf_failures) X(address_resets) X(conns_open) X(conns_half_open) X(conns_time_wait) \
    X(fast_path_in) X(slow_path_in) X(slow_path_out)
/* clang-format on */

struct tcp_stats {
#define X(name) uint64_t name;
    TCP_STATS
#undef X
};
const struct tcp_stats *tcp_stats(const struct tcp *t);
