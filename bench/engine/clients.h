/* Clients on established connections that do no more of TCP than a node needs: their segments are
 * made from ready ones, replies are followed by their lengths. Each sends one pipeline of requests
 * and waits for its replies. They speak frames; who carries them is the caller's matter.
 *
 * Owner: one lcore. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "requests.h"

struct arrivals;
struct clients;
struct flow_steering;
struct histogram;
struct rte_mbuf;

#define CLIENTS_MTU 1500
#define CLIENTS_PORTS 40000 /* of one address */
#define CLIENTS_PORT_MIN 10000
#define CLIENTS_PORT_MAX (65536 - CLIENTS_PORTS) /* to begin with */
#define CLIENTS_MAX 1000000                      /* of all lcores */
/* Frames on their way at once. More could overrun the node's buffers, and nobody here sends again
 * what was dropped. */
#define CLIENTS_FRAMES_MAX 4096

struct clients_options {
    uint32_t connections;
    uint32_t keys;
    uint32_t value_bytes;
    uint8_t node_mac[6], mac[6];
    uint32_t node_ip, ip; /* IPv4; the clients' first address, they use the next ones, too */
    uint16_t node_port;
    /* Their first source port, CLIENTS_PORT_MIN at least. A node may still hold connections of a
     * generator that was killed, so that the next one takes others. */
    uint16_t port;
    /* If given, connections are chosen so that lcore of the node owns them. */
    const struct flow_steering *steering;
    uint16_t lcore;
    uint64_t seed;
};

/* NULL: no memory, or values that do not fit a segment. */
struct clients *clients_new(const struct clients_options *options);
/* From the next segment on, while no replies are owed; the first plan opens the connections. After
 * so many requests the clients rest. False: one request is longer than a segment. */
bool clients_plan(struct clients *c, const struct requests_plan *plan, uint64_t requests);
/* So many more of the same. */
void clients_continue(struct clients *c, uint64_t requests);
/* Nothing more is to be sent, and nothing owed. */
bool clients_are_idle(const struct clients *c);

/* For those who measure latency, in the unit of now, whatever that is. Each turn is timed from its
 * begin, or with arrivals from the moment at which it was due: then turns begin as they are due,
 * whether or not earlier ones were answered, and clients_plan() asks for none. NULL, NULL: no more.
 * While the clients rest. */
bool clients_time(struct clients *c, struct histogram *latency, const struct arrivals *arrivals);
/* Before clients_write() and clients_take(); arrivals up to then are due. */
void clients_clock(struct clients *c, uint64_t now);
/* Nothing more is due; what was is still sent, unless it is to be dropped. */
void clients_stop(struct clients *c, bool drop);
/* Called about once a second: counts out who has waited since the last call, for replies or for its
 * connection, so that it holds nobody up. It comes back if it is answered yet. */
void clients_mark_stalled(struct clients *c);
uint32_t clients_stalled_count(const struct clients *c);

/* All connections are reset, one by each frame; nothing comes in afterwards. */
void clients_disconnect(struct clients *c);
uint64_t clients_answered(const struct clients *c); /* requests so far */

/* Frames that clients_write() would write now. */
uint32_t clients_ready(const struct clients *c);
/* One frame into an empty buffer, with its hash, and the offloads of a good NIC. */
void clients_write(struct clients *c, struct rte_mbuf *m);
/* A frame from the node; the buffer stays the caller's. False: the node has said what it should
 * not; it is on stderr. */
bool clients_take(struct clients *c, const struct rte_mbuf *m);
void clients_free(struct clients *c);
