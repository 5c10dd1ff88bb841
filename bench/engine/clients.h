/* Simulated clients with a minimal TCP: segments are built from templates, and replies are tracked
 * by length. In each turn, a client sends one pipeline of requests and waits for the replies. The
 * clients produce and consume Ethernet frames, which the caller transports.
 *
 * Owner: one lcore. */
#pragma once
#include <stdint.h>
#include "requests.h"

struct clients;
struct flow_steering;
struct rte_mbuf;
struct workload_options;

#define CLIENTS_MTU 1500
#define CLIENTS_PORTS 40000 /* source ports per address */
#define CLIENTS_PORT_MIN 10000
#define CLIENTS_MAX 1000000 /* over all lcores */
/* Limit on frames in flight. More could overrun the node's buffers, and the clients do not
 * retransmit. */
#define CLIENTS_FRAMES_MAX 4096

struct clients_options {
    uint32_t connections;
    uint32_t keys;
    uint32_t value_bytes;
    uint8_t node_mac[6], mac[6];
    uint32_t node_ip, ip; /* IPv4; ip is the first of the clients' consecutive addresses */
    uint16_t node_port;
    uint16_t port; /* the first source port, at least CLIENTS_PORT_MIN */
    /* If not NULL, only flows that the node steers to `lcore` are used. */
    const struct flow_steering *steering;
    uint16_t lcore;
    uint64_t seed;
    /* If not NULL, the clients run this workload instead of plans. */
    const struct workload_options *workload;
};

/* Returns NULL if out of memory, or if a value does not fit in a segment. */
struct clients *clients_new(const struct clients_options *options);
/* Sets the workload for the next `requests` requests, after which the clients are idle. Call it
 * while no replies are outstanding. The first plan opens the connections. Returns false if a
 * request does not fit in a segment. */
bool clients_plan(struct clients *c, const struct requests_plan *plan, uint64_t requests);
/* Adds requests to the current plan. */
void clients_continue(struct clients *c, uint64_t requests);
/* For clients with a workload, instead of clients_plan(): they run its fill, or the given number of
 * its requests. */
void clients_workload_fill(struct clients *c);
void clients_workload_run(struct clients *c, uint64_t requests);
/* Returns true if nothing remains to be sent and no client awaits a reply. */
bool clients_are_idle(const struct clients *c);

/* Makes each further frame reset one connection. Received segments are ignored from now on. */
void clients_disconnect(struct clients *c);
uint64_t clients_answered(const struct clients *c); /* total requests answered */

/* Returns the number of frames that clients_write() can produce now. */
uint32_t clients_ready(const struct clients *c);
/* Writes one frame into an empty mbuf, with the RSS hash and checksum flags that a NIC would
 * set. */
void clients_write(struct clients *c, struct rte_mbuf *m);
/* Processes a frame from the node; the caller keeps the mbuf. Returns false, with a message on
 * stderr, on an unexpected reply or a closed connection. */
bool clients_take(struct clients *c, const struct rte_mbuf *m);
void clients_free(struct clients *c);
