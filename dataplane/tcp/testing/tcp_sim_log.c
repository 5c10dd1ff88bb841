#include <stdio.h>
#include <string.h>
#include "tcp_sim.h"

void sim_moment_add(struct sim *s, struct sim_moment *m, const uint8_t *frame, uint32_t len,
                    bool lost)
{
    const uint8_t tcp = 6, syn = 2;
    if (len < 54 || frame[23] != tcp)
        return;
    uint32_t seq, headers = 34 + (uint32_t)(frame[46] >> 4) * 4;
    memcpy(&seq, frame + 38, sizeof(seq));
    seq = __builtin_bswap32(seq);
    if (frame[47] & syn)
        s->log_end = seq + 1;
    if (len == headers)
        return;
    bool again = (int32_t)(seq - s->log_end) < 0;
    if (!again)
        s->log_end = seq + len - headers;
    m->fresh += !again;
    m->again += again;
    m->lost += lost;
}

void sim_moment_print(const struct sim *s, const struct sim_moment *m)
{
    const struct sim_app *client = &s->node[0].app, *server = &s->node[1].app;
    uint64_t request = client->received / (client->expect_total / s->requests) + 1;
    if (m->fresh + m->again == 0 || request != s->log_request || !server->stream)
        return;
    const struct tcp_conn *c = tcp_conn_of(server->stream);
    double mss = c->mss;
    printf("%7.1f ms  %4u new %4u again %4u lost   cwnd %.1f",
           (double)(s->now_us - s->asked_us) / 1000, m->fresh, m->again, m->lost,
           c->cc.cwnd_bytes / mss);
    if (c->cc.ssthresh_bytes != TCP_CWND_MAX)
        printf(" ssthresh %.1f", c->cc.ssthresh_bytes / mss);
    puts(c->flags & TCPF_FAST_RECOVERY  ? " recovery"
         : c->flags & TCPF_RTO_RECOVERY ? " timeout"
                                        : "");
}
