/* Lets the host's firewall decide about each incoming connection of a shared interface (ADR 64).
 *
 * The XDP program records a SYN for the node in `offers`, and passes it to the kernel. If the
 * firewall accepts it, it reaches the kernel's listener, where the gate is a socket filter. The
 * gate moves the offer to `handshakes`, copies the frame into a ring for the node's stack, and
 * drops the kernel's copy, which sends no reply. Without an offer or without the gate, the kernel
 * serves the connection. So does it if the SYN has more than a few bytes of data.
 *
 * Owner: one lcore receives. Any thread may call the other functions. */
#pragma once
#include <stdint.h>
#include "xdp_program.h"

struct rte_mbuf;
struct rte_mempool;
struct xdp_gate;

/* Loads the filter, which needs CAP_BPF. Returns NULL with errno set. */
struct xdp_gate *xdp_gate_new(const struct xdp_program *p);
/* Accepts NULL. */
void xdp_gate_free(struct xdp_gate *g);
/* Attaches the filter to a listening socket, unless it has it. Needs no capability. Returns false
 * with errno set. */
[[nodiscard]] bool xdp_gate_attach(const struct xdp_gate *g, int listener_fd);
/* Returns a descriptor that is readable while SYNs wait. */
int xdp_gate_fd(const struct xdp_gate *g);
/* Copies at most n SYNs into mbufs of the pool, and returns their number. Makes no system call. */
uint16_t xdp_gate_receive(struct xdp_gate *g, struct rte_mempool *pool, struct rte_mbuf **packets,
                          uint16_t n);

struct xdp_gate_stats {
    uint64_t packets, bytes;
    uint64_t no_buffer; /* dropped for lack of an mbuf */
    uint64_t missed;    /* dropped because the ring was full; concurrent drops may count as one */
};
struct xdp_gate_stats xdp_gate_stats(const struct xdp_gate *g);
