#define ALLOW_EXPERIMENTAL_API /* the functions for members, from DPDK 23.11 to 24.07 */
#include <rte_ethdev.h>
#include "clock.h"
#include "dpdk_bond.h"
#include "ethdev_bond.h"
#include "ethdev_setup.h"
#include "log.h"

#define START_GRACE_US 10000000 /* for autonegotiation and LACP, before a member is reported */
#define SAMPLE_US 1000000
#define LACP_READY (STATE_COLLECTING | STATE_DISTRIBUTING)

#define LOAD(field) __atomic_load_n(&(field), __ATOMIC_RELAXED)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_RELAXED)

const char *port_member_state_name(enum port_member_state state)
{
    static const char *const names[] = {[PORT_MEMBER_DOWN] = "down",
                                        [PORT_MEMBER_FAILED] = "failed",
                                        [PORT_MEMBER_NEGOTIATING] = "negotiating",
                                        [PORT_MEMBER_BACKUP] = "backup",
                                        [PORT_MEMBER_ACTIVE] = "active"};
    return names[state];
}

static bool is_usable(enum port_member_state state)
{
    return state == PORT_MEMBER_BACKUP || state == PORT_MEMBER_ACTIVE;
}

static bool driver_has_link(const struct ethdev_port *port, const struct ethdev_port *member)
{
    uint16_t ids[RTE_MAX_ETHPORTS];
    int count = rte_eth_bond_active_members_get(port->port_id, ids, RTE_MAX_ETHPORTS);
    for (int i = 0; i < count; i++)
        if (ids[i] == member->port_id)
            return true;
    return false;
}

/* A device that requests a reset counts as down from then on, because a reset would pause the other
 * member too. */
static bool link_refresh(struct ethdev_port *member)
{
    if (LOAD(member->reset_asked))
        STORE(member->reset_failed, true);
    ethdev_removal_follow(member);
    bool possible = member->kind->netdev ? ethdev_link_read(member) : !member->reset_failed;
    return dpdk_bond_link_refresh(member->port_id, possible);
}

/* Reads the member's link, and makes the driver follow it. Returns true if it is up. */
static bool link_forward(const struct ethdev_port *port, struct ethdev_port *member)
{
    bool up = link_refresh(member);
    if (up != driver_has_link(port, member))
        dpdk_bond_link_event_post(member->port_id);
    return up;
}

static enum port_member_state state_read(const struct ethdev_port *port,
                                         const struct ethdev_port *member, bool up)
{
    struct rte_eth_bond_8023ad_member_info lacp;
    if (!up)
        return member->reset_failed || member->removed ? PORT_MEMBER_FAILED : PORT_MEMBER_DOWN;
    if (port->spec.bond == PORT_BOND_LACP)
        return rte_eth_bond_8023ad_member_info(port->port_id, member->port_id, &lacp) == 0 &&
                       (lacp.actor_state & LACP_READY) == LACP_READY
                   ? PORT_MEMBER_ACTIVE
                   : PORT_MEMBER_NEGOTIATING;
    return rte_eth_bond_primary_get(port->port_id) == member->port_id ? PORT_MEMBER_ACTIVE
                                                                      : PORT_MEMBER_BACKUP;
}

static void state_store(struct bond_member *m, enum port_member_state state)
{
    uint32_t speed_mbps = 0;
    if (state != PORT_MEMBER_DOWN && state != PORT_MEMBER_FAILED)
        speed_mbps = m->port->kind->netdev ? m->kernel_speed_mbps : ethdev_link_speed_read(m->port);
    STORE(m->speed_mbps, speed_mbps);
    STORE(m->state, state);
    m->was_usable |= is_usable(state);
}

static const char *outage_cause(const struct ethdev_port *member, enum port_member_state state)
{
    if (member->removed)
        return "has lost its interface";
    if (state == PORT_MEMBER_FAILED)
        return "is out of service, because the device requested a reset or keeps stalling. "
               "Restart the node to use it again";
    if (state == PORT_MEMBER_NEGOTIATING)
        return "has a link, but no LACP partner. Check the port channel on the switch";
    return "has no link";
}

static void member_follow(struct ethdev_port *port, struct bond_member *m, uint64_t now_us)
{
    enum port_member_state state = state_read(port, m->port, link_forward(port, m->port));
    if (state != m->state) {
        state_store(m, state);
        STORE(port->bond->changes, port->bond->changes + 1);
        log_notice("port %s: member %s is %s", port->info.name, m->port->info.name,
                   port_member_state_name(state));
    }
    bool is_due = m->was_usable || now_us >= port->bond->start_us + START_GRACE_US;
    if (!is_usable(state) && is_due && !m->warned)
        log_warning("port %s: the bond is degraded: member %s %s", port->info.name,
                    m->port->info.name, outage_cause(m->port, state));
    m->warned = !is_usable(state) && is_due;
}

/* The driver aggregates its members even if they lead to unrelated switches or port channels. */
static void partners_check(struct ethdev_port *port)
{
    struct rte_eth_bond_8023ad_member_info lacp[PORT_BOND_MEMBERS];
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        const struct bond_member *m = &port->bond->member[i];
        if (m->state != PORT_MEMBER_ACTIVE ||
            rte_eth_bond_8023ad_member_info(port->port_id, m->port->port_id, &lacp[i]) != 0)
            return;
    }
    bool differ = lacp[0].partner.key != lacp[1].partner.key ||
                  !rte_is_same_ether_addr(&lacp[0].partner.system, &lacp[1].partner.system);
    if (differ && !port->bond->partners_differ)
        log_warning("port %s: the members have different LACP partners. Put both switch ports "
                    "into one port channel (MLAG across two switches), or use mode=active-backup",
                    port->info.name);
    port->bond->partners_differ = differ;
}

static void counters_sample(struct bond_member *m)
{
    struct rte_eth_stats stats;
    if (m->port->reset_failed || rte_eth_stats_get(m->port->port_id, &stats) != 0)
        return;
    STORE(m->rx_packets, stats.ipackets);
    STORE(m->tx_packets, stats.opackets);
}

void ethdev_bond_links_begin(struct ethdev_port *port)
{
    struct ethdev_bond *bond = port->bond;
    bond->start_us = clock_now_us();
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        link_refresh(bond->member[i].port);
        dpdk_bond_link_event(bond->member[i].port->port_id);
    }
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct bond_member *m = &bond->member[i];
        state_store(m, state_read(port, m->port, driver_has_link(port, m->port)));
        log_notice("port %s: member %s is %s", port->info.name, m->port->info.name,
                   port_member_state_name(m->state));
    }
}

void ethdev_bond_poll(struct ethdev_port *port)
{
    struct ethdev_bond *bond = port->bond;
    uint64_t now_us = clock_now_us();
    uint32_t speed_mbps = 0;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        struct bond_member *m = &bond->member[i];
        member_follow(port, m, now_us);
        speed_mbps += m->state == PORT_MEMBER_ACTIVE ? m->speed_mbps : 0;
    }
    STORE(port->link_speed_mbps, speed_mbps);
    if (now_us < bond->sample_due_us)
        return;
    bond->sample_due_us = now_us + SAMPLE_US;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        counters_sample(&bond->member[i]);
    if (port->spec.bond == PORT_BOND_LACP)
        partners_check(port);
}

bool ethdev_bond_retire(struct ethdev_port *port, unsigned members)
{
    bool has_spare = false;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        has_spare |= !(members >> i & 1) && is_usable(port->bond->member[i].state);
    for (int i = 0; has_spare && i < PORT_BOND_MEMBERS; i++)
        if (members >> i & 1)
            STORE(port->bond->member[i].port->reset_asked, true);
    return has_spare;
}

/* A backup counts, because the poll that finds the active member down may precede the failover. */
bool ethdev_bond_is_up(const struct ethdev_port *port)
{
    bool up = false;
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        up |= is_usable(LOAD(port->bond->member[i].state));
    return up;
}

void ethdev_bond_status(const struct ethdev_port *port, struct port_bond *status)
{
    *status = (struct port_bond){.mode = port->spec.bond, .changes = LOAD(port->bond->changes)};
    for (int i = 0; i < PORT_BOND_MEMBERS; i++) {
        const struct bond_member *m = &port->bond->member[i];
        status->member[i] = (struct port_member){.name = m->port->info.name,
                                                 .state = LOAD(m->state),
                                                 .speed_mbps = LOAD(m->speed_mbps),
                                                 .rx_packets = LOAD(m->rx_packets),
                                                 .tx_packets = LOAD(m->tx_packets)};
        status->degraded |= !is_usable(status->member[i].state);
    }
}
