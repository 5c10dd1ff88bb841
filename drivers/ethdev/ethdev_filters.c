#include "ethdev_filters.h"
#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <rte_ethdev.h>
#include "check.h"
#include "ethdev_error.h"
#include "log.h"

static const uint8_t solicited[6] = {0x33, 0x33, 0xff}, all_nodes[6] = {0x33, 0x33, 0, 0, 0, 1};

/* Adds the solicited-node multicast group of an IPv6 address (RFC 4291, 2.7.1). Ignores IPv4
 * addresses. */
static void group_add(struct ethdev_port *port, const char *text, size_t len)
{
    struct in6_addr address;
    char word[INET6_ADDRSTRLEN];
    snprintf(word, sizeof(word), "%.*s", (int)len, text);
    if (inet_pton(AF_INET6, word, &address) != 1)
        return;
    CHECK(port->group_count < ETHDEV_GROUPS_MAX);
    uint8_t *group = port->group[port->group_count++];
    memcpy(group, solicited, 3);
    memcpy(group + 3, address.s6_addr + 13, 3);
}

static void groups_float(struct ethdev_port *port, const char *floating)
{
    port->group_count = port->groups_own;
    while (*floating != '\0') {
        size_t len = strcspn(floating, " ");
        group_add(port, floating, len);
        floating += len + strspn(floating + len, " ");
    }
}

void ethdev_groups_init(struct ethdev_port *port, const char *ip6, const char *floating,
                        const struct networks *networks)
{
    memcpy(port->group[0], solicited, 6);
    memcpy(port->group[1], all_nodes, 6);
    port->group_count = 2;
    group_add(port, ip6, strcspn(ip6, "/"));
    for (unsigned i = 1; i < networks->count; i++) {
        char text[IP_ADDR_TEXT_SIZE];
        ip_addr_format(&networks->network[i].ip6.addr, text);
        if (networks->network[i].ip6.bits != 0)
            group_add(port, text, strlen(text));
    }
    port->groups_own = port->group_count;
    groups_float(port, floating);
}

/* Enables multicast reception for neighbour discovery, or promiscuous mode for a foreign MAC or a
 * VLAN. A membership on our own socket ends with the process and does not change the interface's
 * flags. The socket is bound, without a protocol, so that it shows when the interface is gone. */
static bool netdev_filters(struct ethdev_port *port, char *err)
{
    struct packet_mreq request = {.mr_ifindex = (int)if_nametoindex(port->spec.target),
                                  .mr_type =
                                      port->promiscuous ? PACKET_MR_PROMISC : PACKET_MR_ALLMULTI};
    struct sockaddr_ll at = {.sll_family = AF_PACKET, .sll_ifindex = request.mr_ifindex};
    port->control_fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    if (port->control_fd < 0 || setsockopt(port->control_fd, SOL_PACKET, PACKET_ADD_MEMBERSHIP,
                                           &request, sizeof(request)) != 0)
        return ethdev_fail_code(port, err, "cannot enable promiscuous or all-multicast mode",
                                -errno);
    if (bind(port->control_fd, (const struct sockaddr *)&at, sizeof(at)) != 0)
        return ethdev_fail_code(port, err, "cannot bind a socket to the interface", -errno);
    return true;
}

/* The PF may deny a VF this filter. */
static bool vlan_join(const struct ethdev_port *port, char *err)
{
    const struct port_vlan *vlan = &port->vlan;
    if (!port_vlan_used(vlan) || (port->rx_offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER) == 0)
        return true;
    /* Some NICs match untagged frames against the filter of VLAN 0; others refuse that filter. */
    if (vlan->trunk)
        (void)rte_eth_dev_vlan_filter(port->port_id, 0, 1);
    int code = vlan->id != 0 ? rte_eth_dev_vlan_filter(port->port_id, vlan->id, 1) : 0;
    for (size_t i = 0; i < count_of(vlan->further) && code == 0; i++) {
        if (vlan->further[i] != 0)
            code = rte_eth_dev_vlan_filter(port->port_id, vlan->further[i], 1);
    }
    return code == 0 || ethdev_fail_code(port, err, "cannot add the VLAN filter", code);
}

/* Enables all-multicast mode and also lists our groups, because an untrusted VF receives only the
 * listed ones. */
static void groups_join(struct ethdev_port *port)
{
    struct rte_ether_addr groups[ETHDEV_GROUPS_MAX];
    memcpy(groups, port->group, sizeof(groups));
    /* The solicited-node group of the link-local address, which is derived from the MAC (RFC 4291,
     * 2.7.1). */
    memcpy(groups[0].addr_bytes + 3, port->info.mac + 3, 3);
    int listed = rte_eth_dev_set_mc_addr_list(port->port_id, groups, port->group_count);
    int all = rte_eth_allmulticast_enable(port->port_id);
    bool has_filter = listed != -ENOTSUP || all != -ENOTSUP; /* cloud NICs have none */
    if (has_filter && listed != 0 && all != 0)
        log_warning("port %s: cannot enable multicast reception (%s): IPv6 neighbour discovery "
                    "will not find this node",
                    port->info.name, strerror(-listed));
}

void ethdev_groups_follow(struct ethdev_port *port, const char *floating)
{
    uint32_t count = port->group_count;
    uint8_t before[ETHDEV_GROUPS_MAX][6];
    memcpy(before, port->group, sizeof(before));
    groups_float(port, floating);
    if (port->group_count == count && memcmp(before, port->group, 6 * count) == 0)
        return;
    /* While a reset is pending, the groups are applied when the device restarts. */
    if (!port->kind->own_mac && !port->kind->netdev && !port->reset_failed)
        groups_join(port);
}

bool ethdev_filters_set(struct ethdev_port *port, char *err)
{
    struct rte_ether_addr mac;
    if (port->kind->own_mac)
        return true;
    if (rte_eth_macaddr_get(port->port_id, &mac) != 0)
        return ethdev_fail(port, err, "cannot read the MAC address", "set the mac directive");
    if (!port->mac_known)
        memcpy(port->info.mac, mac.addr_bytes, sizeof(port->info.mac));
    port->mac_known = true;
    bool differs = memcmp(port->info.mac, mac.addr_bytes, sizeof(port->info.mac)) != 0;
    port->promiscuous = differs || (port_vlan_used(&port->vlan) && port->kind->netdev);
    if (port->kind->netdev)
        return netdev_filters(port, err);
    memcpy(mac.addr_bytes, port->info.mac, sizeof(port->info.mac));
    if (!vlan_join(port, err))
        return false;
    if (differs && rte_eth_dev_default_mac_addr_set(port->port_id, &mac) == 0)
        port->promiscuous = false;
    if (port->promiscuous && rte_eth_promiscuous_enable(port->port_id) != 0)
        log_warning("port %s: the device accepts neither another MAC address nor promiscuous "
                    "mode, so the node may receive nothing. Remove the mac directive",
                    port->info.name);
    groups_join(port);
    return true;
}
