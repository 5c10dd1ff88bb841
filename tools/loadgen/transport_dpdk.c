/* The node's own stack, on any port that the node can use. Each lcore polls one queue. As in the
 * node, it forwards the frames of other lcores' connections through rings. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "check.h"
#include "eal.h"
#include "flow.h"
#include "neigh.h"
#include "net_output.h"
#include "netif.h"
#include "port_open.h"
#include "rng.h"
#include "tcp.h"
#include "transport.h"

#define RX_BURST 32
#define CLUSTER_CONNECTIONS_MAX 65536 /* of one lcore and address */
#define TX_DRAIN_US 100000            /* for a NIC or a vhost peer to take the last resets */
#define FORWARD_RING_SIZE 4096

/* One address with a stack of its own; all share the port. */
struct host {
    struct dpdk_lcore *lcore;
    struct netif *net;
    struct tcp *tcp;
    const struct tcp_stats *stats;
};

/* The state of one lcore. */
struct dpdk_lcore {
    struct mailbox mailbox; /* of struct neighbour_mail */
    struct rte_ring *forwarded;
    const struct loadgen_options *options;
    struct port_queue *queue;
    struct host hosts[LOADGEN_ADDRESSES_MAX];
    unsigned index, opened;
    uint64_t forward_drops;
    bool announced;
};

struct neighbour_mail {
    struct mail mail;
    unsigned host;
    struct ip_addr address;
    uint8_t mac[6];
};

/* Constant while the lcores run. */
static struct {
    struct flow_steering steering;
    struct dpdk_lcore *lcores;
    unsigned count;
    struct eal eal;
    struct port *port;
    uint8_t rss_key[RSS_KEY_SIZE];
} run;

static struct stream *dpdk_connect(unsigned lcore, const struct ip_addr *address, uint16_t port)
{
    struct dpdk_lcore *g = &run.lcores[lcore];
    struct host *h = &g->hosts[g->opened % g->options->addresses];
    if (ip_addr_is4(address) != ip_addr_is4(&g->options->ip)) {
        errno = EAFNOSUPPORT;
        return NULL;
    }
    /* Only three SYNs could wait for ARP; the others would be retransmitted a second later. */
    if (!netif_reachable(h->net, address)) {
        errno = EAGAIN;
        return NULL;
    }
    /* For switches with MLD snooping. An earlier report would be lost while the link trains. */
    if (lcore == 0 && !g->announced && !ip_addr_is4(address))
        netif_announce(h->net);
    g->announced = true;
    struct stream *s = tcp_connect(h->tcp, address, port, 0, NULL, NULL);
    g->opened += s != NULL;
    errno = EAGAIN;
    return s;
}

/* Which host a frame is for: by the last byte of the IPv4 destination, or of an ARP packet's
 * target. */
static unsigned frame_host(const struct dpdk_lcore *g, struct rte_mbuf *m)
{
    const struct rte_ether_hdr *eth = rte_pktmbuf_mtod(m, const struct rte_ether_hdr *);
    unsigned at = eth->ether_type == rte_cpu_to_be_16(RTE_ETHER_TYPE_ARP) ? 41 : 33;
    if (rte_pktmbuf_data_len(m) <= at)
        return 0;
    uint8_t last = *rte_pktmbuf_mtod_offset(m, const uint8_t *, at);
    unsigned host = (unsigned)(uint8_t)(last - g->options->ip.b[15]);
    return host < g->options->addresses ? host : 0;
}

static void host_receive(struct host *h, struct rte_mbuf **frames, uint16_t n)
{
    netif_receive(h->net, frames, n);
}

static void host_forwarded_input(struct host *h, struct rte_mbuf **frames, uint16_t n)
{
    tcp_forwarded_input(h->tcp, frames, n);
}

static void frames_input(struct dpdk_lcore *g, struct rte_mbuf **frames, uint16_t n,
                         void (*input)(struct host *, struct rte_mbuf **, uint16_t))
{
    if (n > 0 && g->options->addresses == 1) {
        input(&g->hosts[0], frames, n);
        return;
    }
    for (uint16_t i = 0; i < n; i++)
        input(&g->hosts[frame_host(g, frames[i])], &frames[i], 1);
}

static void frame_forward(void *arg, uint16_t owner, struct rte_mbuf *frame)
{
    struct dpdk_lcore *g = arg;
    if (rte_ring_mp_enqueue(run.lcores[owner].forwarded, frame) != 0) {
        g->forward_drops++;
        rte_pktmbuf_free(frame);
    }
}

/* The receiver is NULL when the mailbox is emptied at the end. */
static void neighbour_mail_run(struct mail *mail, void *receiver)
{
    struct neighbour_mail *m = container_from(mail, struct neighbour_mail, mail);
    struct dpdk_lcore *g = receiver;
    if (g != NULL)
        netif_neighbour_set(g->hosts[m->host].net, &m->address, m->mac);
    free(m);
}

/* Lcore 0 receives all ARP and neighbour discovery replies, and passes them on. */
static void neighbour_learned(void *arg, const struct ip_addr *address, const uint8_t mac[6])
{
    struct host *h = arg;
    for (unsigned i = 1; i < run.count; i++) {
        struct neighbour_mail *m = malloc(sizeof(*m));
        if (m == NULL)
            return; /* the lcore repeats its request */
        m->mail.run = neighbour_mail_run;
        m->host = (unsigned)(h - h->lcore->hosts);
        m->address = *address;
        memcpy(m->mac, mac, sizeof(m->mac));
        mail_post(&run.lcores[i].mailbox, &m->mail);
    }
}

/* Returns true if any frame has arrived. */
static bool receive(struct dpdk_lcore *g)
{
    struct rte_mbuf *frames[RX_BURST];
    uint16_t received = g->queue->rx(g->queue, frames, RX_BURST);
    frames_input(g, frames, received, host_receive);
    if (run.count == 1)
        return received > 0;
    unsigned n = rte_ring_sc_dequeue_burst(g->forwarded, (void **)frames, RX_BURST, NULL);
    frames_input(g, frames, (uint16_t)n, host_forwarded_input);
    mailbox_run(&g->mailbox, g, RX_BURST);
    return received + n > 0;
}

static uint64_t dpdk_iterate(struct load *l)
{
    struct dpdk_lcore *g = &run.lcores[l->host.lcore];
    struct host *end = g->hosts + g->options->addresses;
    for (struct host *h = g->hosts; h < end; h++)
        h->net->now_us = l->now_us;
    bool busy = receive(g);
    for (struct host *h = g->hosts; h < end; h++) {
        tcp_timers(h->tcp, 256);
        netif_tick(h->net);
        tcp_deliver(h->tcp);
    }
    load_poll(l);
    for (struct host *h = g->hosts; h < end; h++) {
        /* Waiting for a full TX ring is the link's limit, and does not count as work. */
        uint64_t segments = h->stats->segments_out;
        tcp_flush(h->tcp);
        busy |= h->stats->segments_out != segments;
        if (h->net->tx_count > 0)
            netif_flush(h->net);
    }
    uint64_t before_ns = l->now_ns;
    load_time_set(l, loadgen_now_ns());
    return busy ? 0 : l->now_ns - before_ns;
}

static struct losses dpdk_lcore_losses(unsigned lcore)
{
    const struct dpdk_lcore *g = &run.lcores[lcore];
    struct losses sum = {.drops = g->forward_drops};
    for (const struct host *h = g->hosts; h < g->hosts + g->options->addresses; h++) {
        sum.drops += h->net->stats->tx_port_drops + h->stats->rx_memory_drops + h->stats->ooo_drops;
        sum.retransmissions += h->stats->retransmitted_segments;
    }
    return sum;
}

static void dpdk_leave(unsigned lcore)
{
    struct dpdk_lcore *g = &run.lcores[lcore];
    uint64_t until_ns = loadgen_now_ns() + TX_DRAIN_US * UINT64_C(1000);
    for (unsigned i = 0; i < g->options->addresses; i++) {
        tcp_free(g->hosts[i].tcp);
        while (g->hosts[i].net->tx_count > 0 && loadgen_now_ns() < until_ns)
            netif_flush(g->hosts[i].net);
    }
}

static bool host_build(struct dpdk_lcore *g, struct host *h, struct netif_config *net)
{
    const struct load_plan *plan = &g->options->plan;
    unsigned share = plan->connections / run.count / g->options->addresses;
    struct tcp_config tcp = {.conns_max = plan->cluster ? CLUSTER_CONNECTIONS_MAX : share + 1024,
                             .backlog = 16,
                             .ecn_passive = true, /* as Linux clients by default */
                             .rx_memory_bytes = 256u << 20,
                             .lcore = (uint16_t)g->index,
                             .steering = &run.steering,
                             .seed = 7 + g->index};
    random_secret(tcp.secret, sizeof(tcp.secret));
    h->lcore = g;
    h->net = netif_new(g->queue, net, tcp_l4_ops(), NULL);
    if (h->net == NULL)
        return false;
    h->net->now_us = loadgen_now_ns() / 1000;
    h->net->neighbours->hold_down_us = 0; /* the link may still be training */
    h->net->foreign = frame_forward;
    h->net->foreign_arg = g;
    h->net->neighbour_learned = neighbour_learned;
    h->net->neighbour_arg = h;
    h->tcp = tcp_new(h->net, &tcp);
    if (h->tcp == NULL)
        return false;
    h->net->l4_arg = h->tcp;
    h->stats = tcp_stats(h->tcp);
    return true;
}

static bool lcore_build(struct dpdk_lcore *g, const struct loadgen_options *o)
{
    const struct port_info *port = g->queue->info;
    struct netif_config net = {
        .mtu = port->mtu, .seed = 1, .steering = &run.steering, .lcore = (uint16_t)g->index};
    bool is4 = ip_addr_is4(&o->ip);
    *(is4 ? &net.ip4 : &net.ip6) = o->ip;
    *(is4 ? &net.prefix4 : &net.prefix6) = o->prefix;
    *(is4 ? &net.gateway4 : &net.gateway6) = o->gateway;
    memcpy(net.mac, port->mac, 6);
    g->options = o;
    char name[32];
    snprintf(name, sizeof(name), "forwarded%u", g->index);
    g->forwarded = rte_ring_create(name, FORWARD_RING_SIZE, SOCKET_ID_ANY, RING_F_SC_DEQ);
    if (g->forwarded == NULL || !mailbox_init(&g->mailbox))
        return false;
    for (unsigned i = 0; i < o->addresses; i++) {
        if (!host_build(g, &g->hosts[i], &net))
            return false;
        net.ip4.b[15]++;
    }
    return true;
}

static void lcore_free(struct dpdk_lcore *g)
{
    void *frame;
    while (rte_ring_sc_dequeue(g->forwarded, &frame) == 0)
        rte_pktmbuf_free(frame);
    rte_ring_free(g->forwarded);
    mailbox_run(&g->mailbox, NULL, UINT32_MAX);
    mailbox_fini(&g->mailbox);
    for (unsigned i = 0; i < g->options->addresses; i++)
        netif_free(g->hosts[i].net);
}

static bool lcores_build(const struct loadgen_options *o, struct port *port, const uint8_t *rss_key)
{
    size_t size = run.count * sizeof(*run.lcores);
    flow_init(&run.steering, rss_key, (uint16_t)run.count);
    flow_follow_port(&run.steering, port_info_get(port)->rss_entries);
    run.lcores = aligned_alloc(alignof(struct dpdk_lcore), size);
    if (run.lcores == NULL)
        return false;
    memset(run.lcores, 0, size);
    for (unsigned i = 0; i < run.count; i++) {
        run.lcores[i].index = i;
        run.lcores[i].queue = port_queue_get(port, (int)i);
        if (!lcore_build(&run.lcores[i], o))
            return false;
    }
    return true;
}

static void small_pages_report(const struct eal *eal)
{
    const char *cause = eal->small_pages_cause;
    if (cause[0] == '\0')
        cause = "No hugepages are reserved; slotwire doctor prints how many are needed";
    fprintf(stderr, "loadgen: warning: using small pages, which may lower the rate. %s\n", cause);
}

/* Starts EAL and opens the port. Returns NULL after printing the cause. */
static struct port *port_start(const struct loadgen_options *o, struct eal *eal,
                               const uint8_t *rss_key)
{
    char err[PORT_ERROR_SIZE];
    int hugepages = o->is_device ? HUGEPAGES_AUTO : HUGEPAGES_NO;
    struct eal_options eal_options = {.nic = o->nic,
                                      .lcores = o->lcores,
                                      .packet_buffers = o->packet_buffers,
                                      .mtu = (uint16_t)o->mtu,
                                      .file_prefix = "",
                                      .hugepages = o->huge ? HUGEPAGES_YES : hugepages};
    struct port_options port_options = {.nic = o->nic,
                                        .fault = "",
                                        .mac = o->mac,
                                        .ip = o->ip_text,
                                        .ip6 = ip_addr_is4(&o->ip) ? NULL : o->ip_text,
                                        .mtu = (uint16_t)o->mtu,
                                        .vlan = (uint16_t)o->vlan,
                                        .rss_key = rss_key,
                                        .large_segments = true};
    bool started = eal_start(&eal_options, eal, err);
    if (started && o->is_device && !eal->hugepages)
        small_pages_report(eal);
    struct port *port = started ? port_open(&port_options, eal, err) : NULL;
    if (port == NULL)
        fprintf(stderr, "loadgen: %s\n", err);
    return port;
}

static bool dpdk_open(const struct loadgen_options *o, unsigned lcores)
{
    run.count = lcores;
    random_secret(run.rss_key, sizeof(run.rss_key));
    flow_key_spread_ports(run.rss_key);
    run.port = port_start(o, &run.eal, run.rss_key);
    if (run.port == NULL)
        return false;
    if (lcores_build(o, run.port, run.rss_key))
        return true;
    fputs("loadgen: cannot set up the TCP stacks: out of memory\n", stderr);
    return false;
}

static bool dpdk_launch(unsigned lcore, int (*function)(void *), void *arg)
{
    eal_lcore_launch(&run.eal, (int)lcore, function, arg);
    return true;
}

static bool dpdk_link_poll(void)
{
    port_poll(run.port);
    return port_link_get(run.port).up;
}

static bool dpdk_has_hugepages(void)
{
    return run.eal.hugepages;
}

static struct losses dpdk_shared_losses(void)
{
    struct port_stats stats = {0};
    (void)port_stats_get(run.port, &stats);
    return (struct losses){.drops = stats.rx_missed + stats.rx_errors + stats.rx_no_buffer};
}

static void dpdk_close(void)
{
    eal_lcores_join(&run.eal);
    usleep(TX_DRAIN_US);
    for (unsigned i = 0; i < run.count; i++)
        lcore_free(&run.lcores[i]);
    free(run.lcores);
    port_close(run.port);
    eal_stop(&run.eal);
}

const struct transport transport_dpdk = {
    .open = dpdk_open,
    .launch = dpdk_launch,
    .link_poll = dpdk_link_poll,
    .shared_losses = dpdk_shared_losses,
    .has_hugepages = dpdk_has_hugepages,
    .close = dpdk_close,
    .connect = dpdk_connect,
    .iterate = dpdk_iterate,
    .lcore_losses = dpdk_lcore_losses,
    .leave = dpdk_leave,
};
