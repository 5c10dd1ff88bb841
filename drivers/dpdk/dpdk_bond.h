/* Makes the monitor thread the only source of link state for DPDK's bonding driver, because the
 * members' own reports are unreliable: net_af_packet claims a link that is always up, and a device
 * whose link interrupt does not arrive keeps its last state forever. The linker routes the
 * program's rte_eth_link_get_nowait() calls through this module (--wrap).
 *
 * The thread that opens, polls or closes the port. */
#pragma once
#include <stdint.h>
#include <rte_eth_bond.h>
#include <rte_eth_bond_8023ad.h>
#include <rte_version.h>

#if RTE_VERSION < RTE_VERSION_NUM(23, 11, 0, 0)
#define rte_eth_bond_member_add rte_eth_bond_slave_add
#define rte_eth_bond_active_members_get rte_eth_bond_active_slaves_get
#define rte_eth_bond_8023ad_member_info rte_eth_bond_8023ad_slave_info
#endif

/* Keeps the bonding driver from enabling the member's link interrupt, with which DPDK would no
 * longer query the device. Call it before the member is added. */
void dpdk_bond_link_interrupt_hide(uint16_t member_id);
/* Records the member's link, which all threads then read instead of querying the device. The link
 * is down if `possible` is false, and otherwise as the device reports. Returns true if it is up. */
bool dpdk_bond_link_refresh(uint16_t member_id, bool possible);
/* Drops the record. Call it after the bond is closed. */
void dpdk_bond_link_forget(uint16_t member_id);
/* Makes the bonding driver read the member's link now. Call it only right after the bond's start,
 * before the driver's timers run. */
void dpdk_bond_link_event(uint16_t member_id);
/* Schedules the same on EAL's interrupt thread, which runs the driver's LACP state machines without
 * a lock. The request is lost if there is no memory. */
void dpdk_bond_link_event_post(uint16_t member_id);
/* Cancels scheduled events, and waits for one that is running. */
void dpdk_bond_link_event_cancel(uint16_t member_id);
