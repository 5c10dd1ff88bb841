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
#define ASK_US 100000    /* between questions for the node's address */
#define WAIT_US 15000000 /* for its answer: a card takes seconds until its link is up */
#define FILL_S 600
#define DRAIN_S 2               /* for what is left of a piece */
#define ROUND_CYCLES_MAX 100000 /* a longer one was interrupted */
#define LEAVE_S 0.02
#define GIVE_UP_LOOKS 10
#define LOOK_S 1 /* how long an answer may take */

static bool fail(const char *why)
{
    fprintf(stderr, "quickload: %s\n", why);
    return false;
}

/* ---- frames ---- */

/* The port sums: what the stack asks of a port is asked here, too. */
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

static void look_after(struct quickload *g, uint64_t now)
{
    if (now - g->stall_check_tsc < LOOK_S * clock_tsc_hz())
        return;
    g->stall_check_tsc = now;
    clients_mark_stalled(g->clients);
    g->silent = clients_stalled_count(g->clients) == g->options.connections ? g->silent + 1 : 0;
    if (g->silent == GIVE_UP_LOOKS)
        g->failed = !fail("the node does not answer any more");
}

/* Every client's frames of this moment. What it took counts while there were any. */
static void round_once(struct quickload *g)
{
    uint64_t now = clock_tsc(), polls = g->polls;
    clients_clock(g->clients, now);
    frames_receive(g);
    frames_send(g);
    look_after(g, now);
    uint64_t took = clock_tsc() - now;
    if (g->polls != polls && took < ROUND_CYCLES_MAX)
        g->busy_tsc += took;
}

static uint64_t tsc_in(double seconds)
{
    return clock_tsc() + (uint64_t)(seconds * (double)clock_tsc_hz());
}

/* Until the clients rest; false: not in that time. */
static bool rest(struct quickload *g, double seconds)
{
    for (uint64_t until = tsc_in(seconds); !clients_are_idle(g->clients) && !g->failed;) {
        round_once(g);
        if (clock_tsc() > until)
            return false;
    }
    return !g->failed;
}

/* ---- who the node is ---- */

static void neighbour_ask(struct quickload *g)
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

static bool neighbour_heard(const struct quickload *g, const struct rte_mbuf *m, uint8_t mac[6])
{
    const struct wire_eth *eth = rte_pktmbuf_mtod(m, const struct wire_eth *);
    const struct wire_arp *arp = (const struct wire_arp *)(eth + 1);
    bool heard = rte_pktmbuf_data_len(m) >= sizeof(*eth) + sizeof(*arp) &&
                 eth->type == wire16(WIRE_TYPE_ARP) && arp->op == wire16(2) &&
                 arp->sender == g->options.server.w[3];
    if (heard)
        memcpy(mac, arp->sender_mac, 6);
    return heard;
}

/* The node may still be starting. */
static bool neighbour_find(struct quickload *g, uint8_t mac[6])
{
    uint64_t ask_us = 0, end_us = clock_now_us() + WAIT_US;
    for (bool heard = false; !heard;) {
        struct rte_mbuf *frames[BURST];
        uint64_t now_us = clock_now_us();
        if (now_us > end_us)
            return false;
        if (now_us >= ask_us) {
            neighbour_ask(g);
            ask_us = now_us + ASK_US;
        }
        uint16_t n = g->queue->rx(g->queue, frames, BURST);
        for (uint16_t i = 0; i < n; i++)
            heard |= neighbour_heard(g, frames[i], mac);
        rte_pktmbuf_free_bulk(frames, n);
    }
    return true;
}

/* ---- pieces ---- */

struct piece {
    unsigned kind;
    double rate, seconds;
    uint64_t answered;
};

static void piece_print(struct quickload *g, const struct piece *piece)
{
    static const double percents[] = {50, 99, 99.9, 100};
    double us = 1e6 / (double)clock_tsc_hz(), answered = (double)piece->answered;
    char name[REQUEST_KIND_NAME_SIZE];
    request_kinds_name(&g->options.kinds, piece->kind, name);
    printf("quickload %s %u %.0f %.0f", name,
           request_kinds_plan(&g->options.kinds, piece->kind).pipeline, piece->rate,
           answered / piece->seconds);
    for (unsigned i = 0; i < count_of(percents); i++)
        printf(" %.2f", us * (double)histogram_percentile(&g->latency, percents[i]));
    printf(" %.2f %.1f %u\n", (double)g->busy_tsc / (double)clock_tsc_hz() / piece->seconds,
           g->polls > 0 ? answered / (double)g->polls : 0, clients_stalled_count(g->clients));
    fflush(stdout);
}

static void piece_begin(struct quickload *g, const struct piece *piece)
{
    static struct arrivals arrivals;
    struct requests_plan plan = request_kinds_plan(&g->options.kinds, piece->kind);
    double now = (double)clock_tsc(), hz = (double)clock_tsc_hz();
    memset(&g->latency, 0, sizeof(g->latency));
    g->busy_tsc = g->polls = 0;
    if (piece->rate > 0)
        arrivals_init(&arrivals, now, hz * plan.pipeline / piece->rate, 1);
    CHECK(clients_plan(g->clients, &plan, piece->rate > 0 ? 0 : UINT32_MAX));
    CHECK(clients_time(g->clients, &g->latency, piece->rate > 0 ? &arrivals : NULL));
}

/* What was due while the piece lasted is answered before the next one begins, if that takes no
 * longer than the piece: the node does not keep up then. */
static bool piece_run(struct quickload *g, struct piece *piece)
{
    piece_begin(g, piece);
    uint64_t before = clients_answered(g->clients), begin = clock_tsc();
    for (uint64_t end = tsc_in(g->options.seconds); clock_tsc() < end && !g->failed;)
        round_once(g);
    piece->seconds = (double)(clock_tsc() - begin) / (double)clock_tsc_hz();
    piece->answered = clients_answered(g->clients) - before;
    clients_stop(g->clients, false);
    if (!rest(g, g->options.seconds))
        clients_stop(g->clients, true);
    if (!rest(g, DRAIN_S))
        return false;
    piece_print(g, piece);
    return true;
}

static bool keys_fill(struct quickload *g)
{
    const struct quickload_options *o = &g->options;
    struct requests_plan plan = {
        .kind = REQUEST_SET, .order = KEYS_ALL, .key_step = 1, .pipeline = 16};
    uint64_t turns = (uint64_t)o->connections * plan.pipeline;
    CHECK(clients_plan(g->clients, &plan, o->keys > turns ? o->keys : turns));
    return rest(g, FILL_S);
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
        return fail("nobody has the server's address");
    g->clients = clients_new(&clients);
    return g->clients != NULL || fail("out of memory, or a value that does not fit a segment");
}

int quickload_run(void *arg)
{
    struct quickload *g = arg;
    const struct quickload_options *o = &g->options;
    g->failed = !clients_begin(g) || !keys_fill(g);
    for (unsigned round = 0; round < o->rounds; round++) {
        for (unsigned i = 0; i < request_kinds_count(&o->kinds) * o->rate_count; i++) {
            struct piece piece = {.kind = i / o->rate_count, .rate = o->rates[i % o->rate_count]};
            g->failed = g->failed || !piece_run(g, &piece);
        }
    }
    if (g->clients == NULL)
        return 0;
    clients_disconnect(g->clients);
    for (uint64_t until = tsc_in(LEAVE_S); clock_tsc() < until;) /* the port must not go before */
        frames_send(g);
    return 0;
}
