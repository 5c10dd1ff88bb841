/* The load generator: many pipelining Redis clients, over the node's own stack and any port that
 * the node itself can use. Prints one line per figure: "loadgen METRIC VALUE UNIT".
 *
 * Each lcore polls one queue and has its own share of the connections. As in the node, it forwards
 * the frames of other lcores' connections through rings. EAL's main thread follows the link. */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <rte_ether.h>
#include <rte_mbuf.h>
#include <rte_ring.h>
#include "check.h"
#include "clock.h"
#include "eal.h"
#include "flow.h"
#include "load_client.h"
#include "loadgen_options.h"
#include "log.h"
#include "metrics.h"
#include "net_output.h"
#include "netif.h"
#include "port_open.h"
#include "qsbr.h"
#include "rng.h"
#include "tcp.h"

#define RX_BURST 32
#define CONNECT_BURST 64 /* connections opened per round: a listener's backlog is finite */
#define LINK_POLL_MS 100
#define TX_DRAIN_US 100000 /* for a NIC to send the last resets before it is stopped */
#define FORWARD_RING_SIZE 4096

/* One address with a stack of its own; all share the port. */
struct host {
    struct generator *generator;
    struct netif *net;
    struct tcp *tcp;
};

/* The state of one lcore. */
struct generator {
    struct mailbox mailbox; /* of struct neighbour_mail */
    struct rte_ring *forwarded;
    const struct loadgen_options *options;
    struct port_queue *queue;
    struct host hosts[LOADGEN_ADDRESSES_MAX];
    struct load load;
    unsigned index, connections, opened;
};

struct neighbour_mail {
    struct mail mail;
    unsigned host;
    struct ip_addr address;
    uint8_t mac[6];
};

/* The atomics publish no other data. The main thread reads the results after joining the lcores. */
static struct {
    struct flow_steering steering;
    struct generator *generators;
    unsigned count;
    atomic_uint connected, finished; /* lcores */
    atomic_bool stop;                /* after a signal, or a failure on any lcore */
} run;

static bool stopping(void)
{
    return atomic_load_explicit(&run.stop, memory_order_relaxed);
}

static void stop_all(int signo)
{
    atomic_store_explicit(&run.stop, true, memory_order_relaxed);
}

static bool all_lcores(atomic_uint *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed) == run.count;
}

static void open_some(struct generator *g)
{
    const struct loadgen_options *o = g->options;
    /* No more half-open ones than a listener's backlog takes. */
    for (unsigned i = 0; i < CONNECT_BURST && g->opened < g->connections &&
                         g->opened - g->load.connected < CONNECT_BURST;
         i++) {
        struct host *h = &g->hosts[g->opened % o->addresses];
        /* Only three SYNs could wait for ARP; the others would be retransmitted a second later. */
        if (!netif_reachable(h->net, &o->server) ||
            !load_client_open(&g->load, h->tcp, &o->server, (uint16_t)o->port))
            return; /* the neighbour is not resolved yet, or no port: next round */
        g->opened++;
    }
}

/* Which host a frame is for: by the last byte of the IPv4 destination, or of an ARP packet's
 * target. */
static unsigned frame_host(const struct generator *g, struct rte_mbuf *m)
{
    const struct rte_ether_hdr *eth = rte_pktmbuf_mtod(m, const struct rte_ether_hdr *);
    unsigned at = eth->ether_type == rte_cpu_to_be_16(RTE_ETHER_TYPE_ARP) ? 41 : 33;
    if (rte_pktmbuf_data_len(m) <= at)
        return 0;
    uint8_t last = *rte_pktmbuf_mtod_offset(m, const uint8_t *, at);
    unsigned host = (unsigned)(uint8_t)(last - g->options->ip.b[15]);
    return host < g->options->addresses ? host : 0;
}

static void frames_input(struct generator *g, struct rte_mbuf **frames, uint16_t n,
                         void (*input)(struct netif *, struct rte_mbuf **, uint16_t))
{
    if (n > 0 && g->options->addresses == 1) {
        input(g->hosts[0].net, frames, n);
        return;
    }
    for (uint16_t i = 0; i < n; i++)
        input(g->hosts[frame_host(g, frames[i])].net, &frames[i], 1);
}

static void frame_forward(void *arg, uint16_t owner, struct rte_mbuf *frame)
{
    if (rte_ring_mp_enqueue(run.generators[owner].forwarded, frame) != 0)
        rte_pktmbuf_free(frame);
}

/* The receiver is NULL when the mailbox is emptied at the end. */
static void neighbour_mail_run(struct mail *mail, void *receiver)
{
    struct neighbour_mail *m = container_from(mail, struct neighbour_mail, mail);
    struct generator *g = receiver;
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
        m->host = (unsigned)(h - h->generator->hosts);
        m->address = *address;
        memcpy(m->mac, mac, sizeof(m->mac));
        mail_post(&run.generators[i].mailbox, &m->mail);
    }
}

static void receive(struct generator *g)
{
    struct rte_mbuf *frames[RX_BURST];
    frames_input(g, frames, g->queue->rx(g->queue, frames, RX_BURST), netif_receive);
    if (run.count == 1)
        return;
    unsigned n = rte_ring_sc_dequeue_burst(g->forwarded, (void **)frames, RX_BURST, NULL);
    frames_input(g, frames, (uint16_t)n, netif_input);
    mailbox_run(&g->mailbox, g, RX_BURST);
}

static void round_once(struct generator *g)
{
    uint64_t now_us = clock_now_us();
    g->load.now_us = now_us;
    for (unsigned i = 0; i < g->options->addresses; i++)
        g->hosts[i].net->now_us = now_us;
    receive(g);
    for (unsigned i = 0; i < g->options->addresses; i++) {
        struct host *h = &g->hosts[i];
        tcp_timers(h->tcp, 256);
        netif_tick(h->net);
        tcp_deliver(h->tcp);
        load_flush(&g->load);
        tcp_flush(h->tcp);
        if (h->net->tx_count > 0)
            netif_flush(h->net);
    }
    qsbr_quiescent();
}

/* Returns true when all lcores have all their connections. */
static bool connect_all(struct generator *g)
{
    uint64_t until_us = clock_now_us() + g->options->timeout_s * 1000000ull;
    bool counted = false;
    while (!all_lcores(&run.connected)) {
        open_some(g);
        round_once(g);
        if (clock_now_us() > until_us || g->load.broken > 0 || stopping())
            return false;
        if (!counted && g->load.connected == g->connections) {
            counted = true;
            atomic_fetch_add_explicit(&run.connected, 1, memory_order_relaxed);
        }
    }
    return true;
}

/* Returns false, and fails the run, if the server has stopped answering. */
static bool fill_advances(struct generator *g)
{
    unsigned timeout_s = g->options->timeout_s;
    if (load_stalled_us(&g->load) < timeout_s * 1000000ull)
        return true;
    fprintf(stderr, "loadgen: the server has not answered for %u s; check it, or raise --timeout\n",
            timeout_s);
    g->load.broken++;
    return false;
}

static void measure(struct generator *g)
{
    const struct loadgen_options *o = g->options;
    if (g->index == 0) {
        printf("loadgen connected %u connections\n", o->connections);
        fflush(stdout);
    }
    if (!o->plan.hold)
        load_start(&g->load);
    uint64_t end_us = clock_now_us() + (uint64_t)(o->seconds * 1e6);
    while (!load_finished(&g->load) && g->load.broken == 0 && !stopping() &&
           (o->plan.fill ? fill_advances(g) : clock_now_us() < end_us))
        round_once(g);
}

static int generator_run(void *arg)
{
    struct generator *g = arg;
    qsbr_register();
    metrics_attach((int)g->index);
    if (g->index == 0 && !ip_addr_is4(&g->options->ip))
        netif_announce(g->hosts[0].net); /* for switches with MLD snooping */
    bool connected = connect_all(g);
    if (connected)
        measure(g);
    if (!connected || g->load.broken > 0)
        stop_all(0);
    load_stop(&g->load);
    atomic_fetch_add_explicit(&run.finished, 1, memory_order_relaxed);
    while (!all_lcores(&run.finished)) /* the others' frames may arrive on this queue */
        round_once(g);
    for (unsigned i = 0; i < g->options->addresses; i++) {
        tcp_free(g->hosts[i].tcp);
        netif_flush(g->hosts[i].net);
    }
    load_fini(&g->load);
    qsbr_unregister();
    return 0;
}

static bool host_build(struct generator *g, struct host *h, struct netif_config *net)
{
    struct tcp_config tcp = {.conns_max = g->connections / g->options->addresses + 1024,
                             .backlog = 16,
                             .rx_memory_bytes = 256u << 20,
                             .lcore = (uint16_t)g->index,
                             .steering = &run.steering,
                             .seed = 7 + g->index};
    random_secret(tcp.secret, sizeof(tcp.secret));
    h->generator = g;
    h->net = netif_new(g->queue, net, tcp_l4_ops(), NULL);
    if (h->net == NULL)
        return false;
    h->net->now_us = clock_now_us();
    h->net->foreign = frame_forward;
    h->net->neighbour_learned = neighbour_learned;
    h->net->neighbour_arg = h;
    h->tcp = tcp_new(h->net, &tcp);
    h->net->l4_arg = h->tcp;
    return h->tcp != NULL;
}

/* Returns where the share of an lcore begins, if `total` items are divided among all lcores. */
static unsigned share_start(unsigned total, unsigned index)
{
    return (unsigned)((uint64_t)total * index / run.count);
}

static bool generator_build(struct generator *g, const struct loadgen_options *o)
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
    g->connections =
        share_start(o->connections, g->index + 1) - share_start(o->connections, g->index);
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
    struct load_share share = {.clients = g->connections,
                               .fill_first = share_start(o->plan.keys, g->index),
                               .fill_end = share_start(o->plan.keys, g->index + 1),
                               .seed = 42 + g->index};
    return load_init(&g->load, &o->plan, &share);
}

static void generator_free(struct generator *g)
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

static bool generators_build(const struct loadgen_options *o, struct port *port,
                             const uint8_t *rss_key)
{
    size_t size = run.count * sizeof(*run.generators);
    flow_init(&run.steering, rss_key, (uint16_t)run.count);
    flow_follow_port(&run.steering, port_info_get(port)->rss_entries);
    run.generators = aligned_alloc(_Alignof(struct generator), size);
    if (run.generators == NULL)
        return false;
    memset(run.generators, 0, size);
    for (unsigned i = 0; i < run.count; i++) {
        run.generators[i].index = i;
        run.generators[i].queue = port_queue_get(port, (int)i);
        if (!generator_build(&run.generators[i], o))
            return false;
    }
    return true;
}

/* Starts EAL and opens the port. Returns NULL after printing the cause. */
static struct port *port_start(const struct loadgen_options *o, struct eal *eal,
                               const uint8_t *rss_key)
{
    char err[PORT_ERROR_SIZE];
    int hugepages = o->is_device ? HUGEPAGES_AUTO : HUGEPAGES_NO;
    struct eal_options eal_options = {.nic = o->nic,
                                      .lcores = o->lcores,
                                      .packet_buffers = 32768,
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
    struct port *port = NULL;
    if (!eal_start(&eal_options, eal, err) || (port = port_open(&port_options, eal, err)) == NULL)
        fprintf(stderr, "loadgen: %s\n", err);
    return port;
}

/* Prints the results of all lcores. Returns false if the run has failed. */
static bool results_print(const struct loadgen_options *o, const struct port *port)
{
    struct load *sum = &run.generators[0].load;
    for (unsigned i = 1; i < run.count; i++)
        load_add(sum, &run.generators[i].load);
    if (!all_lcores(&run.connected)) {
        const char *hint = !port_link_get(port).up         ? ": the link is down"
                           : run.generators[0].opened == 0 ? ": the next hop does not answer"
                                                           : "";
        fprintf(stderr, "loadgen: established only %u of %u connections%s\n", sum->connected,
                o->connections, sum->broken > 0 ? "" : hint);
        return false;
    }
    if (!o->plan.hold)
        load_print(sum);
    return sum->broken == 0 && sum->counted.errors == 0;
}

int main(int argc, char **argv)
{
    static struct loadgen_options o;
    static struct eal eal;
    char err[EAL_ERROR_SIZE] = "--connections must be at least the number of lcores";
    loadgen_options_parse(argc, argv, &o);
    run.count = (unsigned)eal_lcores_check(o.lcores, err);
    if (run.count == 0 || run.count > o.connections) {
        fprintf(stderr, "slotwire-loadgen: %s\n", err);
        return 2;
    }
    clock_init();
    (void)log_open(NULL, LOG_LEVEL_WARNING);
    config_publish(config_new());
    uint8_t rss_key[RSS_KEY_SIZE];
    random_secret(rss_key, sizeof(rss_key));
    flow_key_spread_ports(rss_key);
    struct port *port = port_start(&o, &eal, rss_key);
    if (port == NULL)
        return 1;
    if (!generators_build(&o, port, rss_key)) {
        fprintf(stderr, "loadgen: cannot set up the clients: out of memory, a --command that is "
                        "too long, or an unreadable --cert or --key\n");
        return 1;
    }
    /* The first signal ends the run in order, so that the server's connections are reset. */
    struct sigaction stop = {.sa_handler = stop_all, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &stop, NULL);
    sigaction(SIGTERM, &stop, NULL);
    for (unsigned i = 0; i < run.count; i++)
        eal_lcore_launch(&eal, (int)i, generator_run, &run.generators[i]);
    for (unsigned ms = 1; !all_lcores(&run.finished); ms++) {
        usleep(1000);
        if (ms % LINK_POLL_MS == 0)
            port_poll(port);
    }
    eal_lcores_join(&eal);
    if (o.is_device)
        usleep(TX_DRAIN_US);
    bool ok = results_print(&o, port);
    for (unsigned i = 0; i < run.count; i++)
        generator_free(&run.generators[i]);
    free(run.generators);
    port_close(port);
    eal_stop(&eal);
    return !ok;
}
