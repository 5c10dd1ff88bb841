#include "machine_addresses.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "addresses.h"
#include "check.h"
#include "clock.h"
#include "cluster_view.h"
#include "log.h"
#include "machine.h"

#define CONFLICT_LOG_US 10000000 /* minimum interval between log lines about address conflicts */
#define ANNOUNCE_US 60000000     /* interval at which a primary repeats its announcements */

static bool is_primary(const struct machine *m)
{
    return atomic_load_explicit(&m->addresses.is_primary, memory_order_relaxed);
}

const char *machine_addresses_used(const struct machine *m)
{
    return addresses_used(config_get(), is_primary(m));
}

static bool has_slots(const struct cluster_view *view)
{
    for (unsigned slot = 0; slot < SLOTS; slot++)
        if (cluster_entry_is_ours(cluster_view_entry(view, slot)))
            return true;
    return false;
}

/* A node that has lost its nodes.conf claims the slots of its keys, as a cluster of its own. */
static bool is_stranger(const struct cluster_view *view)
{
    return view->node_count == CLUSTER_VIEW_SELF + 1 &&
           view->nodes[CLUSTER_VIEW_SELF].config_epoch == 0;
}

/* A primary that is cut off or may have been replaced stops serving, and so releases its addresses.
 * A refusal that only postpones commands changes nothing. */
static bool serves_as_primary(struct machine *m, uint64_t now_us)
{
    const struct cluster_view *view = m->node.cluster ? cluster_view_get(m->node.cluster) : NULL;
    if (!view || !view->primary || !view->ok || !cluster_lease_holds(m->node.cluster, now_us) ||
        load_state_get(&m->node.load) == LOAD_LOST || !has_slots(view) || is_stranger(view))
        return false;
    return !sync_refuses_reads(view->sync.refusal) || (view->sync.postpones && is_primary(m));
}

/* A former primary that was paused or cut off may have answered ARP requests after this node's
 * announcements, or a partition may have hidden those. Its return as a replica shows that. */
static void announcements_repeat(struct machine *m, uint64_t now_us)
{
    struct machine_addresses *a = &m->addresses;
    const struct cluster_view *view = cluster_view_get(m->node.cluster);
    unsigned replicas = (unsigned)(view->replicas - view->replicas_failed);
    if (replicas > a->replicas || now_us - a->announced_us >= ANNOUNCE_US) {
        a->announced_us = now_us;
        addresses_announce(m->lcores[0]);
    }
    a->replicas = replicas;
}

void machine_addresses_tick(struct machine *m, uint64_t now_us)
{
    const struct config *config = config_get();
    struct machine_addresses *a = &m->addresses;
    if (!config->floating_ip_follows_primary || m->port == NULL)
        return;
    if (serves_as_primary(m, now_us) == is_primary(m)) {
        if (is_primary(m))
            announcements_repeat(m, now_us);
        return;
    }
    machine_addresses_follow(m);
    machine_addresses_disconnect_removed(m);
    a->announced_us = now_us;
    if (config->floating_ip[0] && is_primary(m))
        log_notice("Taking floating-ip %s: this node serves as a primary", config->floating_ip);
    else if (config->floating_ip[0])
        log_notice("Releasing floating-ip %s: this node no longer serves as a primary",
                   config->floating_ip);
}

void machine_addresses_follow(struct machine *m)
{
    if (m->port == NULL)
        return;
    atomic_store_explicit(&m->addresses.is_primary, serves_as_primary(m, clock_now_us()),
                          memory_order_relaxed);
    /* The port keeps the filters of all addresses, so that a new primary need not wait for them. */
    port_monitor_floating_set(m->monitor, config_get()->floating_ip);
    for (unsigned i = 0; i < m->lcore_count; i++)
        addresses_follow(m->lcores[i], is_primary(m));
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
    } else if (now_us >= m->addresses.conflict_logged_us + CONFLICT_LOG_US) {
        m->addresses.conflict_logged_us = now_us;
        if (config_get()->floating_ip_follows_primary)
            log_notice(
                "floating-ip %s: address conflict with %s, which is normal during a failover",
                address, mac);
        else
            log_notice("floating-ip %s: address conflict with %s. If the address has moved to that "
                       "host: CONFIG SET floating-ip -%s",
                       address, mac, address);
    }
    free(claim);
}
