/* The node's IPv4 address, whether it is configured or leased. With `ip dhcp`, the directive keeps
 * that value, so CONFIG GET and CONFIG REWRITE never turn a lease into a static address. */
#pragma once
#include "config.h"

#define CONFIG_IP_SIZE sizeof("255.255.255.255/32")

bool config_uses_dhcp(const struct config *config);
/* Returns the address as ADDRESS/PREFIX, or "" if there is none. The result may be in buffer. Any
 * thread. */
const char *config_ip(const struct config *config, char buffer[CONFIG_IP_SIZE]);
/* Sets the leased address, in host byte order; 0 removes it. It then publishes a new version of the
 * configuration, so that values derived from it are refreshed. Control thread. */
void config_lease_set(uint32_t address, uint32_t prefix);
