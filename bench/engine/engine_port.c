#include "engine_port.h"
#include <stdlib.h>
#include <string.h>
#include <rte_mbuf.h>
#include "check.h"
#include "clock.h"
#include "engine_tls.h"

#define CALL_CYCLES_MAX 100000 /* a longer call was preempted */

struct engine_port {
    struct port_queue queue;
    struct port_info info;
    struct engine_port_options options;
    struct clients *clients;
    struct engine_tls *tls; /* NULL for plaintext */
    uint64_t cycles;
    bool leaving;
};

static void cycles_book(struct engine_port *p, uint64_t since)
{
    uint64_t took = clock_tsc() - since;
    p->cycles += took < CALL_CYCLES_MAX ? took : 0;
}

/* Times each frame separately: a whole burst of TLS frames could exceed CALL_CYCLES_MAX. */
static uint16_t tls_rx(struct engine_port *p, struct rte_mbuf **pkts, uint16_t n)
{
    uint32_t own = engine_tls_ready(p->tls), count = own + clients_ready(p->clients);
    count = count < n ? count : n;
    if (count > 0 && rte_pktmbuf_alloc_bulk(p->queue.pool, pkts, count) != 0)
        count = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t start = clock_tsc();
        if (i < own) {
            engine_tls_write(p->tls, pkts[i]);
        } else {
            clients_write(p->clients, pkts[i]);
            engine_tls_seal(p->tls, pkts[i]);
        }
        cycles_book(p, start);
    }
    return (uint16_t)count;
}

static void tls_tx(struct engine_port *p, struct rte_mbuf **pkts, uint16_t n)
{
    for (uint16_t i = 0; i < n; i++) {
        uint64_t start = clock_tsc();
        if (!engine_tls_take(p->tls, p->clients, pkts[i]))
            exit(EXIT_FAILURE);
        cycles_book(p, start);
    }
}

/* A turn's number of frames is known only once it has been written. */
static uint16_t workload_rx(struct engine_port *p, struct rte_mbuf **pkts, uint16_t n)
{
    uint16_t count = 0;
    while (count < n && clients_ready(p->clients) > 0) {
        uint64_t start = clock_tsc();
        if ((pkts[count] = rte_pktmbuf_alloc(p->queue.pool)) == NULL)
            break;
        clients_write(p->clients, pkts[count++]);
        cycles_book(p, start);
    }
    return count;
}

static uint16_t engine_port_rx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    struct engine_port *p = container_from(q, struct engine_port, queue);
    if (likely_false(clients_are_idle(p->clients) && !p->leaving))
        p->options.on_idle(p->options.arg);
    if (p->tls != NULL)
        return tls_rx(p, pkts, n);
    if (p->options.clients.workload != NULL)
        return workload_rx(p, pkts, n);
    uint64_t start = clock_tsc();
    uint32_t count = clients_ready(p->clients);
    count = count < n ? count : n;
    if (count > 0 && rte_pktmbuf_alloc_bulk(q->pool, pkts, count) != 0)
        count = 0;
    for (uint32_t i = 0; i < count; i++)
        clients_write(p->clients, pkts[i]);
    cycles_book(p, start);
    return (uint16_t)count;
}

static uint16_t engine_port_tx(struct port_queue *q, struct rte_mbuf **pkts, uint16_t n)
{
    struct engine_port *p = container_from(q, struct engine_port, queue);
    if (p->tls != NULL)
        tls_tx(p, pkts, n);
    uint64_t start = clock_tsc();
    for (uint16_t i = 0; p->tls == NULL && i < n; i++) {
        if (likely_false(!clients_take(p->clients, pkts[i])))
            exit(EXIT_FAILURE);
        if (likely_false(p->options.clients.workload != NULL)) {
            cycles_book(p, start); /* verifying a whole burst could exceed CALL_CYCLES_MAX */
            start = clock_tsc();
        }
    }
    rte_pktmbuf_free_bulk(pkts, n);
    cycles_book(p, start);
    return n;
}

static void queue_nothing(struct port_queue *q)
{
}

static bool queue_never_wakes(struct port_queue *q)
{
    return false;
}

void engine_port_disconnect(struct engine_port *p)
{
    p->leaving = true;
    clients_disconnect(p->clients);
}

void engine_port_tso_set(struct engine_port *p, bool on)
{
    p->info.caps &= ~(uint32_t)(PORT_TX_TSO | PORT_TX_EXTBUF);
    p->info.caps |= on ? PORT_TX_TSO : PORT_TX_EXTBUF;
}

uint64_t engine_port_cycles(const struct engine_port *p)
{
    return p->cycles;
}

struct port_queue *engine_port_queue(struct engine_port *p)
{
    return &p->queue;
}

const struct engine_port_options *engine_port_options(const struct engine_port *p)
{
    return &p->options;
}

struct clients *engine_port_clients(struct engine_port *p)
{
    return p->clients;
}

struct engine_port *engine_port_new(const struct engine_port_options *options)
{
    struct engine_port *p = calloc(1, sizeof(*p));
    struct clients *clients = clients_new(&options->clients);
    struct engine_tls *tls = options->tls ? engine_tls_new(&options->clients) : NULL;
    if (p == NULL || clients == NULL || (options->tls && tls == NULL)) {
        free(p);
        if (clients != NULL)
            clients_free(clients);
        engine_tls_free(tls);
        return NULL;
    }
    p->options = *options;
    p->clients = clients;
    p->tls = tls;
    p->info = (struct port_info){.name = "engine",
                                 .driver = "engine",
                                 .caps = PORT_TX_CHECKSUM | PORT_TX_MULTI_SEG | PORT_TX_EXTBUF |
                                         PORT_RX_HASH | PORT_RX_STEERED,
                                 .queue_count = (uint16_t)options->lcores,
                                 .rss_entries = RSS_ENTRIES_MAX,
                                 .mtu = CLIENTS_MTU,
                                 .numa_node = -1};
    memcpy(p->info.mac, options->clients.node_mac, sizeof(p->info.mac));
    p->queue = (struct port_queue){.rx = engine_port_rx,
                                   .tx = engine_port_tx,
                                   .tx_flush = queue_nothing,
                                   .wake_arm = queue_never_wakes,
                                   .wake_disarm = queue_nothing,
                                   .wake_fd = -1,
                                   .idle_max_us = 500,
                                   .info = &p->info,
                                   .pool = options->pool,
                                   .id = options->clients.lcore,
                                   .link_up = true};
    return p;
}

void engine_port_free(struct engine_port *p)
{
    clients_free(p->clients);
    engine_tls_free(p->tls);
    free(p);
}
