#include "quickload.h"
#include <stdio.h>
#include <string.h>
#include <rte_mbuf.h>
#include "arrivals.h"
#include "check.h"
#include "clients.h"
#include "clock.h"
#include "net_wire.h"
#include "rng.h"

#define BURST QUICKLOAD_BURST
#define ARP_INTERVAL_US 100000 /* between ARP requests */
#define WAIT_US 15000000       /* for the ARP reply: a NIC's link takes seconds to come up */
#define FILL_S 600
#define DRAIN_S 2               /* for the outstanding replies of a sample */
#define ROUND_CYCLES_MAX 100000 /* a longer iteration was preempted */
#define LEAVE_S 0.02
#define GIVE_UP_CHECKS 10
#define STALL_S 1 /* a client that waits longer is stalled */

static bool fail(const char *why)
{
    fprintf(stderr, "quickload: %s\n", why);
    return false;
}

/* ---- frames ---- */

/* Requests checksum offload from the port, as the node's stack does. */
static inline void frame_offloads(struct rte_mbuf *m)
{
    if (unlikely(m->ol_flags == 0))
        return;
    m->l2_len = sizeof(struct wire_eth);
    m->l3_len = sizeof(struct wire_ip4);
    m->ol_flags = RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IP_CKSUM | RTE_MBUF_F_TX_TCP_CKSUM;
}

static void frames_receive(struct quickload *g)
{
    struct rte_mbuf *frames[BURST];
    uint16_t n = g->queue->rx(g->queue, frames, BURST);
    for (uint16_t i = 0; i < n; i++) /* the node has just written them, on another core */
        rte_prefetch0(rte_pktmbuf_mtod(frames[i], const void *));
    for (uint16_t i = 0; i < n && !g->failed; i++)
        g->failed = !clients_take(g->clients, frames[i]);
    if (n == 0)
        return;
    rte_pktmbuf_free_bulk(frames, n);
    g->polls++;
}

static void frames_send(struct quickload *g)
{
    if (g->frame_count == 0) {
        uint32_t ready = clients_ready(g->clients);
        ready = ready < BURST ? ready : BURST;
        if (ready == 0 || rte_pktmbuf_alloc_bulk(g->queue->pool, g->frames, ready) != 0)
            return;
        for (uint32_t i = 0; i < ready; i++) {
            clients_write(g->clients, g->frames[i]);
            frame_offloads(g->frames[i]);
        }
        g->frame_first = 0;
        g->frame_count = (uint16_t)ready;
    }
    uint16_t sent = g->queue->tx(g->queue, g->frames + g->frame_first, g->frame_count);
    g->frame_first = (uint16_t)(g->frame_first + sent);
    g->frame_count = (uint16_t)(g->frame_count - sent);
}

static void stalls_check(struct quickload *g, uint64_t now)
{
    if (now - g->stall_check_tsc < STALL_S * clock_tsc_hz())
        return;
    g->stall_check_tsc = now;
    clients_mark_stalled(g->clients);
    g->silent = clients_stalled_count(g->clients) == g->options.connections ? g->silent + 1 : 0;
    if (g->silent == GIVE_UP_CHECKS)
        g->failed = !fail("the node stopped replying on all connections");
}

/* One loop iteration: receives, then sends. It counts as busy time if frames were received. */
static void poll_once(struct quickload *g)
{
    uint64_t now = clock_tsc(), polls = g->polls;
    clients_clock(g->clients, now);
    frames_receive(g);
    frames_send(g);
    stalls_check(g, now);
    uint64_t took = clock_tsc() - now;
    if (g->polls != polls && took < ROUND_CYCLES_MAX)
        g->busy_tsc += took;
}

static uint64_t tsc_in(double seconds)
{
    return clock_tsc() + (uint64_t)(seconds * (double)clock_tsc_hz());
}

/* Polls until the clients are idle. Returns false on timeout or failure. */
static bool drain(struct quickload *g, double seconds)
{
    for (uint64_t until = tsc_in(seconds); !clients_are_idle(g->clients) && !g->failed;) {
        poll_once(g);
        if (clock_tsc() > until)
            return false;
    }
    return !g->failed;
}

/* ---- ARP ---- */

static void arp_request_send(struct quickload *g)
{
    struct rte_mbuf *m = rte_pktmbuf_alloc(g->queue->pool);
    if (m == NULL)
        return;
    struct wire_eth *eth = rte_pktmbuf_mtod(m, struct wire_eth *);
    struct wire_arp *arp = (struct wire_arp *)(eth + 1);
    m->data_len = sizeof(*eth) + sizeof(*arp);
    m->pkt_len = m->data_len;
    memset(eth->dst, 0xff, sizeof(eth->dst));
    memcpy(eth->src, g->queue->info->mac, sizeof(eth->src));
    eth->type = wire16(WIRE_TYPE_ARP);
    *arp = (struct wire_arp){.hardware = wire16(1),
                             .protocol = wire16(WIRE_TYPE_IP4),
                             .hardware_len = 6,
                             .protocol_len = 4,
                             .op = wire16(1),
                             .sender = g->options.ip.w[3],
                             .target = g->options.server.w[3]};
    memcpy(arp->sender_mac, eth->src, sizeof(eth->src));
    if (g->queue->tx(g->queue, &m, 1) == 0)
        rte_pktmbuf_free(m);
}

static bool arp_reply_parse(const struct quickload *g, const struct rte_mbuf *m, uint8_t mac[6])
{
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    const struct wire_arp *arp = (const struct wire_arp *)(eth + 1);
    bool resolved = rte_pktmbuf_data_len(m) >= sizeof(*eth) + sizeof(*arp) &&
                    eth->type == wire16(WIRE_TYPE_ARP) && arp->op == wire16(2) &&
                    arp->sender == g->options.server.w[3];
    if (resolved)
        memcpy(mac, arp->sender_mac, 6);
    return resolved;
}

/* Resolves the node's MAC address, with retries because the node may still be starting. Returns
 * false on timeout. */
static bool neighbour_find(struct quickload *g, uint8_t mac[6])
{
    uint64_t retry_us = 0, end_us = clock_now_us() + WAIT_US;
    for (bool resolved = false; !resolved;) {
        struct rte_mbuf *frames[BURST];
        uint64_t now_us = clock_now_us();
        if (now_us > end_us)
            return false;
        if (now_us >= retry_us) {
            arp_request_send(g);
            retry_us = now_us + ARP_INTERVAL_US;
        }
        uint16_t n = g->queue->rx(g->queue, frames, BURST);
        for (uint16_t i = 0; i < n; i++)
            resolved |= arp_reply_parse(g, frames[i], mac);
        rte_pktmbuf_free_bulk(frames, n);
    }
    return true;
}

/* ---- samples ---- */

struct sample {
    unsigned kind;
    double rate, seconds;
    uint64_t answered;
};

static void sample_print(struct quickload *g, const struct sample *sample)
{
    static const double percents[] = {50, 99, 99.9, 100};
    double us = 1e6 / (double)clock_tsc_hz(), answered = (double)sample->answered;
    char name[REQUEST_KIND_NAME_SIZE];
    request_kinds_name(&g->options.kinds, sample->kind, name);
    printf("quickload %s %u %.0f %.0f", name,
           request_kinds_plan(&g->options.kinds, sample->kind).pipeline, sample->rate,
           answered / sample->seconds);
    for (unsigned i = 0; i < count_of(percents); i++)
        printf(" %.2f", us * (double)histogram_percentile(&g->latency, percents[i]));
    printf(" %.2f %.1f %u\n", (double)g->busy_tsc / (double)clock_tsc_hz() / sample->seconds,
           g->polls > 0 ? answered / (double)g->polls : 0, clients_stalled_count(g->clients));
    fflush(stdout);
}

static void sample_begin(struct quickload *g, const struct sample *sample)
{
    static struct arrivals arrivals;
    struct requests_plan plan = request_kinds_plan(&g->options.kinds, sample->kind);
    double now = (double)clock_tsc(), hz = (double)clock_tsc_hz();
    memset(&g->latency, 0, sizeof(g->latency));
    g->busy_tsc = g->polls = 0;
    if (sample->rate > 0)
        arrivals_init(&arrivals, now, hz * plan.pipeline / sample->rate, 1);
    CHECK(clients_plan(g->clients, &plan, sample->rate > 0 ? 0 : UINT32_MAX));
    CHECK(clients_time(g->clients, &g->latency, sample->rate > 0 ? &arrivals : NULL));
}

/* Takes one sample, then drains the requests that became due during it. If that takes longer than
 * the sample, the node is overloaded and the rest are dropped. Returns false on failure. */
static bool sample_run(struct quickload *g, struct sample *sample)
{
    sample_begin(g, sample);
    uint64_t before = clients_answered(g->clients), begin = clock_tsc();
    for (uint64_t end = tsc_in(g->options.seconds); clock_tsc() < end && !g->failed;)
        poll_once(g);
    sample->seconds = (double)(clock_tsc() - begin) / (double)clock_tsc_hz();
    sample->answered = clients_answered(g->clients) - before;
    clients_stop(g->clients, false);
    if (!drain(g, g->options.seconds))
        clients_stop(g->clients, true);
    if (!drain(g, DRAIN_S))
        return false;
    sample_print(g, sample);
    return true;
}

static bool keys_fill(struct quickload *g)
{
    const struct quickload_options *o = &g->options;
    struct requests_plan plan = {
        .kind = REQUEST_SET, .order = KEYS_ALL, .key_step = 1, .pipeline = 16};
    uint64_t turns = (uint64_t)o->connections * plan.pipeline;
    CHECK(clients_plan(g->clients, &plan, o->keys > turns ? o->keys : turns));
    return drain(g, FILL_S);
}

static uint16_t port_pick(void)
{
    uint16_t random;
    random_secret(&random, sizeof(random));
    return (uint16_t)(CLIENTS_PORT_MIN + random % (CLIENTS_PORT_MAX - CLIENTS_PORT_MIN));
}

static bool clients_begin(struct quickload *g)
{
    const struct quickload_options *o = &g->options;
    struct clients_options clients = {.connections = o->connections,
                                      .keys = o->keys,
                                      .value_bytes = o->value_bytes,
                                      .node_ip = wire32(o->server.w[3]),
                                      .ip = wire32(o->ip.w[3]),
                                      .node_port = (uint16_t)o->port,
                                      .port = port_pick(),
                                      .seed = 1};
    memcpy(clients.mac, g->queue->info->mac, sizeof(clients.mac));
    if (!neighbour_find(g, clients.node_mac))
        return fail("no ARP reply from the --server address");
    g->clients = clients_new(&clients);
    return g->clients != NULL ||
           fail("out of memory, or --value-bytes is too large for one TCP segment");
}

int quickload_run(void *arg)
{
    struct quickload *g = arg;
    const struct quickload_options *o = &g->options;
    g->failed = !clients_begin(g) || !keys_fill(g);
    for (unsigned round = 0; round < o->rounds; round++) {
        for (unsigned i = 0; i < request_kinds_count(&o->kinds) * o->rate_count; i++) {
            struct sample sample = {.kind = i / o->rate_count, .rate = o->rates[i % o->rate_count]};
            g->failed = g->failed || !sample_run(g, &sample);
        }
    }
    if (g->clients == NULL)
        return 0;
    clients_disconnect(g->clients);
    for (uint64_t until = tsc_in(LEAVE_S); clock_tsc() < until;) /* sends the resets */
        frames_send(g);
    return 0;
}
