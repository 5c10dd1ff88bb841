/* The name of an ethdev port. DPDK 26.11 has changed the function's parameters. */
#pragma once
#include <rte_ethdev.h>
#include <rte_version.h>

/* Stores the port's name. Returns false if there is no such port. */
[[nodiscard]] static inline bool dpdk_port_name(uint16_t port_id, char name[RTE_ETH_NAME_MAX_LEN])
{
#if RTE_VERSION >= RTE_VERSION_NUM(26, 11, 0, 0)
    return rte_eth_dev_get_name_by_port(port_id, name, RTE_ETH_NAME_MAX_LEN) == 0;
#else
    return rte_eth_dev_get_name_by_port(port_id, name) == 0;
#endif
}
