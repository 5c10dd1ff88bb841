/* Applies keepalive and address changes to existing connections incrementally, so that a loop
 * iteration stays short even with 100,000 connections. */
#include "tcp_engine.h"
#include "tcp_pmtu.h"

static void begin(struct tcp *t, enum tcp_change change)
{
    t->changed |= (uint8_t)change;
    t->sweep = t->conns_used; /* restarts a sweep that is in progress */
    t->sweep_rests = true;
}

void tcp_keepalive_set(struct tcp *t, uint32_t keepalive_s)
{
    t->config.keepalive_s = keepalive_s;
    begin(t, TCP_CHANGE_KEEPALIVE);
}

void tcp_addresses_changed(struct tcp *t)
{
    begin(t, TCP_CHANGE_ADDRESSES);
}

void tcp_addresses_changing(struct tcp *t)
{
    t->changed &= (uint8_t)~TCP_CHANGE_ADDRESSES;
}

static void follow_keepalive(struct tcp *t, struct tcp_conn *c)
{
    if (c->state < TCP_ESTABLISHED || (c->flags & TCPF_ORPHAN))
        return;
    tcp_timer_disarm(c, TCP_TIMER_IDLE);
    if (t->config.keepalive_s)
        tcp_timer_arm(t, c, TCP_TIMER_IDLE, 1);
}

/* Resets a connection whose local address was removed, or whose remote address is now local. The
 * RST still uses the old source address. */
static void follow_addresses(struct tcp *t, struct tcp_conn *c)
{
    struct tcp_addresses a = tcp_conn_addresses(t, c);
    if (c->state == TCP_CLOSED ||
        (netif_is_local(t->nif, &a.local) && !netif_is_local(t->nif, &a.remote)))
        return;
    t->stats.address_resets++;
    tcp_conn_abort(t, c, STREAM_END_ABORTED);
}

/* The host can lower the MTU of a shared interface. */
static void follow_mtu(struct tcp *t, struct tcp_conn *c)
{
    if (t->nif->host != NULL && c->state != TCP_CLOSED)
        tcp_pmtu_too_big(t, c, t->nif->config.mtu);
}

void tcp_sweep(struct tcp *t)
{
    if (t->sweep_rests) {
        t->sweep_rests = false;
        return;
    }
    for (uint32_t i = 0; i < TCP_SWEEP && t->sweep; i++) {
        struct tcp_conn *c = conn_at(t, t->sweep--);
        if (t->changed & TCP_CHANGE_ADDRESSES) {
            follow_addresses(t, c);
            follow_mtu(t, c);
        }
        if (t->changed & TCP_CHANGE_KEEPALIVE)
            follow_keepalive(t, c);
    }
    if (t->sweep == 0)
        t->changed = 0;
}
