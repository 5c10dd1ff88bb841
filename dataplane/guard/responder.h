/* Answers on behalf of a dead node, as the kernel does after an ordinary server has died. The
 * functions only map frames to frames: they use no socket, clock or allocation.
 *
 * Connections to floating IPs (net/floating.h) are reset, but no other traffic to them is answered,
 * so as not to interfere with the node that takes the address over. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "ip_addr.h"
#include "networks.h"
#include "tcp_orphan.h"

#define RESPONDER_ADDRESSES (2 * NETWORKS_MAX + 1)
#define RESPONDER_FRAME_MAX 96 /* maximum length of a generated frame */

struct responder_host {
    uint8_t mac[6];
    struct ip_addr address[RESPONDER_ADDRESSES]; /* the node's addresses; all zero if unused */
    bool stopped; /* the node was shutting down, so RSTs do not carry TCP_ORPHAN_WINDOW */
};

/* Writes a connection's RST with sequence number seq (see tcp_orphan.h) to
 * frame[RESPONDER_FRAME_MAX] and returns its length. */
size_t responder_reset(const struct responder_host *host, const struct tcp_orphan *orphan,
                       uint32_t seq, uint8_t *frame);

/* Writes an ARP probe for the node's IPv4 address to frame[RESPONDER_FRAME_MAX]. Returns its
 * length, or 0 if the node has no IPv4 address. responder_input() reports a reply as
 * RESPONDER_REPLACED. The probe is needed because, unlike in IPv6, a host may take an IPv4 address
 * without announcing it. */
size_t responder_probe(const struct responder_host *host, uint8_t *frame);
/* The same for host->address[at], of either family. Returns 0 if that entry is unused. */
size_t responder_probe_address(const struct responder_host *host, int at, uint8_t *frame);

/* Recomputes a generated frame's IPv4 header checksum, if it has one, after a change of DSCP. */
void responder_checksum_update(uint8_t *frame);

enum responder_result {
    RESPONDER_NOTHING, /* not addressed to the node, or needs no reply */
    RESPONDER_ANSWER,  /* out contains the reply */
    /* sent from the node's own MAC and address: either one of the node's last frames, or the kernel
     * or another machine now uses them */
    RESPONDER_ECHO,
    RESPONDER_REPLACED, /* another host has one of the addresses: stop responding */
};

struct responder_frame {
    size_t len;
    uint8_t bytes[RESPONDER_FRAME_MAX];
};

/* Processes a received frame. Every TCP segment to the node, except an RST, is answered with an
 * RST. Its sequence number is the segment's ACK number, which also satisfies a challenge ACK for an
 * earlier RST (RFC 5961, 3.2). ARP requests and neighbour solicitations for the node's addresses
 * are answered. */
enum responder_result responder_input(const struct responder_host *host, const uint8_t *frame,
                                      size_t len, struct responder_frame *out);
