/* ICMP errors: RFC 5927 (only what quotes a segment in flight counts), RFC 1191 and 8201 (path
 * MTU), RFC 1122, 4.2.3.9 and RFC 5461 (errors do not end an open connection). */
#include "tcp_engine.h"

void tcp_icmp_input(void *l4, const struct ip_addr *remote, const struct ip_addr *local,
                    const struct icmp_error *e)
{
    struct tcp *t = l4;
    tcp_clock(t);
    struct flow_tuple tuple = {.remote = *remote,
                               .local = *local,
                               .remote_port = e->remote_port,
                               .local_port = e->local_port};
    uint32_t number;
    struct tcp_key *key = tcp_table_find(t, &tuple, tcp_flow_hash(t, &tuple), &number);
    if (!key || (number & TCP_NUMBER_WAIT))
        return;
    struct tcp_conn *c = conn_at(t, number);
    if (seq_lt(e->seq, c->snd_una) || !seq_lt(e->seq, c->snd_max))
        return;
    if (e->kind == ICMP_TOO_BIG) {
        tcp_pmtu_too_big(t, c, e->mtu);
    } else if (e->kind == ICMP_UNREACHABLE_HARD && c->state == TCP_SYN_SENT) {
        t->stats.connect_failures++;
        tcp_conn_kill(t, c, STREAM_END_REFUSED);
    }
}
