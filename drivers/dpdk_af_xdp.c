/* The kernel moves af_xdp's frames to and from a pool's buffers, as far as it was told that the
 * pool's memory reaches. DPDK 22.11 computes that as if the buffers stood without gaps, but none of
 * them crosses a page: without hugepages nearly half lie behind the end that it names. The kernel
 * keeps such a buffer for good, without a word, and what was to be sent from it: a port is deaf
 * once it has handed in 2048 of them. The linker puts this function in the place of libxdp's
 * (--wrap). */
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
    uintptr_t area; /* the page in which the pool's memory begins */
    uintptr_t end;  /* of that memory; 0: not found, or it is in several places */
};

static void pool_look(struct rte_mempool *pool, void *arg)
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
    rte_mempool_walk(pool_look, &search);
    if (search.end == 0) {
        RTE_LOG(ERR, MEMPOOL,
                "af_xdp needs the mbuf pool in contiguous memory, but it is "
                "fragmented\n");
        return -ENOMEM;
    }
    return __real_xsk_umem__create(umem, area, search.end - search.area, fill, done, config);
}
