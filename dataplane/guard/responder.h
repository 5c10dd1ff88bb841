/* What is said in the place of a node that has died: what the kernel says for an ordinary server.
 * Frames in, frames out; no socket, clock or memory of its own.
 *
 * Of floating addresses (net/floating.h) connections are reset, and nothing else is answered: who
 * takes the address over must not be contradicted. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "ip_addr.h"
#include "tcp_orphan.h"

#define RESPONDER_ADDRESSES 3
#define RESPONDER_FRAME_MAX 96 /* no frame is longer */

struct responder_host {
    uint8_t mac[6];
    struct ip_addr address[RESPONDER_ADDRESSES]; /* the node's; all zero: none */
    bool stopped; /* it was ending by command: its resets are like any others (TCP_ORPHAN_WINDOW) */
};

/* The reset of one connection with that sequence number (tcp_orphan.h), into
 * frame[RESPONDER_FRAME_MAX]; its length. */
size_t responder_reset(const struct responder_host *host, const struct tcp_orphan *left,
                       uint32_t seq, uint8_t *frame);

/* Asks who has the node's IPv4 address, into frame[RESPONDER_FRAME_MAX]; 0: it has none. The answer
 * is heard as RESPONDER_REPLACED. A system that takes an IPv4 address need not say so, other than
 * with IPv6. */
size_t responder_probe(const struct responder_host *host, uint8_t *frame);

enum responder_result {
    RESPONDER_NOTHING,  /* not for us, or nothing to answer */
    RESPONDER_ANSWER,   /* out has one */
    RESPONDER_ECHO,     /* from the node's own MAC and address: one of its last frames, or the
                           kernel has them now */
    RESPONDER_REPLACED, /* somebody else has one of the addresses: say no more */
};

struct responder_frame {
    size_t len;
    uint8_t bytes[RESPONDER_FRAME_MAX];
};

/* A frame from the port. Every TCP segment to the node is reset: with the sequence number that it
 * acknowledges, which is what a peer wants that did not believe the first reset (RFC 5961, 3.2).
 * Questions for the node's MAC are answered. */
enum responder_result responder_input(const struct responder_host *host, const uint8_t *frame,
                                      size_t len, struct responder_frame *out);
