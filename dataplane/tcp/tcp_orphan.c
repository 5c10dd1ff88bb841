#include "tcp_orphan.h"
#include <string.h>
#include "tcp_engine.h"

/* Connection IDs are assigned consecutively, so a run of unused entries ends the scan. A single one
 * does not: it may be a connection that was being initialized. */
#define UNUSED_ENOUGH 16

size_t tcp_pool_bytes(uint32_t conns_max)
{
    return conns_max * (sizeof(struct tcp_conn) + sizeof(struct tcp_addresses));
}

/* Uses the states in which tcp_conn_abort() sends an RST. If the next hop was never resolved, the
 * peer has received nothing. */
static bool needs_reset(const struct tcp_conn *c)
{
    static const uint8_t unknown[6];
    return c->id != 0 && c->state != TCP_CLOSED && c->state != TCP_SYN_SENT &&
           c->state != TCP_CLOSING && c->state != TCP_LAST_ACK &&
           memcmp(c->path.next_hop_mac, unknown, sizeof(unknown)) != 0;
}

bool tcp_orphan_next(const void *pool, uint32_t conns_max, uint32_t *at, struct tcp_orphan *orphan)
{
    const struct tcp_conn *conns = pool;
    const struct tcp_addresses *six = (const struct tcp_addresses *)(conns + conns_max);
    for (unsigned unused = 0; *at < conns_max && unused < UNUSED_ENOUGH;) {
        const struct tcp_conn *c = &conns[(*at)++];
        unused = c->id == 0 ? unused + 1 : 0;
        if (!needs_reset(c))
            continue;
        struct tcp_addresses a = tcp_addresses(&c->key, &six[c - conns]);
        *orphan = (struct tcp_orphan){.remote = a.remote,
                                      .local = a.local,
                                      .remote_port = c->key.remote_port,
                                      .local_port = c->key.local_port,
                                      .snd_una = c->snd_una,
                                      .snd_nxt = c->snd_max,
                                      .rcv_nxt = c->rcv_nxt,
                                      .mark = c->path.mark};
        memcpy(orphan->next_hop_mac, c->path.next_hop_mac, sizeof(orphan->next_hop_mac));
        return true;
    }
    return false;
}

void tcp_orphan_reset(struct tcp *t, const struct tcp_orphan *orphan)
{
    struct tcp_bare b = {.src = &orphan->local,
                         .dst = &orphan->remote,
                         .src_port = orphan->local_port,
                         .dst_port = orphan->remote_port,
                         .seq = orphan->snd_una,
                         .ack = orphan->rcv_nxt,
                         .flags = FLAG_RST | FLAG_ACK};
    struct net_path path = {.mac_from_peer = true, .mark = netif_mark(t->nif, orphan->mark >> 2)};
    memcpy(path.next_hop_mac, orphan->next_hop_mac, sizeof(path.next_hop_mac));
    if (orphan->snd_una != orphan->snd_nxt)
        tcp_emit_bare(t, &b, &path);
    b.seq = orphan->snd_nxt;
    tcp_emit_bare(t, &b, &path);
}

void tcp_orphan_reset_all(struct tcp *t)
{
    struct tcp_orphan orphan;
    for (uint32_t at = 0; tcp_orphan_next(t->conns, t->config.conns_max, &at, &orphan);)
        tcp_orphan_reset(t, &orphan);
}
