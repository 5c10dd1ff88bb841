#include "tcp_orphan.h"
#include <string.h>
#include "tcp_engine.h"

/* Numbers are given out without gaps, so the first that nobody has had ends the walk; but a few may
 * look like that: of connections that were just being made. */
#define UNUSED_ENOUGH 16

size_t tcp_pool_bytes(uint32_t conns_max)
{
    return conns_max * (sizeof(struct tcp_conn) + sizeof(struct tcp_addresses));
}

/* As tcp_conn_abort() has it; and without an address to send to nothing was ever said. */
static bool has_to_hear(const struct tcp_conn *c)
{
    static const uint8_t unknown[6];
    return c->id != 0 && c->state != TCP_CLOSED && c->state != TCP_SYN_SENT &&
           c->state != TCP_CLOSING && c->state != TCP_LAST_ACK &&
           memcmp(c->path.next_hop_mac, unknown, sizeof(unknown)) != 0;
}

bool tcp_orphan_next(const void *pool, uint32_t conns_max, uint32_t *at, struct tcp_orphan *left)
{
    const struct tcp_conn *conns = pool;
    const struct tcp_addresses *six = (const struct tcp_addresses *)(conns + conns_max);
    for (unsigned unused = 0; *at < conns_max && unused < UNUSED_ENOUGH;) {
        const struct tcp_conn *c = &conns[(*at)++];
        unused = c->id == 0 ? unused + 1 : 0;
        if (!has_to_hear(c))
            continue;
        struct tcp_addresses a = tcp_addresses(&c->key, &six[c - conns]);
        *left = (struct tcp_orphan){.remote = a.remote,
                                    .local = a.local,
                                    .remote_port = c->key.remote_port,
                                    .local_port = c->key.local_port,
                                    .snd_una = c->snd_una,
                                    .snd_nxt = c->snd_max,
                                    .rcv_nxt = c->rcv_nxt};
        memcpy(left->next_hop_mac, c->path.next_hop_mac, sizeof(left->next_hop_mac));
        return true;
    }
    return false;
}

void tcp_orphan_reset(struct tcp *t, const struct tcp_orphan *left)
{
    struct tcp_bare b = {.src = &left->local,
                         .dst = &left->remote,
                         .src_port = left->local_port,
                         .dst_port = left->remote_port,
                         .seq = left->snd_una,
                         .ack = left->rcv_nxt,
                         .flags = FLAG_RST | FLAG_ACK};
    struct net_path path = {.mac_from_peer = true};
    memcpy(path.next_hop_mac, left->next_hop_mac, sizeof(path.next_hop_mac));
    if (left->snd_una != left->snd_nxt)
        tcp_emit_bare(t, &b, &path);
    b.seq = left->snd_nxt;
    tcp_emit_bare(t, &b, &path);
}

void tcp_orphan_reset_all(struct tcp *t)
{
    struct tcp_orphan left;
    for (uint32_t at = 0; tcp_orphan_next(t->conns, t->config.conns_max, &at, &left);)
        tcp_orphan_reset(t, &left);
}
