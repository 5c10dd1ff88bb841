#include "config_lease.h"
#include <stdatomic.h>
#include <stdio.h>
#include <strings.h>

static _Atomic(uint64_t) lease; /* prefix << 32 | address; relaxed, because it is a single value */

bool config_uses_dhcp(const struct config *config)
{
    return strcasecmp(config->ip, "dhcp") == 0;
}

const char *config_ip(const struct config *config, char buffer[CONFIG_IP_SIZE])
{
    if (!config_uses_dhcp(config))
        return config->ip;
    uint64_t l = atomic_load_explicit(&lease, memory_order_relaxed);
    if ((uint32_t)l == 0)
        return "";
    snprintf(buffer, CONFIG_IP_SIZE, "%d.%d.%d.%d/%d", (uint8_t)(l >> 24), (uint8_t)(l >> 16),
             (uint8_t)(l >> 8), (uint8_t)l, (int)(l >> 32 & 63));
    return buffer;
}

void config_lease_set(uint32_t address, uint32_t prefix)
{
    atomic_store_explicit(&lease, (uint64_t)prefix << 32 | address, memory_order_relaxed);
    config_publish(config_copy(config_get()));
}
