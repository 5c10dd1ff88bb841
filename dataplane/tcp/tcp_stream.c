/* What a user does to a TCP stream (stream.h), and what it can ask about it. A stream that has
 * ended but has not had its last callback takes every call without effect. */
#include "tcp_engine.h"
#include "tcp_ooo.h"
#include "tcp_pace.h"
#include "tcp_scoreboard.h"
#include "text_format.h"

static void stream_kick(struct stream *s)
{
    struct tcp_conn *c = tcp_conn_of(s);
    if (c->state != TCP_CLOSED)
        tcp_conn_flush_later(tcp_of(c), c);
}

static struct slice stream_peek(struct stream *s)
{
    return tcp_rx_peek(tcp_conn_of(s));
}

static void stream_consume(struct stream *s, size_t len)
{
    struct tcp_conn *c = tcp_conn_of(s);
    tcp_rx_consume(tcp_of(c), c, len);
}

/* No call reaches the user after this, events that wait included. */
static void user_leaves(struct tcp_conn *c)
{
    c->flags |= TCPF_ORPHAN;
    c->events = 0;
}

static void stream_close(struct stream *s)
{
    struct tcp_conn *c = tcp_conn_of(s);
    CHECK(!(c->flags & TCPF_ORPHAN));
    user_leaves(c);
    if (c->state != TCP_CLOSED)
        tcp_close_by_user(tcp_of(c), c);
}

static void stream_abort(struct stream *s)
{
    struct tcp_conn *c = tcp_conn_of(s);
    CHECK(!(c->flags & TCPF_ORPHAN));
    user_leaves(c);
    if (c->state != TCP_CLOSED)
        tcp_conn_abort(tcp_of(c), c, STREAM_END_ABORTED);
}

static void name_format(const struct ip_addr *a, uint16_t port, char *buf)
{
    char text[IP_ADDR_TEXT_SIZE];
    ip_addr_format(a, text);
    text_format(buf, STREAM_NAME_SIZE, ip_addr_is4(a) ? "%s:%u" : "[%s]:%u", text, port);
}

static void stream_name_peer(const struct stream *s, char *buf)
{
    const struct tcp_conn *c = (const struct tcp_conn *)s;
    struct tcp_addresses a = tcp_conn_addresses(tcp_of(c), c);
    name_format(&a.remote, c->key.remote_port, buf);
}

static void stream_name_local(const struct stream *s, char *buf)
{
    const struct tcp_conn *c = (const struct tcp_conn *)s;
    struct tcp_addresses a = tcp_conn_addresses(tcp_of(c), c);
    name_format(&a.local, c->key.local_port, buf);
}

static size_t stream_unsent(const struct stream *s)
{
    const struct tcp_conn *c = (const struct tcp_conn *)s;
    uint32_t sent = c->snd_max - c->snd_una; /* with a SYN or FIN */
    return sent < s->out.len ? s->out.len - sent : 0;
}

static bool stream_classify_tcp(struct stream *s, enum traffic_class traffic)
{
    struct tcp_conn *c = tcp_conn_of(s);
    const struct tcp *t = tcp_of(c);
    struct tcp_addresses a = tcp_conn_addresses(t, c);
    if (!networks_allow(t->nif->config.networks, traffic, &a.local))
        return false;
    c->path.mark = netif_mark(t->nif, traffic);
    return true;
}

static void stream_set_congestion_tcp(struct stream *s, enum congestion_control algorithm)
{
    static const uint8_t kinds[] = {[CONGESTION_CUBIC] = TCP_CC_CUBIC,
                                    [CONGESTION_NEWRENO] = TCP_CC_NEWRENO,
                                    [CONGESTION_BBR] = TCP_CC_BBR};
    struct tcp_conn *c = tcp_conn_of(s);
    if (c->state != TCP_ESTABLISHED || c->cc_kind == kinds[algorithm])
        return;
    if (c->cc_kind == TCP_CC_BBR)
        tcp_pace_free(tcp_of(c), c);
    c->flags &= ~(uint32_t)TCPF_PACED;
    c->cc_kind = kinds[algorithm];
    if (c->cc_kind == TCP_CC_BBR)
        c->ecn_capable = false;                     /* as in tcp_conn_established() */
    uint32_t ssthresh_bytes = c->cc.ssthresh_bytes; /* a recovery in progress ends at it */
    tcp_cc_init(&c->cc, c->cc.cwnd_bytes);
    c->cc.ssthresh_bytes = ssthresh_bytes;
    if (c->board)
        c->board->before = c->cc; /* an undo must not restore the other algorithm's state */
    tcp_conn_flush_later(tcp_of(c), c);
}

static uint32_t stream_send_position(const struct stream *s)
{
    return ((const struct tcp_conn *)s)->snd_max;
}

static void stream_throttle_tcp(struct stream *s, bool throttled)
{
    s->throttled = throttled;
}

const struct stream_ops tcp_stream_ops = {
    .kick = stream_kick,
    .peek = stream_peek,
    .consume = stream_consume,
    .close = stream_close,
    .abort = stream_abort,
    .name_peer = stream_name_peer,
    .name_local = stream_name_local,
    .unsent = stream_unsent,
    .throttle = stream_throttle_tcp,
    .classify = stream_classify_tcp,
    .set_congestion = stream_set_congestion_tcp,
    .send_position = stream_send_position,
};

void tcp_stream_tuple(const struct stream *s, struct flow_tuple *tuple)
{
    CHECK(s->kind == STREAM_TCP && !s->tls);
    tcp_conn_tuple((const struct tcp_conn *)s, tuple);
}

void tcp_stream_info(const struct stream *s, struct tcp_info *info)
{
    CHECK(s->kind == STREAM_TCP && !s->tls);
    const struct tcp_conn *c = (const struct tcp_conn *)s;
    *info = (struct tcp_info){
        .state = c->state,
        .snd_una = c->snd_una,
        .snd_nxt = c->snd_max,
        .snd_wnd = c->snd_wnd,
        .rcv_nxt = c->rcv_nxt,
        .rcv_wnd = c->rcv_edge - c->rcv_nxt,
        .cwnd_bytes = c->cc.cwnd_bytes,
        .ssthresh_bytes = c->cc.ssthresh_bytes,
        .srtt_us = c->rtt.srtt_us,
        .rttvar_us = c->rtt.rttvar_us,
        .rto_us = tcp_rtt_rto_ms(&c->rtt) * 1000,
        .mss = tcp_payload_max(c),
        .rx_queued_bytes = c->rx_bytes,
        .ooo_bytes = tcp_ooo_bytes(c),
        .retransmits = c->retransmits,
    };
}
