#include "engine_primary.h"
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "apply_run.h"
#include "clock.h"
#include "cpu.h"
#include "engine_peer.h"
#include "engine_samples.h"
#include "follower.h"
#include "metrics.h"
#include "qsbr.h"
#include "role.h"

#define LINK_PORT 6380
#define SAMPLE_BYTES (1u << 20)
#define MAIL_EVERY_US 10000

static struct {
    struct worker *worker;
    struct engine_peer *peer;
    struct primary_link link;
    bool closed;
    uint64_t batches;          /* that have started */
    uint64_t resumed_ns;       /* the lcore's CPU time when it last left the port */
    uint64_t cpu_ns, bytes;    /* of this sample */
    uint64_t earlier_commands; /* of all samples before it */
} primary;

static void sample_print(void)
{
    uint64_t commands = metric_sum(METRIC_commands_processed) - primary.earlier_commands;
    if (commands == 0)
        return;
    double cycles = (double)primary.cpu_ns * (double)clock_tsc_hz() / 1e9 / (double)commands;
    printf("engine stream 0 %lu %.1f 0 %lu log_receiver=%.1f\n", commands, cycles,
           clock_tsc_hz() / 1000000, cycles);
    primary.earlier_commands += commands;
    primary.cpu_ns = primary.bytes = 0;
}

static bool has_segment(const struct engine_peer *peer)
{
    return peer->seq == 0 || (!primary.closed && peer->window_end != 0 &&
                              (int32_t)(peer->window_end - peer->seq) >= ENGINE_PEER_SEGMENT_BYTES);
}

static void segment_write(struct rte_mbuf *m)
{
    uint8_t bytes[ENGINE_PEER_SEGMENT_BYTES];
    if (primary.peer->seq == 0) {
        engine_peer_write(m, RTE_TCP_SYN_FLAG, slice_str(""));
        return;
    }
    size_t len = fread(bytes, 1, sizeof(bytes), stdin);
    primary.bytes += len;
    primary.closed = len == 0;
    engine_peer_write(m, RTE_TCP_ACK_FLAG | (primary.closed ? RTE_TCP_FIN_FLAG : 0),
                      slice_from(bytes, len));
}

/* Waits for the end of a batch that has just started, or for the grace period before one. */
static void batch_await(struct worker *w)
{
    uint64_t batches = atomic_load(&metrics_mine->apply_batches);
    uint64_t loops = atomic_load(&metrics_lcore[1].lcore_loops);
    qsbr_offline();
    while (apply_pending(w) != 0 &&
           (batches != primary.batches || atomic_load(&metrics_lcore[1].lcore_loops) < loops + 2))
        cpu_relax();
    primary.batches = batches;
    qsbr_online();
    apply_skip_turn(w);
}

static uint16_t primary_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = 0;
    if (primary.worker->follower != NULL)
        primary.cpu_ns += engine_cpu_ns() - primary.resumed_ns;
    batch_await(primary.worker);
    if (primary.bytes >= SAMPLE_BYTES)
        sample_print();
    while (count < n && has_segment(primary.peer) && (pkts[count] = rte_pktmbuf_alloc(q->pool)))
        segment_write(pkts[count++]);
    primary.resumed_ns = engine_cpu_ns();
    return count;
}

static uint16_t silent_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    return 0;
}

static bool link_accept(void *arg, struct stream *stream)
{
    follower_take(&primary.link, primary.worker, stream, slice_from(NULL, 0));
    return true;
}

static void link_gone(struct mail *mail, void *control)
{
    if (primary.link.finished)
        return;
    fprintf(stderr, "engine-bench: cannot apply the input of --primary: %s\n", primary.link.why);
    exit(EXIT_FAILURE);
}

void engine_primary_run(struct engine_node *n)
{
    primary.worker = &n->lcores[0]->worker;
    primary.peer = engine_peer_attach(n, LINK_PORT);
    primary.link = (struct primary_link){.control = &n->control, .gone.run = link_gone};
    role_begin_as_replica(&n->node, n->keyspace);
    CHECK(tcp_listen(n->lcores[0]->tcp, LINK_PORT, link_accept, NULL));
    for (unsigned i = 0; i < n->options->lcores; i++) {
        engine_port_queue(n->ports[i])->rx = i == 0 ? primary_rx : silent_rx;
        eal_lcore_launch(&n->eal, (int)i, lcore_run, n->lcores[i]);
    }
    while (mailbox_run(&n->control, NULL, 1) == 0)
        usleep(MAIL_EVERY_US);
}
