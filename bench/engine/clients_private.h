/* State shared by clients_frames.c, which builds and parses frames, and clients.c. */
#pragma once
#include "arrivals.h"
#include "clients.h"
#include "engine_client.h"
#include "net_wire.h"

#define CLIENTS_HEADER_BYTES 66 /* Ethernet, IPv4, TCP with timestamps */

struct clients_connection {
    struct engine_client client;
    uint32_t ts_echo; /* the node's last timestamp, in network byte order */
    uint32_t acked;   /* the last client.ack that was sent to the node */
    uint32_t hash;
    bool ours, open, ack_due, out;
};

/* Per-connection state for latency measurement and stall detection. */
struct clients_timing {
    uint64_t begun;    /* start time of the current turn */
    uint32_t seq, ack; /* at the last clients_mark_stalled() */
};

struct clients {
    struct clients_options options;
    struct requests requests;
    uint8_t header[CLIENTS_HEADER_BYTES]; /* template for request segments */
    uint64_t answered;                    /* requests */
    uint64_t turns;                       /* pipelines still to be started */
    uint32_t frames_per_turn;
    /* The client that is sending, and its unsent requests. */
    uint32_t turn, turn_left;
    uint32_t unopened, next_open;
    uint32_t out_count;
    uint64_t now;
    struct histogram *latency;      /* NULL if latency is not recorded */
    struct clients_timing *timings; /* by connection number; allocated on first use */
    bool arrive;                    /* open loop: arrivals schedule the turns */
    struct arrivals due, begun;     /* two cursors in one schedule: next due, next to start */
    uint32_t arp_requested;         /* address that needs an ARP reply (network order), or 0 */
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

/* Writes c->header. */
void clients_header_init(struct clients *c);
