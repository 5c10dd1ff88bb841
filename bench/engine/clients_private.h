/* State shared by clients_frames.c, which builds and parses frames, and clients.c. */
#pragma once
#include "clients.h"
#include "engine_client.h"
#include "net_wire.h"

#define CLIENTS_HEADER_BYTES 66 /* Ethernet, IPv4, TCP with timestamps */

struct clients_connection {
    struct engine_client client;
    uint32_t ts_echo; /* the node's last timestamp, in network byte order */
    uint32_t acked;   /* the last client.ack that was sent to the node */
    uint32_t hash;
    uint32_t index; /* among this lcore's connections */
    bool ours, open, ack_due;
    uint8_t quick_acks; /* segments that are still to be acknowledged one by one */
};

struct clients {
    struct clients_options options;
    struct requests requests;
    struct clients_workload *workload;    /* NULL if the requests come from templates */
    uint8_t header[CLIENTS_HEADER_BYTES]; /* template for request segments */
    uint64_t answered;                    /* requests */
    uint64_t turns;                       /* pipelines still to be started */
    uint32_t frames_per_turn;
    /* The client that is sending, and its unsent requests. */
    uint32_t turn, turn_left;
    uint32_t unopened, next_open;
    uint32_t out_count;     /* clients that have no turns in the workload */
    uint32_t arp_requested; /* address that needs an ARP reply (network order), or 0 */
    bool leaving;
    /* Ring of the clients that are ready for a turn. */
    uint32_t ready_first, ready_count;
    uint32_t *ready;
    uint32_t ack_count;
    uint32_t *acks;   /* clients with ack_due */
    uint32_t numbers; /* size of connections; entries of other lcores are unused */
    struct clients_connection connections[];
};

/* Returns a client's address in network byte order. */
static inline uint32_t clients_ip(const struct clients *c, uint32_t number)
{
    return wire32(c->options.ip + number / CLIENTS_PORTS);
}

static inline uint16_t clients_port(const struct clients_options *o, uint32_t number)
{
    return (uint16_t)(o->port + number % CLIENTS_PORTS);
}

/* ---- clients_workload.c ---- */
/* Returns NULL if the options are invalid or memory is exhausted. */
struct clients_workload *clients_workload_new(const struct workload_options *options);
/* Makes every client ready, including those that have no turns in the workload. */
void clients_workload_leave(struct clients *c);
void clients_workload_free(struct clients_workload *w);
/* Writes the next segment's payload for the client c->turn and returns its length. Sets
 * c->turn_left to 1 if more segments follow, otherwise to 0. */
uint32_t clients_workload_write(struct clients *c, uint8_t *to);
/* Verifies the last len bytes of a frame, which continue the client's replies. */
enum engine_progress clients_workload_take(struct clients *c, uint32_t number,
                                           const struct rte_mbuf *m, uint32_t len);

/* Writes c->header. */
void clients_header_init(struct clients *c);
