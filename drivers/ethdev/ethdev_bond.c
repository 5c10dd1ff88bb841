#define ALLOW_EXPERIMENTAL_API /* the functions for members, from DPDK 23.11 to 24.07 */
#include "ethdev_bond.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <rte_ethdev.h>
#include "check.h"
#include "dpdk_bond.h"
#include "dpdk_ioctl.h"
#include "ethdev_error.h"
#include "ethdev_filters.h"
#include "ethdev_rss.h"
#include "ethdev_setup.h"
#include "log.h"
#include "port_device.h"
#include "dpdk_port_name.h"

/* ethdev_bond_poll() reports link changes to the driver. The driver's own polling, every 10 ms by
 * default, would only keep an idle node awake. It cannot be switched off. */
#define DRIVER_LINK_POLL_MS 1800000

/* The bonding driver keeps a member's interrupt setting when it configures the member. An error,
 * such as too many queues, recurs when the bond is configured, and is reported there. */
static void member_interrupts_request(struct ethdev_port *member)
{
    struct rte_eth_dev_info dev;
    struct rte_eth_conf conf = {0};
    uint16_t queues = (uint16_t)member->queue_count;
    if (rte_eth_dev_info_get(member->port_id, &dev) != 0 || queues > dev.max_rx_queues)
        return;
    conf.intr_conf.rmv = ethdev_reports_removal(&dev);
    conf.intr_conf.rxq = member->kind->wake == PORT_WAKE_INTERRUPT &&
                         !member->quirks.unreliable_interrupts && port_device_wakes(&member->spec);
    if ((conf.intr_conf.rmv || conf.intr_conf.rxq) &&
        rte_eth_dev_configure(member->port_id, queues, queues, &conf) == 0)
        member->wakes = conf.intr_conf.rxq != 0;
}

static bool members_plug(struct ethdev_port *port, const struct port_options *options, char *err)
{
    struct bond_member *members = port->bond->member;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        const struct port_spec spec = port_spec_member(&port->spec, i);
        members[i].port = ethdev_new(options, &spec, &port->eal, err);
        if (members[i].port == NULL || !ethdev_plug(members[i].port, err))
            return false;
        member_interrupts_request(members[i].port);
        nic_quirks_add(&port->quirks, members[i].port->info.driver);
    }
    snprintf(port->info.name, sizeof(port->info.name), "bond:%.28s,%.28s",
             members[0].port->info.name, members[1].port->info.name);
    port->info.numa_node = members[0].port->info.numa_node;
    return true;
}

/* A bond of kernel interfaces gets an address of its own. The kernel also sends from an interface's
 * address, which would make the switch direct the node's traffic to the backup. */
static bool mac_choose(struct ethdev_port *port, const struct port_options *options, char *err)
{
    struct rte_ether_addr mac;
    char text[RTE_ETHER_ADDR_FMT_SIZE + 64];
    if (port->mac_known)
        return true;
    if (rte_eth_macaddr_get(port->bond->member[0].port->port_id, &mac) != 0)
        return ethdev_fail(port, err, "cannot read the MAC address", "set the mac directive");
    memcpy(port->info.mac, mac.addr_bytes, sizeof(port->info.mac));
    if (port->kind->netdev) {
        snprintf(text, sizeof(text), RTE_ETHER_ADDR_PRT_FMT " %.60s", RTE_ETHER_ADDR_BYTES(&mac),
                 options->ip == NULL ? "" : options->ip);
        port_mac_derive(text, port->info.mac);
    }
    port->mac_known = true;
    return true;
}

static bool members_filter(struct ethdev_port *port, char *err)
{
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct ethdev_port *member = port->bond->member[i].port;
        memcpy(member->info.mac, port->info.mac, sizeof(port->info.mac));
        member->mac_known = true;
        member->rx_offloads = port->rx_offloads;
        if (!ethdev_filters_set(member, err))
            return false;
        port->promiscuous |= member->promiscuous;
    }
    return true;
}

/* Runs before the bonding driver makes the members report the bond's MAC address as their own. */
static bool interfaces_prepare(struct ethdev_port *port, char *err)
{
    if (!members_filter(port, err))
        return false;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct bond_member *m = &port->bond->member[i];
        dpdk_ioctl_protect(i, m->port->spec.target);
        m->kernel_speed_mbps = ethdev_link_speed_read(m->port);
    }
    return true;
}

static bool device_create(struct ethdev_port *port, char *err)
{
    static int number; /* device names are unique within the process */
    char name[RTE_ETH_NAME_MAX_LEN];
    struct rte_ether_addr mac;
    bool lacp = port->spec.bond == PORT_BOND_LACP;
    snprintf(name, sizeof(name), "net_bonding%d", number++);
    int id = rte_eth_bond_create(name, lacp ? BONDING_MODE_8023AD : BONDING_MODE_ACTIVE_BACKUP,
                                 (uint8_t)port->eal.lcore[0].numa_node);
    if (id < 0)
        return ethdev_fail_code(port, err, "cannot create the bonding device", id);
    port->port_id = (uint16_t)id;
    port->bond->created = true;
    memcpy(mac.addr_bytes, port->info.mac, sizeof(port->info.mac));
    if (rte_eth_bond_mac_address_set(port->port_id, &mac) != 0 ||
        rte_eth_bond_link_monitoring_set(port->port_id, DRIVER_LINK_POLL_MS) != 0 ||
        rte_eth_bond_xmit_policy_set(port->port_id, BALANCE_XMIT_POLICY_LAYER34) != 0)
        return ethdev_fail_driver(port, err, "cannot configure the bonding device", "");
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        const struct ethdev_port *member = port->bond->member[i].port;
        dpdk_bond_link_interrupt_hide(member->port_id);
        if (rte_eth_bond_member_add(port->port_id, member->port_id) != 0)
            return ethdev_fail_driver(member, err, "cannot add the device to the bond", "");
    }
    return true;
}

bool ethdev_bond_plug(struct ethdev_port *port, const struct port_options *options, char *err)
{
    port->bond = calloc(1, sizeof(*port->bond));
    if (port->bond == NULL)
        return ethdev_fail(port, err, "cannot create the bond", "out of memory");
    return members_plug(port, options, err) && mac_choose(port, options, err) &&
           (!port->kind->netdev || interfaces_prepare(port, err)) && device_create(port, err);
}

static const enum rte_eth_event_type failure_events[] = {
    RTE_ETH_EVENT_INTR_RESET, RTE_ETH_EVENT_RECOVERY_FAILED, RTE_ETH_EVENT_INTR_RMV};

static int reset_event(uint16_t port_id, enum rte_eth_event_type type, void *arg, void *ret)
{
    struct ethdev_port *member = arg;
    __atomic_store_n(&member->reset_asked, true, __ATOMIC_RELAXED);
    return 0;
}

bool ethdev_bond_started(struct ethdev_port *port, char *err)
{
    ethdev_bond_links_begin(port);
    /* In LACP mode, the driver gives the bond's address only to members that already have a link,
     * so members_filter() sets it on both. */
    if (!port->kind->netdev && !members_filter(port, err))
        return false;
    /* The driver copies these modes to the new active member in a failover. In LACP mode it also
     * filters in software, and drops even broadcasts without one of them. */
    if (port->promiscuous || port->kind->netdev ||
        rte_eth_allmulticast_enable(port->port_id) != 0) {
        int code = rte_eth_promiscuous_enable(port->port_id);
        if (code != 0 && port->spec.bond == PORT_BOND_LACP)
            return ethdev_fail_code(port, err, "LACP needs all-multicast or promiscuous mode",
                                    code);
    }
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct ethdev_port *member = port->bond->member[i].port;
        for (size_t e = 0; e < count_of(failure_events); e++)
            rte_eth_dev_callback_register(member->port_id, failure_events[e], reset_event, member);
    }
    return true;
}

/* The bonding driver's own copy of the RETA has 512 entries, and some devices have more. */
bool ethdev_bond_set_reta(struct ethdev_port *port)
{
    struct ethdev_port *first = port->bond->member[0].port, *second = port->bond->member[1].port;
    if (!ethdev_rss_set_reta(first))
        return false;
    /* The member with the longer table repeats the other one's. */
    second->info.rss_entries = first->info.rss_entries;
    if (!ethdev_rss_set_reta(second))
        return false;
    if (second->info.rss_entries < first->info.rss_entries) {
        first->info.rss_entries = second->info.rss_entries;
        if (!ethdev_rss_set_reta(first))
            return false;
    }
    if (port->info.rss_entries != first->info.rss_entries) /* others read it during a reset */
        port->info.rss_entries = first->info.rss_entries;
    return true;
}

/* The member keeps its configuration, so the bonding driver need not know. The queues of a member
 * that does not start stay paused. */
static void member_restart(struct ethdev_port *member)
{
    char err[PORT_ERROR_SIZE];
    for (int i = 0; i < member->queue_count; i++)
        ethdev_queue_pause(&member->queue[i]);
    int code = rte_eth_dev_stop(member->port_id);
    if (code == 0)
        code = rte_eth_dev_start(member->port_id);
    if (code != 0)
        ethdev_fail_code(member, err, "cannot restart the device", code);
    if (code != 0 || !ethdev_filters_set(member, err)) {
        log_warning("%s", err);
        __atomic_store_n(&member->reset_asked, true, __ATOMIC_RELAXED);
        return;
    }
    for (int i = 0; i < member->queue_count; i++)
        ethdev_queue_resume(&member->queue[i]);
}

void ethdev_bond_restart(struct ethdev_port *port, unsigned members)
{
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        if (members >> i & 1)
            member_restart(port->bond->member[i].port);
    if (port->rss)
        (void)ethdev_bond_set_reta(port); /* otherwise the lcores forward the packets */
    ethdev_bond_poll(port);
}

static void device_remove(struct ethdev_port *port)
{
    char name[RTE_ETH_NAME_MAX_LEN];
    bool named = dpdk_port_name(port->port_id, name);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        dpdk_bond_link_event_cancel(port->bond->member[i].port->port_id);
    rte_eth_dev_stop(port->port_id);
    rte_eth_dev_close(port->port_id); /* releases the members */
    if (named)
        rte_eth_bond_free(name);
}

void ethdev_bond_close(struct ethdev_port *port)
{
    if (port->bond->created)
        device_remove(port);
    for (int i = 0; i < port->queue_count; i++)
        if (port->queue[i].base.wake_fd >= 0)
            close(port->queue[i].base.wake_fd);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct ethdev_port *member = port->bond->member[i].port;
        if (member != NULL && member->plugged) {
            for (size_t e = 0; e < count_of(failure_events); e++)
                ethdev_callback_remove(member, failure_events[e], reset_event);
            dpdk_bond_link_forget(member->port_id);
        }
        ethdev_close(member);
        dpdk_ioctl_protect(i, "");
    }
    free(port->bond);
    port->bond = NULL;
}
