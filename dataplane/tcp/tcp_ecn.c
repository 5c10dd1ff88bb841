/* Explicit Congestion Notification (RFC 3168). A router marks a packet instead of dropping it, the
 * receiver sets ECE until it sees CWR, and the sender reduces cwnd. ECN is used only together with
 * SACK. If the peer or the path mishandles it, the connection falls back to sending Not-ECT
 * packets. */
#include "tcp_scoreboard.h"
#include "tcp_engine.h"

#define FLAGS_ECN_SETUP (FLAG_ECE | FLAG_CWR)

void tcp_ecn_negotiate(struct tcp_conn *c, const struct tcp_segment *syn)
{
    uint8_t ecn_flags = syn->flags & FLAGS_ECN_SETUP;
    bool agreed = ecn_flags == (syn->flags & FLAG_ACK ? FLAG_ECE : FLAGS_ECN_SETUP);
    c->flags &= ~(uint32_t)TCPF_ECN;
    if (agreed && (c->flags & TCPF_SACK)) {
        c->flags |= TCPF_ECN;
        /* A host that has also sent a non-ECN-setup SYN must not set ECT (6.1.1). */
        c->ecn_capable = c->state != TCP_SYN_SENT || !(c->flags & TCPF_SYN_RESENT);
    }
}

uint8_t tcp_ecn_syn_flags(const struct tcp_conn *c)
{
    if (c->state == TCP_SYN_RECEIVED)
        return c->flags & TCPF_ECN ? FLAG_ECE : 0;
    if (tcp_of(c)->config.ecn_passive)
        return 0;
    /* The path may drop ECN-setup SYNs, so retransmit a plain one. */
    return c->flags & TCPF_SYN_RESENT ? 0 : FLAGS_ECN_SETUP;
}

/* Reduces cwnd at most once per RTT, because the peer repeats ECE until it has seen our CWR. */
static void slow_down(struct tcp *t, struct tcp_conn *c)
{
    if (seq_lt(c->snd_una, c->signal_round))
        return;
    /* The congestion is real even if nothing was lost, so the recovery must not be undone. */
    if (c->board)
        c->board->undo = false;
    if ((c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY)) || c->ecn_reduced)
        return;
    struct tcp_cc_event e = tcp_ack_cc_event(t, c);
    /* Marks continue at the minimum window: the path marks every packet. */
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
    /* No original transmission has arrived since the handshake or the last recovery: the path may
     * drop ECT packets. */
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
