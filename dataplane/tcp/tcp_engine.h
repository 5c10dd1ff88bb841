/* The engine of one lcore and what its files call in each other. Private to this folder; tcp.h is
 * the contract. */
#pragma once
#include <stddef.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "check.h"
#include "rng.h"
#include "tcp.h"
#include "tcp_conn.h"
#include "tcp_copy.h"
#include "tcp_limits.h"
#include "tcp_options.h"
#include "tcp_pace.h"
#include "tcp_pmtu.h"
#include "tcp_queue.h"
#include "tcp_seq.h"
#include "tcp_wheel.h"
#include "tcp_window.h"

enum {
    FLAG_FIN = RTE_TCP_FIN_FLAG,
    FLAG_SYN = RTE_TCP_SYN_FLAG,
    FLAG_RST = RTE_TCP_RST_FLAG,
    FLAG_PSH = RTE_TCP_PSH_FLAG,
    FLAG_ACK = RTE_TCP_ACK_FLAG,
    FLAG_URG = RTE_TCP_URG_FLAG,
    FLAG_ECE = RTE_TCP_ECE_FLAG,
    FLAG_CWR = RTE_TCP_CWR_FLAG
};

/* A TIME-WAIT connection: what re-ACKs and safe reuse need (RFC 1337, RFC 6191). */
struct tcp_time_wait {
    struct tcp_key key;
    uint32_t snd_nxt, rcv_nxt;
    uint32_t ts_recent, ts_offset;
    uint32_t deadline_ms;
    uint32_t newer, older; /* in the list by deadline */
    struct net_path path;
    uint16_t window; /* as it stood in the last header */
    bool ts;
    uint8_t answers; /* to bare ACKs */
};

/* Where the bytes at snd_max lie in stream.out, so that nobody has to walk there from the front. A
 * connection that sends much takes the place of another one, which walks once then. */
#define TCP_CURSORS 64
struct tcp_cursor {
    uint32_t conn;
    struct outbuf_cursor at;
};

/* The first duplicate since the last ACK of its connection (RFC 2883), which leaves with the next
 * flush. The place is free once TCPF_DSACK has gone from that connection. */
struct tcp_dsack {
    uint32_t conn;
    struct tcp_block block;
};

struct tcp_listener {
    uint16_t port;
    uint8_t traffic;      /* enum traffic_class */
    tcp_accept_fn accept; /* NULL: free */
    void *arg;
};

/* What concerns connections that are there already: tcp_sweep.c. */
enum tcp_change { TCP_CHANGE_KEEPALIVE = 1, TCP_CHANGE_ADDRESSES = 2 };

struct tcp {
    struct netif *nif;
    struct stream_ops stream_ops; /* tcp_stream_ops; here, so that a stream leads to its engine */
    struct tcp_config config;
    struct rng rng;
    uint64_t now_us, now_ms;
    uint64_t timers_ms; /* tcp_timers() has run all that was due then */

    /* Pool: never moves, pages are touched as connections come; numbers are reused last in, first
     * out. */
    struct tcp_conn *conns;
    uint32_t conns_used; /* numbers ever given out */
    uint32_t conns_free; /* list by key.next */
    struct tcp_addresses *conn_addresses;
    struct tcp_time_wait *waits;
    struct tcp_addresses *wait_addresses;
    uint32_t waits_used, waits_free;
    uint32_t waits_oldest, waits_newest;

    /* Buffers of requests that were read, for the replies of the same round. */
    struct rte_mbuf *spare[TCP_SPARE_MBUFS_MAX];
    uint32_t spare_count;

    uint32_t *buckets; /* numbers; TIME-WAIT entries have TCP_NUMBER_WAIT set */
    uint32_t bucket_mask;

    struct tcp_cursor cursors[TCP_CURSORS]; /* by number, modulo */
    struct tcp_queue deliver, flush;
    void (*flush_run)(struct tcp *t); /* with or without the fast paths */
    uint32_t dead; /* list by key.next: killed, freed at the end of tcp_flush() */
    struct tcp_wheel wheel;
    struct tcp_pace_wheel paced;

    struct tcp_listener listeners[TCP_LISTENERS_MAX];
    uint16_t port_cursor;
    uint32_t sweep;  /* connections up to this number have not been looked at yet */
    uint8_t changed; /* enum tcp_change: for what */
    bool sweep_rests; /* until the next round: what this one has to say leaves first */
    uint64_t cookie_sent_ms;  /* the last SYN cookie; 0: never */

    uint64_t rx_bytes; /* unread and out of order, all connections */
    uint32_t rx_mbufs;
    uint32_t rx_mbufs_max; /* of the port; from there on segments are copied out of them */
    uint32_t rx_forwarded_mbufs_max; /* replaces rx_mbufs_max during tcp_forwarded_input() */
    struct tcp_copies copies;
    uint32_t tso_bytes_max; /* payload of one frame while the port has TSO or GSO; 0: never */
    struct tcp_zero_copy *zero_copy; /* NULL until it is first used */
    uint32_t flush_bytes_max;
    uint32_t reply_bytes_max; /* payload that fits one mbuf behind all headers */
    uint16_t frame_room; /* payload and TCP header that a frame without a chain holds */
    struct tcp_stats stats;
    struct tcp_dsack dsacks[TCP_DSACKS]; /* from the number on, modulo: the first that is free */
    struct tcp_window windows[TCP_WINDOWS];
    uint32_t windows_cursor;
    struct tcp_pmtu *pmtus; /* parallel to conns; touched only where an MSS was lowered */
};

#define TCP_NUMBER_WAIT 0x80000000u

static inline struct tcp_conn *conn_at(const struct tcp *t, uint32_t number)
{
    return &t->conns[number - 1];
}

static inline struct tcp_time_wait *wait_at(const struct tcp *t, uint32_t number)
{
    return &t->waits[(number & ~TCP_NUMBER_WAIT) - 1];
}

/* The connection's engine. */
static inline struct tcp *tcp_of(const struct tcp_conn *c)
{
    return container_from(c->stream.ops, struct tcp, stream_ops);
}

static inline bool tcp_key_is4(const struct tcp_key *k)
{
    return (k->remote4 | k->local4) != 0;
}

/* Of a connection or TIME-WAIT entry. */
static inline struct tcp_addresses *tcp_addresses6(const struct tcp *t, uint32_t number)
{
    return number & TCP_NUMBER_WAIT ? &t->wait_addresses[(number & ~TCP_NUMBER_WAIT) - 1]
                                    : &t->conn_addresses[number - 1];
}

static inline struct tcp_addresses tcp_addresses(const struct tcp_key *k,
                                                 const struct tcp_addresses *six)
{
    if (likely_true(tcp_key_is4(k)))
        return (struct tcp_addresses){.remote = ip_addr_from4(k->remote4),
                                      .local = ip_addr_from4(k->local4)};
    return *six;
}

static inline struct tcp_addresses tcp_conn_addresses(const struct tcp *t, const struct tcp_conn *c)
{
    return tcp_addresses(&c->key, tcp_addresses6(t, c->id));
}

/* The owner set netif->now_us: one division per loop. */
static inline void tcp_clock(struct tcp *t)
{
    if (t->now_us != t->nif->now_us) {
        t->now_us = t->nif->now_us;
        t->now_ms = t->now_us / 1000;
    }
}

static inline const struct tcp_cc_ops *tcp_cc_ops_of(const struct tcp_conn *c)
{
    return tcp_cc_kinds[c->cc_kind];
}

static inline uint32_t now_ms32(const struct tcp *t)
{
    return (uint32_t)t->now_ms;
}

/* A received segment on its way through the steps of RFC 9293, 3.10.7. */
struct tcp_segment {
    struct rte_mbuf *m; /* data starts at the payload; NULL once somebody took it */
    const struct l4_packet *packet;
    uint32_t seq, ack;
    uint32_t len;    /* payload bytes */
    uint16_t window; /* as it stands in the header */
    uint8_t flags;
    uint16_t remote_port, local_port;
    struct tcp_options options;
};

static inline uint32_t segment_end(const struct tcp_segment *s)
{
    return s->seq + s->len + ((s->flags & FLAG_SYN) != 0) + ((s->flags & FLAG_FIN) != 0);
}

/* The low bits of the flow hash choose the lcore, so that on one lcore they hardly vary. */
static inline uint32_t *tcp_table_bucket(const struct tcp *t, uint32_t hash)
{
    return &t->buckets[(hash * 0x9e3779b1u >> 7) & t->bucket_mask];
}

/* tcp_table.c: connections and TIME-WAIT entries by tuple. */
struct tcp_key *tcp_table_find(const struct tcp *t, const struct flow_tuple *tuple, uint32_t hash,
                               uint32_t *number);
void tcp_table_insert(struct tcp *t, struct tcp_key *key, uint32_t number);
void tcp_table_remove(struct tcp *t, struct tcp_key *key);
uint32_t tcp_flow_hash(const struct tcp *t, const struct flow_tuple *tuple);

/* tcp_conn.c: life of a connection. */
/* NULL: conns_max reached and no TIME-WAIT entry to recycle. The tuple is not in the table. */
struct tcp_conn *tcp_conn_new(struct tcp *t, const struct flow_tuple *tuple, uint32_t hash);
/* Ends it: out of the table and the wheel, ended(why) follows if there is a user, memory goes at
 * the end of tcp_flush(). */
void tcp_conn_kill(struct tcp *t, struct tcp_conn *c, enum stream_end why);
/* The same with an RST to the peer where it knows the connection. */
void tcp_conn_abort(struct tcp *t, struct tcp_conn *c, enum stream_end why);
/* Frees what was killed and has had its last callback. */
void tcp_conn_reap(struct tcp *t);
static inline void tcp_conn_event(struct tcp *t, struct tcp_conn *c, enum tcp_event event)
{
    c->events |= (uint8_t)event;
    if (c->flags & TCPF_IN_DELIVER)
        return;
    c->flags |= TCPF_IN_DELIVER;
    tcp_queue_put(&t->deliver, c->id);
}
static inline void tcp_conn_flush_later(struct tcp *t, struct tcp_conn *c)
{
    if (c->flags & TCPF_IN_FLUSH)
        return;
    c->flags |= TCPF_IN_FLUSH;
    tcp_queue_put(&t->flush, c->id);
}
static inline void tcp_conn_ack_now(struct tcp *t, struct tcp_conn *c)
{
    c->flags |= TCPF_ACK_NOW;
    tcp_conn_flush_later(t, c);
}
/* An ACK that a forger could provoke: limited per connection (RFC 5961, 7). */
void tcp_conn_challenge(struct tcp *t, struct tcp_conn *c);
/* The handshake is complete: windows, timers, MSS-dependent state. */
void tcp_conn_established(struct tcp *t, struct tcp_conn *c);
/* Our SYN is acknowledged: measures the round trip, and forgives a timeout if the first SYN was only
 * answered late. */
void tcp_conn_syn_acked(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o);
/* Our SYN or SYN-ACK leaves once more. */
void tcp_conn_syn_again(struct tcp *t, struct tcp_conn *c);
void tcp_conn_tuple(const struct tcp_conn *c, struct flow_tuple *tuple);
/* Takes over what the peer's SYN offered. */
void tcp_conn_negotiate(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o);
/* What the user calls through struct stream. */
extern const struct stream_ops tcp_stream_ops;

/* tcp_close.c */
/* The peer's FIN is in order and rcv_nxt has passed it. */
void tcp_close_fin_received(struct tcp *t, struct tcp_conn *c);
/* Our FIN was acknowledged. */
void tcp_close_fin_acked(struct tcp *t, struct tcp_conn *c);
void tcp_close_by_user(struct tcp *t, struct tcp_conn *c);
/* Data came for a user who is gone: a reset follows, once the peer has all that was said to it. */
void tcp_close_late_data(struct tcp *t, struct tcp_conn *c);
void tcp_close_life_fired(struct tcp *t, struct tcp_conn *c);

/* tcp_time_wait.c */
void tcp_time_wait_enter(struct tcp *t, struct tcp_conn *c);
/* A segment for a TIME-WAIT entry. True: it is a new SYN that may reuse the tuple; the entry is
 * gone and *isn_min is a sequence number that the new connection must start above. isn_min NULL:
 * nobody listens, so that no SYN is new. */
bool tcp_time_wait_input(struct tcp *t, struct tcp_time_wait *w, const struct tcp_segment *s,
                         uint32_t *isn_min);
/* Drops the oldest entry; false: there is none. */
bool tcp_time_wait_recycle(struct tcp *t);
void tcp_time_wait_expire(struct tcp *t, uint32_t max);

/* tcp_input.c */
void tcp_input_segment(void *l4, struct rte_mbuf *m, const struct l4_packet *p);
/* The same without header prediction. */
void tcp_input_general(void *l4, struct rte_mbuf *m, const struct l4_packet *p);
/* Steps that other states share with LISTEN. */
void tcp_input_synchronized(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s);

/* tcp_fast_path.c: the short way of a request and its reply. */
/* As l4_ops.tcp_frames. */
uint16_t tcp_fast_path_input(void *l4, struct rte_mbuf **frames, uint16_t count);
/* Sends stream.out as one segment. False: it is not as simple, and nothing was done. */
bool tcp_fast_path_reply(struct tcp *t, struct tcp_conn *c);

/* tcp_ack.c: what an acknowledgement does to the sender. */
void tcp_ack_advance(struct tcp *t, struct tcp_conn *c, uint32_t ack, const struct tcp_options *o);
/* The ACK field, SACK blocks and window of an acceptable segment. False: drop the segment. */
bool tcp_ack_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s);
void tcp_ack_timeout(struct tcp *t, struct tcp_conn *c);
/* Fast recovery begins. */
void tcp_ack_recover(struct tcp *t, struct tcp_conn *c);
/* What is in flight is to be sent once more. False: no memory to know what was, so that only
 * TCPF_RETRANSMIT_NOW can do it, segment after segment. */
bool tcp_ack_go_back(struct tcp_conn *c);
uint32_t tcp_ack_pipe(const struct tcp_conn *c);
struct tcp_cc_event tcp_ack_cc_event(const struct tcp *t, const struct tcp_conn *c);
void tcp_ack_window(struct tcp_conn *c, uint32_t seq, uint32_t ack, uint32_t window);

/* tcp_rack.c: what SACK, D-SACK and timestamps tell about losses (RFC 8985). */
/* c->board, made if there is none; NULL: no memory. */
struct tcp_scoreboard *tcp_rack_board(struct tcp_conn *c);
/* Before an ACK is taken in: its SACK blocks. The bytes that they were the first to tell of. */
uint32_t tcp_rack_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s);
/* After it, with a board: begins, paces or undoes recovery; the board goes when it is done with. */
void tcp_rack_conclude(struct tcp *t, struct tcp_conn *c, const struct tcp_options *o);
/* Congestion control may have to come back to where it stands now. There is a board. */
void tcp_rack_undo_prepare(struct tcp_conn *c);
/* Recovery has ended by a full acknowledgement. */
void tcp_rack_recovered(struct tcp_conn *c);
/* The retransmission timer, for data in flight: a reordering window, a tail probe or the timeout.
 */
void tcp_rack_timer_arm(struct tcp *t, struct tcp_conn *c);
/* Several segments are about to leave: a probe follows if no ACK does. */
void tcp_rack_tail_watch(struct tcp *t, struct tcp_conn *c);
/* It fired. False: it is a timeout. */
bool tcp_rack_timer_fired(struct tcp *t, struct tcp_conn *c);

/* tcp_rx.c: received bytes. */
/* [left, right) came twice: noted if there is room, and nothing before it. */
void tcp_rx_duplicate(struct tcp *t, struct tcp_conn *c, uint32_t left, uint32_t right);
/* With TCPF_DSACK: the duplicate. */
struct tcp_block tcp_rx_dsack(const struct tcp *t, const struct tcp_conn *c);
/* Queues payload that starts at rcv_nxt. Takes s->m. */
void tcp_rx_in_order(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s);
/* Payload of an acceptable segment, in order or not; FIN too. */
void tcp_rx_input(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s);
/* Of the unread chain; there is one. Where it is long, its head knows its tail: in a field that only
 * senders use. */
static inline struct rte_mbuf *tcp_rx_tail(const struct tcp_conn *c)
{
    struct rte_mbuf *head = c->rx_head;
    return c->rx_mbufs == 1 ? head : (struct rte_mbuf *)(uintptr_t)head->tx_offload;
}
struct slice tcp_rx_peek(struct tcp_conn *c);
void tcp_rx_consume(struct tcp *t, struct tcp_conn *c, size_t len);
void tcp_rx_clear(struct tcp *t, struct tcp_conn *c);
/* The right edge that we may offer now: never left of rcv_edge. */
uint32_t tcp_rx_edge(struct tcp *t, struct tcp_conn *c);
/* Moves a chain's data start; the chain is at least len bytes long; segments that become empty are
 * freed. The new head (NULL: nothing left). */
struct rte_mbuf *tcp_rx_trim_front(struct rte_mbuf *m, uint32_t len);
/* Cuts a chain to its first len > 0 bytes. */
void tcp_rx_trim_to(struct rte_mbuf *m, uint32_t len);
/* Copies a small or well-fitting segment into the tail's room instead of keeping its mbuf. */
bool tcp_rx_coalesce(struct rte_mbuf *tail, struct rte_mbuf *m);

/* Of those that the port receives into and sends from. */
static inline uint32_t tcp_rx_port_mbufs(const struct tcp *t)
{
    return t->rx_mbufs - t->copies.count;
}

/* Returns true if the engine would hold more than `max` of the port's mbufs by keeping the chain m,
 * which is not queued yet. A copy (tcp_copy.h) takes none of them. */
static inline bool tcp_rx_exceeds(const struct tcp *t, const struct rte_mbuf *m, uint32_t max)
{
    return tcp_rx_port_mbufs(t) + m->nb_segs > max && m->pool != t->copies.pool;
}

/* tcp_ooo.c */
/* Keeps payload that lies above rcv_nxt. Takes s->m. */
void tcp_ooo_add(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s);
/* The chain that continues at rcv_nxt; NULL: none. *len its bytes, *mbufs its mbufs. */
struct rte_mbuf *tcp_ooo_take(struct tcp *t, struct tcp_conn *c, uint32_t *len, uint32_t *mbufs);
void tcp_ooo_clear(struct tcp *t, struct tcp_conn *c);
uint32_t tcp_ooo_bytes(const struct tcp_conn *c);
/* SACK blocks for the next ACK, the newest first; how many. */
uint32_t tcp_ooo_blocks(const struct tcp_conn *c, struct tcp_block *blocks, uint32_t max);
void tcp_ooo_validate(const struct tcp_conn *c, uint32_t *bytes, uint32_t *mbufs);

/* tcp_output.c */
/* Sends what the connection may send now. False: work is left that needs no event. */
bool tcp_output_conn(struct tcp *t, struct tcp_conn *c);
/* The same without the fast path for short replies. */
bool tcp_output_general(struct tcp *t, struct tcp_conn *c);
/* tcp_emit.c */
/* A buffer as rte_pktmbuf_alloc() gives it; NULL: none (counted). */
struct rte_mbuf *tcp_mbuf_new(struct tcp *t);
void tcp_mbuf_free(struct rte_mbuf *m); /* one without followers */
/* Frees the spare ones. */
void tcp_mbufs_return(struct tcp *t);
/* The same, but only next, the reference count and the buffer itself are as new. */
static inline struct rte_mbuf *tcp_mbuf_take(struct tcp *t)
{
    return likely_true(t->spare_count) ? t->spare[--t->spare_count] : tcp_mbuf_new(t);
}
/* One without followers that is done with. */
static inline void tcp_mbuf_give(struct tcp *t, struct rte_mbuf *m)
{
    if (likely_true(t->spare_count < TCP_SPARE_MBUFS_MAX && m->pool == t->nif->queue->pool &&
                    RTE_MBUF_DIRECT(m) && rte_mbuf_refcnt_read(m) == 1))
        t->spare[t->spare_count++] = m;
    else
        tcp_mbuf_free(m);
}
/* One segment. */
struct tcp_emit {
    uint32_t seq;
    uint32_t len; /* payload from stream.out */
    uint8_t flags;
    struct outbuf_cursor *cursor; /* where the payload starts; NULL: seek */
    uint8_t again;                /* enum port_again, without a cursor */
};
/* False: no mbuf (counted). */
bool tcp_emit(struct tcp *t, struct tcp_conn *c, const struct tcp_emit *e);
bool tcp_emit_syn(struct tcp *t, struct tcp_conn *c);
/* RST with the sequence number that the peer expects next. */
void tcp_emit_reset(struct tcp *t, struct tcp_conn *c);
/* The answer to a segment that no connection wants (RFC 9293, 3.10.7.1); never to an RST. */
void tcp_emit_refusal(struct tcp *t, const struct tcp_segment *s);
/* A segment without payload outside of any connection. */
struct tcp_bare {
    const struct ip_addr *src, *dst;
    uint16_t src_port, dst_port;
    uint32_t seq, ack;
    uint16_t window;
    uint8_t flags;
    const uint8_t *options;
    uint8_t options_len;
};
void tcp_emit_bare(struct tcp *t, const struct tcp_bare *b, struct net_path *path);
/* Returns the MSS that a peer's SYN offers. */
static inline uint32_t tcp_mss_offered(const struct tcp_options *o, const struct ip_addr *remote)
{
    if (o->has_mss)
        return o->mss;
    return ip_addr_is4(remote) ? TCP_MSS_DEFAULT : TCP_MSS_DEFAULT_IP6;
}
/* Largest payload of one segment with these option bytes. */
static inline uint32_t tcp_payload_max(const struct tcp_conn *c)
{
    return (c->flags & TCPF_TS) ? (uint32_t)c->mss - TCP_OPTION_TS_LEN : c->mss;
}

/* tcp_ecn.c: congestion that routers tell of (RFC 3168). */
/* What the peer's SYN or SYN-ACK says, once its options are known. */
void tcp_ecn_negotiate(struct tcp_conn *c, const struct tcp_segment *syn);
/* Flags for ours. */
uint8_t tcp_ecn_syn_flags(const struct tcp_conn *c);
/* TCPF_ECN: an acceptable segment, after its ACK. */
void tcp_ecn_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s);
/* A recovery or a timeout begins; recover is that of the last one. */
void tcp_ecn_recover(struct tcp_conn *c);
/* TCPF_ECN: completes the header of m. */
void tcp_ecn_put(struct tcp_conn *c, struct rte_mbuf *m, const struct tcp_emit *e);
static inline bool tcp_ecn_marked(const struct l4_packet *p)
{
    const uint8_t congestion_experienced = 3;
    return (p->dscp_ecn & 3) == congestion_experienced;
}

/* tcp_timer.c */
void tcp_timer_arm(struct tcp *t, struct tcp_conn *c, enum tcp_timer which, uint32_t delay_ms);
static inline void tcp_timer_disarm(struct tcp_conn *c, enum tcp_timer which)
{
    c->timers_armed &= (uint8_t) ~(1u << which);
}
static inline bool tcp_timer_armed(const struct tcp_conn *c, enum tcp_timer which)
{
    return c->timers_armed >> which & 1;
}
/* For what leaves while nothing else is in flight, without backoff: a tail probe comes before the
 * timeout where one may. */
static inline void tcp_timer_arm_alone(struct tcp *t, struct tcp_conn *c)
{
    uint32_t lead_ms = c->rtt.probe_lead_ms;
    if (lead_ms)
        c->flags |= TCPF_TAIL_TIMER;
    tcp_timer_arm(t, c, TCP_TIMER_RTX, c->rtt.rto_ms - lead_ms);
}
uint32_t tcp_user_timeout_ms(const struct tcp *t);

/* tcp_sweep.c: the next few connections that a change concerns. */
void tcp_sweep(struct tcp *t);

/* tcp_listen.c, tcp_cookie.c */
struct tcp_listener *tcp_listener_find(struct tcp *t, uint16_t port);
/* Returns the listener on the segment's port and local address, or NULL. */
struct tcp_listener *tcp_listener_for(struct tcp *t, const struct tcp_segment *s);
/* Returns the path for replies to a segment without a connection: to the frame's sender, without
 * ARP, and with the mark of the port's listener. */
struct net_path tcp_reply_path(struct tcp *t, const struct tcp_segment *s);
/* A segment to a listening port that belongs to no connection. isn_min: 0, or above what a
 * TIME-WAIT entry of the tuple used. */
void tcp_listen_input(struct tcp *t, struct tcp_listener *l, struct tcp_segment *s,
                      uint32_t isn_min);
/* Third step of a handshake; false: the user refused, the connection is gone. */
bool tcp_listen_accept(struct tcp *t, struct tcp_conn *c);
void tcp_cookie_send(struct tcp *t, const struct tcp_segment *s);
/* An ACK that no connection wants: true when it completes a handshake by cookie; *o is what the SYN
 * offered. */
bool tcp_cookie_check(struct tcp *t, const struct tcp_segment *s, struct tcp_options *o);
/* tcp_connect.c */
void tcp_connect_input(struct tcp *t, struct tcp_conn *c, struct tcp_segment *s);
/* What we announce to this peer. */
uint16_t tcp_mss_ours(const struct tcp *t, const struct ip_addr *remote);
uint32_t tcp_ts_offset(const struct tcp *t, const struct flow_tuple *tuple);

/* tcp_icmp.c */
void tcp_icmp_input(void *l4, const struct ip_addr *remote, const struct ip_addr *local,
                    const struct icmp_error *e);

void tcp_segment_tuple(const struct tcp_segment *s, struct flow_tuple *tuple);
