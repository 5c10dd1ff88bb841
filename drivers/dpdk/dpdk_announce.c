#include "dpdk_announce.h"
#define ALLOW_EXPERIMENTAL_API /* rte_thread_is_intr() in DPDK 22.11 */
#include <stdatomic.h>
#include <rte_arp.h>
#include <rte_interrupts.h>
#include "log.h"

typeof(rte_net_make_rarp_packet) __real_rte_net_make_rarp_packet, __wrap_rte_net_make_rarp_packet;

static _Atomic(uint32_t) requests;

struct rte_mbuf *__wrap_rte_net_make_rarp_packet(struct rte_mempool *pool,
                                                 const struct rte_ether_addr *mac)
{
    /* The vhost library calls it on an lcore, for the guest at the other end of the port. */
    if (!rte_thread_is_intr())
        return __real_rte_net_make_rarp_packet(pool, mac);
    atomic_fetch_add_explicit(&requests, 1, memory_order_relaxed);
    log_notice("The hypervisor reports a live migration: announcing the node's addresses");
    return nullptr;
}

uint32_t dpdk_announce_requests(void)
{
    return atomic_load_explicit(&requests, memory_order_relaxed);
}
