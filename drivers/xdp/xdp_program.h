/* The XDP program of a shared interface (ADR 56). It redirects the untagged packets of the node's
 * own TCP connections to the AF_XDP socket of their RX queue, and passes all others to the kernel.
 * A port alone proves nothing, because the host's NAT may use it for another connection.
 *
 * - A SYN without ACK to a listening endpoint goes to the kernel, for the host's firewall. Unless
 *   its peer has a detour, it leaves an offer, which xdp_gate.h turns into a handshake.
 * - Other segments need an entry in `connections`, or one in `handshakes` if they have no SYN. They
 *   may have IPv4 options, but no IPv6 extension headers.
 * - The further IPv4 fragments of a redirected segment follow it, if they arrive after the first.
 * - The ICMP errors "destination unreachable" and "packet too big" follow the connection that they
 *   quote.
 *
 * A peer has a *detour* if its packets reach the kernel without passing the program
 * (xdp_observer.h). After a few seconds, in which the peer can connect again, the detour ends as
 * soon as the program sees an ordinary segment from that peer.
 *
 * Any thread. */
#pragma once
#include <stdint.h>
#include "ip_addr.h"

#define XDP_QUEUES_MAX 256
#define XDP_DETOURS_MAX 4096
#define XDP_TICK_SHIFT 30 /* turns bpf_ktime_get_ns() into ticks of about a second */

/* The keys of the maps, in network byte order. The values are an unused uint32_t, except in
 * `detours`. */
struct xdp_endpoint {
    struct ip_addr address;
    uint16_t port;
    uint8_t zero[6];
};

struct xdp_connection {
    uint8_t remote[16], local[16];
    uint16_t remote_port, local_port;
};

struct xdp_detour {
    uint32_t until_tick; /* a segment ends the detour only from then on */
};

/* File descriptors, or -1. The node writes the first three maps. The others are LRU maps of the
 * programs, so a flood of SYNs displaces only offers and handshakes. */
struct xdp_program {
    int endpoints;   /* struct xdp_endpoint: where the node listens */
    int connections; /* struct xdp_connection */
    int sockets;     /* an XSK map, by RX queue */
    int offers;      /* struct xdp_connection: a SYN that is on its way through the firewall */
    int handshakes;  /* struct xdp_connection; a SYN cookie has no other entry */
    int detours;     /* struct ip_addr, with a struct xdp_detour */
    int fragments;
    int program;
};

struct xdp_program_options {
    uint32_t endpoints_max, connections_max;
    bool multi_buffer; /* accept packets that span several buffers, as jumbo frames do */
};

/* Creates the maps and loads the program, which needs CAP_BPF and CAP_NET_ADMIN. Returns false with
 * errno set; the caller must still call xdp_program_close(). */
bool xdp_program_load(struct xdp_program *p, const struct xdp_program_options *options);
void xdp_program_close(struct xdp_program *p);
