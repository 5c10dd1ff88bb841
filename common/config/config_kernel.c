#include "config_kernel.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include "check.h"
#include "ip_addr.h"
#include "reserve.h"

#define USE_BIND "the host has the addresses; select them with bind"
#define HOST_ROUTES "the host's routes apply"
#define HOST_VLANS "create the VLAN interface on the host, and select its address with bind"
#define HOST_PRIORITY "the VLAN interface of the host sets priorities"
#define USE_FIREWALL "use bind, bind-source-addr and the host's firewall"

static const struct {
    const char *name, *instead;
} refused[] = {
    {"ip", USE_BIND ". DHCP is the host's task too"},
    {"ip6", USE_BIND},
    {"networks", USE_BIND},
    {"gateway", HOST_ROUTES},
    {"gateway6", HOST_ROUTES},
    {"ip6-accept-ra", HOST_ROUTES},
    {"routes", HOST_ROUTES},
    {"cluster-bus-network", USE_FIREWALL},
    {"replication-network", USE_FIREWALL},
    {"vlan", HOST_VLANS},
    {"vlan-priority-clients", HOST_PRIORITY},
    {"vlan-priority-cluster-bus", HOST_PRIORITY},
    {"vlan-priority-replication", HOST_PRIORITY},
    {"floating-ip", "move the address between the hosts, for example with keepalived"},
    {"mac", "set the MAC address on the host's interface"},
    {"mtu", "set the MTU on the host's interface"},
    {"tcp-congestion-control", "set the sysctl net.ipv4.tcp_congestion_control"},
    {"nic-fault", "use tc netem on the host's interface"},
    {"capture-secondary", "capture with tcpdump"},
};

bool config_has_port(const struct config *config)
{
    return strcasecmp(config->nic, "kernel") != 0;
}

bool config_uses_tap(const struct config *config)
{
    static const char kind[] = "tap:";
    return strncmp(config->nic, kind, strlen(kind)) == 0;
}

bool config_shares_interface(const struct config *config)
{
    static const char kind[] = "af_xdp:";
    const char *option = strrchr(config->nic, ',');
    return strncmp(config->nic, kind, strlen(kind)) == 0 && option != NULL &&
           strcmp(option, ",shared") == 0;
}

void config_kernel_follow(struct config *config, const char *name)
{
    config->bind_given |= strcmp(name, "bind") == 0;
    if (strcmp(name, "nic") != 0)
        return;
    config->kernel_sockets = !config_has_port(config) || config_shares_interface(config);
    if (!config->bind_given) {
        free(config->bind);
        config->bind = must_strdup(config->kernel_sockets ? "* -::*" : "");
    }
}

/* Each CONFIG SET checks all of them, so a name is looked up only once. */
static int refused_option(size_t row)
{
    static _Atomic(int) options_plus_one[count_of(refused)];
    if (options_plus_one[row] == 0)
        options_plus_one[row] = config_option_find(slice_str(refused[row].name)) + 1;
    return options_plus_one[row] - 1;
}

bool config_kernel_validate(const struct config *config, char err[CONFIG_ERROR_SIZE])
{
    struct ip_addr source;
    for (size_t i = 0; i < count_of(refused); i++) {
        if (config_option_is_default(config, refused_option(i)))
            continue;
        snprintf(err, CONFIG_ERROR_SIZE,
                 "%s needs a DPDK port, because it configures the node's own TCP/IP stack. With "
                 "nic kernel, %s",
                 refused[i].name, refused[i].instead);
        if (config_shares_interface(config))
            snprintf(err, CONFIG_ERROR_SIZE,
                     "%s is not available on a shared interface, whose network configuration is "
                     "the host's. Remove the directive",
                     refused[i].name);
        return false;
    }
    if (config->bind_source_addr[0] == '\0' ||
        ip_addr_parse(config->bind_source_addr, &source, NULL))
        return true;
    snprintf(err, CONFIG_ERROR_SIZE, "bind-source-addr must be one IPv4 or IPv6 address");
    return false;
}
