/* Copies unread received data to exactly sized heap buffers when the port's mbufs run low, so that
 * the port can keep receiving and sending. A copy is read and freed like any mbuf: it belongs to a
 * mempool that has no memory of its own and frees its objects to the heap. Copies are never
 * transmitted.
 *
 * Owner: the engine's lcore. Bound: tcp_config.rx_memory_bytes, including the mbuf headers. */
#pragma once
#include <stdint.h>

struct rte_mbuf;
struct rte_mempool;
struct tcp;

struct tcp_copies {
    struct rte_mempool *pool;
    uint32_t count;
    uint64_t bytes; /* allocated memory */
};

/* Returns false if there is no memory. */
bool tcp_copies_init(struct tcp *t);
/* All copies must have been freed. */
void tcp_copies_end(struct tcp *t);

/* Copies the chain m into one buffer, frees m and returns the copy. Returns m unchanged if the
 * bound is reached or the allocation fails. */
struct rte_mbuf *tcp_copy_out(struct tcp *t, struct rte_mbuf *m);
