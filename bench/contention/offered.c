#include "offered.h"
#include <math.h>
#include "cores.h"
#include "rng.h"
#include "workload.h"

#define TICKS_PER_S (1e9 * TICKS_PER_NS)

static struct offer {
    struct port_queue plain; /* has the port's own functions */
    struct clients *clients;
    struct rng rng;
    unsigned pipeline;
    double gap_ticks;    /* the mean time between arrivals; 0: no rate */
    uint64_t next_ticks; /* of the next arrival */
    uint64_t arrived;    /* requests, counted like clients_answered() */
    uint64_t booked_ticks;
} offers[CORES_MAX];

static uint64_t batches, waited_ticks;

static uint64_t gap_draw(struct offer *o)
{
    double uniform = ldexp((double)(rng_next(&o->rng) >> 11), -53);
    return (uint64_t)(-log1p(-uniform) * o->gap_ticks);
}

/* Books the waiting time of the unanswered requests, and hands new arrivals to the clients. */
static void time_follow(struct offer *o)
{
    uint64_t now = core_self->now;
    if (o->gap_ticks == 0)
        return;
    waited_ticks += (o->arrived - clients_answered(o->clients)) * (now - o->booked_ticks);
    o->booked_ticks = now;
    for (; o->next_ticks <= now; o->next_ticks += gap_draw(o)) {
        waited_ticks += o->pipeline * (now - o->next_ticks);
        o->arrived += o->pipeline;
        clients_continue(o->clients, o->pipeline);
    }
}

static uint16_t offered_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    time_follow(&offers[q->id]);
    uint16_t received = offers[q->id].plain.rx(q, pkts, n);
    batches += received > 0;
    return received;
}

static uint16_t offered_tx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    time_follow(&offers[q->id]);
    return offers[q->id].plain.tx(q, pkts, n);
}

void offered_attach(struct engine_port *port)
{
    struct port_queue *q = engine_port_queue(port);
    struct offer *o = &offers[q->id];
    o->plain = *q;
    o->clients = engine_port_clients(port);
    o->pipeline = engine_port_options(port)->clients.workload->pipeline;
    rng_seed(&o->rng, q->id);
    q->rx = offered_rx;
    q->tx = offered_tx;
}

void offered_start(struct engine_port *port, double rate)
{
    struct offer *o = &offers[engine_port_queue(port)->id];
    clients_workload_run(o->clients, rate > 0 ? 0 : UINT32_MAX);
    if (rate == 0)
        return;
    o->gap_ticks = TICKS_PER_S * o->pipeline / rate;
    o->next_ticks = o->booked_ticks = core_self->now;
    o->arrived = clients_answered(o->clients);
}

struct offered_counts offered_counts(void)
{
    return (struct offered_counts){.batches = batches, .waited_ns = waited_ticks / TICKS_PER_NS};
}
