/* Received segments that wait to be read while others hold the port's buffers: their bytes move
 * into buffers of their own size, from the heap, so that the port can go on receiving and sending.
 * To whoever reads and frees them they are mbufs like the others: the pool that they name has no
 * memory of its own and gives what is put into it back to the heap. They are never sent.
 *
 * Owner: the engine's lcore. Bound: tcp_config.rx_memory_bytes, the buffers' headers included. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

struct rte_mbuf;
struct rte_mempool;
struct tcp;

struct tcp_copies {
    struct rte_mempool *pool;
    uint32_t count;
    uint64_t bytes; /* of memory */
};

/* Returns false if there is no memory. */
bool tcp_copies_init(struct tcp *t);
/* All of them have been freed. */
void tcp_copies_end(struct tcp *t);

/* One buffer with the bytes of the whole chain m, which is freed; m itself at the bound, or without
 * memory. */
struct rte_mbuf *tcp_copy_out(struct tcp *t, struct rte_mbuf *m);
