#include "dpdk_bond.h"
#include <string.h>
#include <rte_alarm.h>
#include <rte_ethdev.h>
#include "dpdk_port_name.h"

/* Exported by DPDK, but not declared in an installed header. */
struct rte_eth_dev;
struct rte_eth_dev *rte_eth_dev_allocated(const char *name);
int rte_eth_dev_callback_process(struct rte_eth_dev *dev, enum rte_eth_event_type event, void *ret);

int __real_rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link);
int __wrap_rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link);

/* Written by the monitor thread, read by the interrupt thread too. Relaxed accesses to `link`
 * suffice, because the lock of EAL's alarm list orders a store before the event that follows it. */
static struct record {
    uint64_t link; /* a struct rte_eth_link */
    bool valid;    /* its release store publishes the first `link` */
} records[RTE_MAX_ETHPORTS];

static_assert(sizeof(struct rte_eth_link) == sizeof(uint64_t), "a link is stored atomically");

int __wrap_rte_eth_link_get_nowait(uint16_t port_id, struct rte_eth_link *link)
{
    if (port_id >= RTE_MAX_ETHPORTS || !__atomic_load_n(&records[port_id].valid, __ATOMIC_ACQUIRE))
        return __real_rte_eth_link_get_nowait(port_id, link);
    uint64_t bits = __atomic_load_n(&records[port_id].link, __ATOMIC_RELAXED);
    memcpy(link, &bits, sizeof(bits));
    return 0;
}

void dpdk_bond_link_interrupt_hide(uint16_t member_id)
{
    struct rte_eth_dev_info dev;
    /* dev_flags points to the device's own flags. */
    if (rte_eth_dev_info_get(member_id, &dev) == 0)
        *(uint32_t *)(uintptr_t)dev.dev_flags &= ~(uint32_t)RTE_ETH_DEV_INTR_LSC;
}

bool dpdk_bond_link_refresh(uint16_t member_id, bool possible)
{
    struct rte_eth_link link;
    uint64_t bits;
    if (!possible || __real_rte_eth_link_get_nowait(member_id, &link) != 0)
        memset(&link, 0, sizeof(link));
    memcpy(&bits, &link, sizeof(bits));
    __atomic_store_n(&records[member_id].link, bits, __ATOMIC_RELAXED);
    __atomic_store_n(&records[member_id].valid, true, __ATOMIC_RELEASE);
    return link.link_status == RTE_ETH_LINK_UP;
}

void dpdk_bond_link_forget(uint16_t member_id)
{
    __atomic_store_n(&records[member_id].valid, false, __ATOMIC_RELAXED);
}

void dpdk_bond_link_event(uint16_t member_id)
{
    char name[RTE_ETH_NAME_MAX_LEN];
    if (dpdk_port_name(member_id, name))
        rte_eth_dev_callback_process(rte_eth_dev_allocated(name), RTE_ETH_EVENT_INTR_LSC, NULL);
}

static void event_alarm(void *record)
{
    dpdk_bond_link_event((uint16_t)((struct record *)record - records));
}

void dpdk_bond_link_event_post(uint16_t member_id)
{
    (void)rte_eal_alarm_set(1, event_alarm, &records[member_id]);
}

void dpdk_bond_link_event_cancel(uint16_t member_id)
{
    rte_eal_alarm_cancel(event_alarm, &records[member_id]);
}
