/* What the two halves of clients.h share: clients_frames.c writes and reads frames, clients.c does
 * the rest. */
#pragma once
#include "arrivals.h"
#include "clients.h"
#include "engine_client.h"
#include "net_wire.h"

#define CLIENTS_HEADER_BYTES 66 /* Ethernet, IPv4, TCP with timestamps */

struct clients_connection {
    struct engine_client client;
    uint32_t ts_echo; /* the node's last timestamp, as it stood in the segment */
    uint32_t acked;   /* of client.ack, what the node has been told */
    uint32_t hash;
    bool ours, open, ack_due, out;
};

/* Of a connection, for those who measure latency. */
struct clients_timing {
    uint64_t begun;    /* its turn */
    uint32_t seq, ack; /* when clients_mark_stalled() last looked */
};

struct clients {
    struct clients_options options;
    struct requests requests;
    uint8_t header[CLIENTS_HEADER_BYTES]; /* of a segment with requests, but for what differs */
    uint64_t answered;                    /* requests */
    uint64_t turns;                       /* to be begun: a client's pipeline each */
    uint32_t frames_per_turn;
    /* Whose turn it is; requests of it that are not sent. */
    uint32_t turn, turn_left;
    uint32_t unopened, next_open;
    uint32_t out_count;
    uint64_t now;
    struct histogram *latency;      /* NULL: nobody measures it */
    struct clients_timing *timings; /* by number; NULL until somebody has */
    bool arrive;                    /* turns are due by themselves */
    struct arrivals due, begun;     /* the same moments: the next one to come, to be begun */
    uint32_t arp_requested;         /* an address of ours, as on the wire; 0: none */
    bool leaving;
    /* Clients that wait for their turn: a ring of their numbers. */
    uint32_t ready_first, ready_count;
    uint32_t *ready;
    uint32_t ack_count;
    uint32_t *acks;   /* clients with ack_due */
    uint32_t numbers; /* places in connections: those of other lcores stay empty */
    struct clients_connection connections[];
};

/* Of a client, by its number; the address as on the wire. */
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
