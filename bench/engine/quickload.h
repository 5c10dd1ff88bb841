/* What the quick load generator does on its lcore: finds the node, opens the connections, sets all
 * keys, and runs piece after piece, with a line on standard output for each (quickload.c says what
 * stands in it).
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
    struct rte_mbuf *frames[QUICKLOAD_BURST]; /* that wait for the port */
    uint16_t frame_first, frame_count;
    uint64_t stall_check_tsc; /* when clients were last counted out */
    uint64_t busy_tsc, polls; /* of this piece; polls that found replies */
    struct histogram latency;
    unsigned silent; /* looks at which nobody had an answer, one after the other */
    bool failed;
};

/* With queue and options set. For an EAL lcore; always 0, see failed. */
int quickload_run(void *quickload);
