/* The XDP program of a shared interface (ADR 56). It redirects these untagged packets to the AF_XDP
 * socket of their RX queue, and passes all others to the kernel:
 *
 * - TCP segments to an endpoint in the map: over IPv4 with or without options, and over IPv6
 *   without extension headers. An outgoing endpoint also needs an entry in the connection map.
 * - The further IPv4 fragments of such a segment, if its first fragment has arrived before them.
 * - The ICMP errors "destination unreachable" and "packet too big", if they quote a TCP segment
 *   from such an endpoint, unless it is retired.
 *
 * Any thread. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "ip_addr.h"

#define XDP_QUEUES_MAX 256 /* the kernel serves the connections of any further queues */

/* The key of the endpoint map. */
struct xdp_endpoint {
    struct ip_addr address;
    uint16_t port; /* network byte order */
    uint8_t zero[6];
};

/* Its value, as a uint32_t. */
enum xdp_endpoint_state {
    XDP_ENDPOINT_ACTIVE,
    /* The node has stopped listening, but may still have connections. It receives the segments
     * that have no SYN flag and belong to no socket of the kernel. */
    XDP_ENDPOINT_RETIRED,
    /* A reserved port. The host's NAT ignores that reservation, so only known peers count. */
    XDP_ENDPOINT_OUTGOING,
};

/* The key of the connection map, in network byte order. Its uint32_t value is not used. */
struct xdp_connection {
    uint16_t remote_port, local_port;
    uint32_t remote_address; /* of IPv6, the last four bytes */
};

/* File descriptors, or -1. */
struct xdp_program {
    int endpoints;   /* a hash map */
    int connections; /* an LRU map, so that entries need not be deleted */
    int sockets;     /* an XSK map, by RX queue */
    int fragments;   /* the program's own state */
    int program;
};

/* Creates the maps and loads the program, which needs CAP_BPF and CAP_NET_ADMIN. Returns false with
 * errno set; the caller must still call xdp_program_close(). */
bool xdp_program_load(struct xdp_program *p, uint32_t endpoints_max);
void xdp_program_close(struct xdp_program *p);
