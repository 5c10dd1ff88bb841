/* An AF_XDP socket that receives from one RX queue of a shared interface.
 *
 * It works in copy mode and has a UMEM of its own. In zero-copy mode the queue would take the
 * buffers for the host's packets from the node too, and would starve while the node is stopped.
 *
 * Owner: one lcore receives. Another thread may read the statistics. */
#pragma once
#include <stdint.h>

#define XDP_SOCKET_FRAMES 2048
#define XDP_SOCKET_FRAME_BYTES 2048 /* including 256 bytes of headroom */
#define XDP_SOCKET_LOCKED_BYTES ((size_t)XDP_SOCKET_FRAMES * XDP_SOCKET_FRAME_BYTES)
#define XDP_SOCKET_MTU_MAX 1500

struct rte_mbuf;
struct rte_mempool;
struct xdp_socket;

/* Creates a socket that receives nothing yet. Needs CAP_NET_RAW. Returns NULL with errno set. */
struct xdp_socket *xdp_socket_new(void);
/* Binds it to a queue, also while its lcore polls it. Needs no capability. Returns false with errno
 * set, which is EINVAL if the interface has no such queue, and EBUSY if the queue has a socket. */
bool xdp_socket_bind(struct xdp_socket *s, const char *interface, uint32_t queue);
void xdp_socket_close(struct xdp_socket *s);
/* Returns the descriptor, which is readable while packets wait. */
int xdp_socket_fd(const struct xdp_socket *s);

/* Copies at most n packets into mbufs of the pool, and returns their number. Makes no system call.
 * Marks the TCP checksum of a plain IPv4 packet as good if it is, which TCP's fast path requires.
 * A packet that exceeds a frame arrives as a chain, perhaps in a later call. */
uint16_t xdp_socket_receive(struct xdp_socket *s, struct rte_mempool *pool,
                            struct rte_mbuf **packets, uint16_t n);
/* Frees the beginning of such a packet. Call it before the pool is destroyed. */
void xdp_socket_drop_unfinished(struct xdp_socket *s);

struct xdp_socket_stats {
    uint64_t packets, bytes;
    uint64_t no_buffer; /* dropped for lack of an mbuf */
    uint64_t missed;    /* dropped because the lcore was late */
    uint64_t too_long;  /* dropped because they exceed a frame, and the kernel cannot join frames */
};
struct xdp_socket_stats xdp_socket_stats(const struct xdp_socket *s);
