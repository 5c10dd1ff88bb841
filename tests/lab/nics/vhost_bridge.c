/* vhost_bridge PORT PORT QUEUES COMMAND...: forwards frames between two ports while the command
 * runs, and exits with its status. Between virtio-user and TAP, it lets the kernel's clients reach
 * a node on a vhost port, with checksum offload and large segments in both directions. */
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>
#include <rte_ether.h>
#include <rte_ip.h>
#include <rte_mbuf.h>
#include <rte_net.h>
#include <rte_tcp.h>
#include "check.h"
#include "clock.h"
#include "log.h"
#include "port_open.h"

#define BURST 32
#define MTU 1500
#define TX_TRIES 1000

static struct port *ports[2];

/* Requests the offloads that the sender may have left to its device. */
static void offloads_request(struct rte_mbuf *m)
{
    struct rte_net_hdr_lens lens;
    uint32_t type = rte_net_get_ptype(m, &lens, RTE_PTYPE_ALL_MASK);
    m->ol_flags = 0;
    m->tx_offload = 0;
    if ((type & RTE_PTYPE_L4_MASK) != RTE_PTYPE_L4_TCP)
        return;
    m->tx_offload = rte_mbuf_tx_offload(lens.l2_len, lens.l3_len, lens.l4_len, 0, 0, 0, 0);
    m->ol_flags = RTE_MBUF_F_TX_TCP_CKSUM |
                  (RTE_ETH_IS_IPV4_HDR(type) ? RTE_MBUF_F_TX_IPV4 | RTE_MBUF_F_TX_IP_CKSUM
                                             : RTE_MBUF_F_TX_IPV6);
    if (m->pkt_len > MTU + RTE_ETHER_HDR_LEN) {
        m->ol_flags |= RTE_MBUF_F_TX_TCP_SEG;
        m->tso_segsz = (uint16_t)(MTU - lens.l3_len - lens.l4_len);
    }
    void *ip = rte_pktmbuf_mtod_offset(m, void *, lens.l2_len);
    struct rte_tcp_hdr *tcp = RTE_PTR_ADD(ip, lens.l3_len);
    if (RTE_ETH_IS_IPV4_HDR(type))
        ((struct rte_ipv4_hdr *)ip)->hdr_checksum = 0;
    tcp->cksum = RTE_ETH_IS_IPV4_HDR(type) ? rte_ipv4_phdr_cksum(ip, m->ol_flags)
                                           : rte_ipv6_phdr_cksum(ip, m->ol_flags);
}

static unsigned forward(struct port_queue *from, struct port_queue *to)
{
    struct rte_mbuf *frames[BURST];
    uint16_t count = from->rx(from, frames, BURST), sent = 0;
    for (uint16_t i = 0; i < count; i++) {
        /* TAP receives large segments into private memory, which a vhost back end cannot read. */
        struct rte_mbuf *received = frames[i];
        frames[i] = rte_pktmbuf_copy(received, to->pool, 0, UINT32_MAX);
        CHECK(frames[i] != NULL);
        rte_pktmbuf_free(received);
        offloads_request(frames[i]);
    }
    for (unsigned tries = 0; sent < count && tries < TX_TRIES; tries++) {
        if (tries > 0)
            usleep(1000);
        sent = (uint16_t)(sent + to->tx(to, frames + sent, (uint16_t)(count - sent)));
    }
    rte_pktmbuf_free_bulk(frames + sent, count - sent);
    return count;
}

int main(int argc, char **argv)
{
    static struct eal eal;
    char err[PORT_ERROR_SIZE];
    pid_t child;
    int status;
    CHECK(argc > 4);
    clock_init();
    (void)log_open(NULL, LOG_LEVEL_WARNING);
    config_publish(config_new());
    struct eal_options options = {.nic = argv[1],
                                  .lcores = argv[3],
                                  .hugepages = HUGEPAGES_NO,
                                  .packet_buffers = 8192,
                                  .mtu = MTU,
                                  .file_prefix = ""};
    bool ok = eal_start(&options, &eal, err);
    for (int i = 0; ok && i < 2; i++) {
        struct port_options port = {
            .nic = argv[1 + i], .fault = "", .mac = "", .mtu = MTU, .large_segments = true};
        ports[i] = port_open(&port, &eal, err);
        ok = ports[i] != NULL;
    }
    if (!ok) {
        fprintf(stderr, "vhost_bridge: %s\n", err);
        return 1;
    }
    CHECK(posix_spawnp(&child, argv[4], NULL, NULL, argv + 4, environ) == 0);
    while (waitpid(child, &status, WNOHANG) == 0) {
        unsigned moved = 0;
        for (int i = 0; i < 2 * eal.lcore_count; i++)
            moved += forward(port_queue_get(ports[i % 2], i / 2),
                             port_queue_get(ports[1 - i % 2], i / 2));
        if (moved == 0)
            usleep(200);
    }
    port_close(ports[0]);
    port_close(ports[1]);
    eal_stop(&eal);
    return !WIFEXITED(status) || WEXITSTATUS(status) != 0;
}
