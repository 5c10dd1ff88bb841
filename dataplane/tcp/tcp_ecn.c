/* Explicit congestion notification (RFC 3168): a router marks a packet that it would have dropped,
 * the receiver says so until the sender has answered with CWR, the sender slows down. Only beside
 * SACK. What is a peer's or a line's fault ends it: the data is sent as if nobody could mark it. */
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

#define FLAGS_ASK (FLAG_ECE | FLAG_CWR)

void tcp_ecn_negotiate(struct tcp_conn *c, const struct tcp_segment *syn)
{
    uint8_t said = syn->flags & FLAGS_ASK;
    bool agreed = said == (syn->flags & FLAG_ACK ? FLAG_ECE : FLAGS_ASK);
    c->flags &= ~(uint32_t)TCPF_ECN;
    if (agreed && (c->flags & TCPF_SACK)) {
        c->flags |= TCPF_ECN;
        /* Who has also sent a SYN that did not ask may not have its data marked (6.1.1). */
        c->ecn_capable = c->state != TCP_SYN_SENT || !(c->flags & TCPF_SYN_RESENT);
    }
}

uint8_t tcp_ecn_syn_flags(const struct tcp_conn *c)
{
    if (c->state == TCP_SYN_RECEIVED)
        return c->flags & TCPF_ECN ? FLAG_ECE : 0;
    /* A line that loses such a SYN gets a plain one next. */
    return c->flags & TCPF_SYN_RESENT ? 0 : FLAGS_ASK;
}

/* Once per round trip: until the peer has seen our CWR it says the same again. */
static void slow_down(struct tcp *t, struct tcp_conn *c)
{
    if (seq_lt(c->snd_una, c->signal_round))
        return;
    /* Even if nothing was lost: there is congestion. */
    if (c->board)
        c->board->undo = false;
    if ((c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY)) || c->ecn_reduced)
        return;
    struct tcp_cc_event e = tcp_ack_cc_event(t, c);
    /* The smallest window has not helped: something marks everything. */
    if (c->cc.ssthresh_bytes <= 2 * e.mss)
        c->ecn_capable = false;
    t->stats.ecn_reductions++;
    tcp_cc_ops_of(c)->loss(&c->cc, &e);
    c->ecn_reduced = true;
    c->signal_round = c->snd_max;
}

void tcp_ecn_input(struct tcp *t, struct tcp_conn *c, const struct tcp_segment *s)
{
    if (s->flags & FLAG_CWR)
        c->ecn_echo = false;
    if (s->len && tcp_ecn_marked(s->packet)) {
        t->stats.ecn_marks_in++;
        c->ecn_echo = true;
        tcp_conn_ack_now(t, c);
    }
    if (s->flags & FLAG_ECE)
        slow_down(t, c);
}

void tcp_ecn_recover(struct tcp_conn *c)
{
    if (!(c->flags & TCPF_ECN))
        return;
    c->ecn_reduced = true;
    /* Nothing has arrived as it was first sent, since the connection began or was last repaired:
     * the line may drop what could be marked. */
    uint32_t high = c->board ? c->board->high : c->snd_una;
    if (seq_leq(high, c->recover))
        c->ecn_capable = false;
}

void tcp_ecn_put(struct tcp_conn *c, struct rte_mbuf *m, const struct tcp_emit *e)
{
    struct rte_tcp_hdr *h = rte_pktmbuf_mtod(m, struct rte_tcp_hdr *);
    if (c->ecn_echo)
        h->tcp_flags |= FLAG_ECE;
    bool first = e->len && e->seq == c->snd_max;
    if (!first)
        return;
    if (c->ecn_reduced) {
        h->tcp_flags |= FLAG_CWR;
        c->ecn_reduced = false;
        c->signal_round = e->seq + e->len;
    }
    if (c->ecn_capable)
        m->tx_offload |= NET_TX_ECT;
}
