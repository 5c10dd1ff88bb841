#include "tcp_pmtu.h"
#include "tcp_engine.h"

/* Few sizes on the way down, because each costs an RTO that has doubled. The way up also has the
 * MTUs of common tunnels, VXLAN and PPPoE. */
static const uint16_t mtus_down[] = {1500, 1280, 576};
static const uint16_t mtus_up[] = {1280, 1400, 1450, 1492, 1500, 4000, 8000, 9000};

#define IP6_MTU_MIN 1280

static struct tcp_pmtu *pmtu_of(const struct tcp *t, const struct tcp_conn *c)
{
    return &t->pmtus[c->id - 1];
}

static uint32_t mss_of_mtu(const struct tcp_conn *c, uint32_t mtu)
{
    uint32_t headers = (tcp_key_is4(&c->key) ? 20 : 40) + sizeof(struct rte_tcp_hdr);
    return mtu > headers + TCP_MSS_FLOOR ? mtu - headers : TCP_MSS_FLOOR;
}

static void lower(struct tcp *t, struct tcp_conn *c, uint32_t mss, enum tcp_pmtu_state state)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    if (!c->pmtu_lowered)
        p->mss_negotiated = c->mss;
    c->pmtu_lowered = true;
    c->mss = (uint16_t)mss;
    p->lowered_ms = now_ms32(t);
    p->state = (uint8_t)state;
    p->restored = p->retried = false;
}

void tcp_pmtu_too_big(struct tcp *t, struct tcp_conn *c, uint32_t mtu)
{
    uint32_t mss = mss_of_mtu(c, mtu);
    if (mss >= c->mss)
        return;
    lower(t, c, mss, TCP_PMTU_WAITING);
    t->stats.pmtu_reduced++;
    if (c->state <= TCP_SYN_RECEIVED)
        return;
    /* The segments in flight were too big. Their loss is not a sign of congestion. */
    if (c->snd_una != c->snd_max && !tcp_ack_go_back(c))
        c->flags |= TCPF_RETRANSMIT_NOW;
    tcp_conn_flush_later(t, c);
}

/* Completes the current step if its probe was acknowledged. */
static void probe_conclude(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    if (p->state != TCP_PMTU_PROBING || seq_lt(c->snd_una, p->probe_end))
        return;
    p->state = TCP_PMTU_READY;
    c->pmtu_lowered = c->mss < p->mss_negotiated;
}

/* Returns true if a smaller MSS would shorten the first unacknowledged segment. */
static bool would_shorten(const struct tcp_conn *c, uint32_t mss)
{
    uint32_t options = c->mss - tcp_payload_max(c);
    return mss < c->mss && c->snd_max - c->snd_una + options > mss;
}

/* A connection without full segments stays in a step indefinitely, so any ordinary loss ends up
 * here. The fast path does not record how large the acknowledged segments were. */
static void step_fail(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    bool retry = p->state == TCP_PMTU_RAISED && c->snd_una != p->probe_end &&
                 (!p->retried || now_ms32(t) - p->lowered_ms >= TCP_PMTU_RAISE_MS);
    lower(t, c, p->mss_before, retry ? TCP_PMTU_READY : TCP_PMTU_WAITING);
    p->restored = true;
    p->retried = retry;
    t->stats.pmtu_black_holes++;
}

void tcp_pmtu_timeout(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    if (c->snd_wnd == 0)
        return;
    if (c->pmtu_lowered)
        probe_conclude(t, c);
    if (c->pmtu_lowered && p->state >= TCP_PMTU_RAISED && would_shorten(c, p->mss_before)) {
        step_fail(t, c);
        return;
    }
    /* The restored size is lost too, so this is an outage. */
    if (c->pmtu_lowered && p->restored && p->state <= TCP_PMTU_READY && c->tries > 1) {
        p->state = TCP_PMTU_READY;
        p->retried = false;
    }
    for (size_t i = 0; c->tries >= TCP_PMTU_TIMEOUTS && i < count_of(mtus_down); i++) {
        uint32_t mss = mss_of_mtu(c, mtus_down[i]);
        if ((tcp_key_is4(&c->key) || mtus_down[i] >= IP6_MTU_MIN) && would_shorten(c, mss)) {
            lower(t, c, mss, TCP_PMTU_READY);
            t->stats.pmtu_black_holes++;
            return;
        }
    }
}

static uint16_t mss_next(const struct tcp_conn *c, uint16_t negotiated)
{
    for (size_t i = 0; i < count_of(mtus_up); i++) {
        uint32_t mss = mss_of_mtu(c, mtus_up[i]);
        if (mss > c->mss && mss < negotiated)
            return (uint16_t)mss;
    }
    return negotiated;
}

void tcp_pmtu_search(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    probe_conclude(t, c);
    if (p->state == TCP_PMTU_WAITING && now_ms32(t) - p->lowered_ms >= TCP_PMTU_RAISE_MS)
        p->state = TCP_PMTU_READY;
    /* With a backed-off RTO, a failed step would stall the connection for longer. */
    if (!c->pmtu_lowered || p->state != TCP_PMTU_READY || c->board || c->rtt.backoff ||
        (c->flags & (TCPF_FAST_RECOVERY | TCPF_RTO_RECOVERY | TCPF_RETRANSMIT_NOW)))
        return;
    p->mss_before = c->mss;
    p->probe_end = c->snd_una;
    p->state = TCP_PMTU_RAISED;
    c->mss = mss_next(c, p->mss_negotiated);
    if (c->cc.cwnd_bytes < c->mss)
        c->cc.cwnd_bytes = c->mss;
    t->stats.pmtu_raised++;
}

void tcp_pmtu_sent(struct tcp *t, struct tcp_conn *c, uint32_t len)
{
    struct tcp_pmtu *p = pmtu_of(t, c);
    if (p->state == TCP_PMTU_RAISED && len >= tcp_payload_max(c)) {
        p->state = TCP_PMTU_PROBING;
        p->probe_end = c->snd_max - len + tcp_payload_max(c);
    }
}
