/* Corrects the UMEM size that the af_xdp driver registers before DPDK 24.07. The driver
 * computes it as if mbufs were contiguous, but no mbuf crosses a page boundary, so without
 * hugepages nearly half of them lie beyond that size. The kernel silently keeps such an mbuf and
 * never sends its data; after 2048 of them the port stops receiving. The linker substitutes this
 * function for libxdp's (--wrap). */
#include <errno.h>
#include <sys/queue.h>
#include <unistd.h>
#include <rte_mempool.h>
#include <xdp/xsk.h>

int __real_xsk_umem__create(struct xsk_umem **umem, void *area, __u64 size,
                            struct xsk_ring_prod *fill, struct xsk_ring_cons *done,
                            const struct xsk_umem_config *config);
int __wrap_xsk_umem__create(struct xsk_umem **umem, void *area, __u64 size,
                            struct xsk_ring_prod *fill, struct xsk_ring_cons *done,
                            const struct xsk_umem_config *config);

struct pool_search {
    uintptr_t area; /* first page of the pool's memory */
    uintptr_t end;  /* end of that memory; 0 if not found or not contiguous */
};

static void pool_match(struct rte_mempool *pool, void *arg)
{
    struct pool_search *search = arg;
    const struct rte_mempool_memhdr *memory = STAILQ_FIRST(&pool->mem_list);
    uintptr_t page = (uintptr_t)getpagesize();
    if (pool->nb_mem_chunks == 1 && (uintptr_t)memory->addr / page * page == search->area)
        search->end = (uintptr_t)memory->addr + memory->len;
}

int __wrap_xsk_umem__create(struct xsk_umem **umem, void *area, __u64 size,
                            struct xsk_ring_prod *fill, struct xsk_ring_cons *done,
                            const struct xsk_umem_config *config)
{
    struct pool_search search = {.area = (uintptr_t)area};
    if (!(config->flags & XDP_UMEM_UNALIGNED_CHUNK_FLAG)) /* not a pool: xdp_socket.h */
        return __real_xsk_umem__create(umem, area, size, fill, done, config);
    rte_mempool_walk(pool_match, &search);
    if (search.end == 0) {
        RTE_LOG(ERR, MEMPOOL,
                "af_xdp needs the mbuf pool in contiguous memory, but it is "
                "fragmented\n");
        return -ENOMEM;
    }
    return __real_xsk_umem__create(umem, area, search.end - search.area, fill, done, config);
}
