#include "machine_addresses.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "addresses.h"
#include "check.h"
#include "clock.h"
#include "log.h"
#include "machine.h"

#define CONFLICT_LOG_US 10000000 /* minimum interval between log lines about address conflicts */

void machine_addresses_follow(struct machine *m)
{
    if (m->port == NULL)
        return;
    port_monitor_floating_set(m->monitor, config_get()->floating_ip);
    for (unsigned i = 0; i < m->lcore_count; i++)
        addresses_follow(m->lcores[i]);
}

void machine_addresses_disconnect_removed(struct machine *m)
{
    for (unsigned i = 0; i < m->lcore_count; i++)
        addresses_disconnect_removed(m->lcores[i]);
}

/* Removes the address from floating-ip. Returns false if it is already gone, or if CONFIG SET has
 * assigned it meanwhile. */
static bool configuration_drop(const char *address)
{
    char change[IP_ADDR_TEXT_SIZE + 1], err[CONFIG_ERROR_SIZE];
    const struct config *before = config_get();
    if (config_floating_named(before, address))
        return false;
    struct config *next = config_copy(before);
    snprintf(change, sizeof(change), "-%s", address);
    struct slice word = slice_str(change);
    CHECK(config_set(next, slice_str("floating-ip"), &word, 1, false, err));
    if (strcmp(next->floating_ip, before->floating_ip) == 0) {
        config_free(next);
        return false;
    }
    config_publish(next);
    return true;
}

void machine_address_conflict(struct mail *mail, void *control)
{
    struct address_conflict *claim = container_from(mail, struct address_conflict, mail);
    struct machine *m = container_from(claim->node, struct machine, node);
    uint64_t now_us = clock_now_us();
    char address[IP_ADDR_TEXT_SIZE], mac[18];
    ip_addr_format(&claim->addr, address);
    snprintf(mac, sizeof(mac), "%02x:%02x:%02x:%02x:%02x:%02x", claim->mac[0], claim->mac[1],
             claim->mac[2], claim->mac[3], claim->mac[4], claim->mac[5]);
    if (claim->probing) {
        if (configuration_drop(address)) {
            log_warning("floating-ip %s is in use by %s: removed from this node. To take it over: "
                        "CONFIG SET floating-ip +%s",
                        address, mac, address);
            machine_addresses_follow(m);
            machine_addresses_disconnect_removed(m);
        }
    } else if (now_us >= m->claim_told_us + CONFLICT_LOG_US) {
        m->claim_told_us = now_us;
        log_notice("floating-ip %s: address conflict with %s. If the address has moved to that "
                   "host: CONFIG SET floating-ip -%s",
                   address, mac, address);
    }
    free(claim);
}
