/* The lcore of slotwire-quickload: resolves the node's MAC address, opens the connections, sets all
 * keys and takes the samples. Prints one line per sample, as described in quickload.c.
 *
 * Owner: its lcore while it runs. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "histogram.h"
#include "ip_addr.h"
#include "port.h"
#include "request_kinds.h"

struct clients;
struct rte_mbuf;

#define QUICKLOAD_RATES_MAX 32
#define QUICKLOAD_BURST 64

struct quickload_options {
    struct ip_addr ip, server;
    unsigned port;
    double seconds;
    unsigned rounds, connections, keys, value_bytes, rate_count;
    double rates[QUICKLOAD_RATES_MAX];
    struct request_kinds kinds;
};

struct quickload {
    struct quickload_options options;
    struct port_queue *queue;
    struct clients *clients;
    struct rte_mbuf *frames[QUICKLOAD_BURST]; /* not yet accepted by the port */
    uint16_t frame_first, frame_count;
    uint64_t stall_check_tsc; /* time of the last stall check */
    uint64_t busy_tsc, polls; /* in this sample; polls that received frames */
    struct histogram latency;
    unsigned silent; /* consecutive checks at which all clients were stalled */
    bool failed;
};

/* The EAL lcore function. queue and options must be set. Always returns 0; see `failed`. */
int quickload_run(void *quickload);
