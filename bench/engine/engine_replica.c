#include "engine_replica.h"
#include <rte_mbuf.h>
#include <rte_tcp.h>
#include "engine_peer.h"
#include "repl_log.h"
#include "replica_link.h"
#include "replicas_worker.h"

#define PSYNC "PSYNC ? -1\r\n"
#define CONTINUE "+CONTINUE\r\n"

static struct {
    struct node *node;
    struct engine_peer *peer;
    struct engine_port *tso_port; /* NULL without --tso */
} replica;

static uint16_t replica_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = replica.peer->inner.rx(q, pkts, n);
    uint8_t flags = replica.peer->due_flags;
    if (flags == 0 || count == n || !(pkts[count] = rte_pktmbuf_alloc(q->pool)))
        return count;
    engine_peer_write(pkts[count++], flags, slice_str(flags & RTE_TCP_PSH_FLAG ? PSYNC : ""));
    return count;
}

/* On the main thread, in place of the control thread. */
static void seat_run(struct replica_seat *seat, struct seat_mail *mail, void *control)
{
    struct node *node = replica.node;
    CHECK(mail == &seat->ask); /* otherwise the node has disconnected the replica */
    seat->answered = REPLICA_CONTINUE;
    seat->place = 0;
    seat->from = repl_log_end(node->repl_log);
    atomic_store(&node->repl.replicas[0].card, &seat->card);
    atomic_store(&node->repl.places, 1);
    CHECK(repl_log_open(node->repl_log, &seat->log, seat->from));
    seat_mail_post_lcore(&seat->answer);
}

void engine_replica_attach(struct engine_node *n)
{
    replica.node = &n->node;
    replica.peer = engine_peer_attach(n, engine_port_options(n->ports[0])->clients.node_port);
    replica.tso_port = n->options->tso ? n->ports[0] : NULL;
    engine_port_queue(n->ports[0])->rx = replica_rx;
    n->node.replica_seat_run = seat_run;
}

bool engine_replica_catch_up(void)
{
    struct engine_peer *peer = replica.peer;
    if (peer->seq == 0)
        peer->due_flags = RTE_TCP_SYN_FLAG;
    if (peer->received == 0)
        return false;
    struct replica_link *link = replica.node->workers[0]->replicas->links;
    CHECK(link && link->seat);
    uint64_t offset = link->seat->from + peer->received - strlen(CONTINUE);
    bool complete = offset == repl_log_end(replica.node->repl_log) && peer->due_flags == 0;
    /* A replica that loads its snapshot is sent nothing. */
    link->phase = complete ? REPLICA_PHASE_LOADING : REPLICA_PHASE_ONLINE;
    link->sync_logged_us = INT64_MAX; /* keeps progress reports out of the output */
    if (replica.tso_port != NULL)
        engine_port_tso_set(replica.tso_port, !complete);
    return complete;
}
