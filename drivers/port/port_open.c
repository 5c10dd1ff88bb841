#include "port_open.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <rte_ethdev.h>
#include "check.h"
#include "clock.h"
#include "ethdev_bond.h"
#include "ethdev_filters.h"
#include "port_ethdev.h"
#include "port_fault.h"
#include "port_shared.h"
#include "port_spec.h"

struct port {
    struct ethdev_port *ethdev; /* NULL for a shared interface */
    struct shared_port *shared;
    struct port_queue
        *queue[EAL_LCORES_MAX]; /* what the lcores see: the ethdev's, or its wrapper */
    bool faulty;
};

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

struct port_options port_options_from(const struct config *config, const uint8_t *rss_key)
{
    struct networks networks;
    networks_get(config, &networks);
    return (struct port_options){.nic = or_empty(config->nic),
                                 .fault = or_empty(config->nic_fault),
                                 .mac = or_empty(config->mac),
                                 .ip = or_empty(config->ip),
                                 .ip6 = or_empty(config->ip6),
                                 .floating_ip = or_empty(config->floating_ip),
                                 .mtu = (uint16_t)config->mtu,
                                 .vlan = (uint16_t)config->vlan,
                                 .rss_key = rss_key,
                                 .networks = networks,
                                 .large_segments = true};
}

static uint64_t real_now_us(void *arg)
{
    return clock_now_us();
}

/* Returns false if there is no memory. */
static bool queues_set(struct port *port, const struct fault_spec *fault)
{
    port->faulty = fault_spec_any(fault);
    for (int i = 0; i < port->ethdev->queue_count; i++) {
        struct port_queue *inner = &port->ethdev->queue[i].base;
        struct port_fault_clock clock = {real_now_us, NULL};
        port->queue[i] = port->faulty ? port_fault_new(inner, fault, clock) : inner;
        if (port->queue[i] == NULL)
            return false;
    }
    return true;
}

/* Frees the port on failure. */
static struct port *shared_open(struct port *port, struct shared_interface *interface,
                                const struct eal *eal, char err[PORT_ERROR_SIZE])
{
    port->shared = shared_port_open(interface, eal, err);
    if (port->shared == NULL) {
        free(port);
        return NULL;
    }
    for (int i = 0; i < eal->lcore_count; i++)
        port->queue[i] = shared_port_queue(port->shared, i);
    return port;
}

struct port *port_open(const struct port_options *options, const struct eal *eal,
                       char err[PORT_ERROR_SIZE])
{
    struct port_spec spec;
    struct fault_spec fault;
    if (!port_spec_parse(options->nic, &spec, err) ||
        !fault_spec_parse(options->fault, &fault, err))
        return NULL;
    struct port *port = calloc(1, sizeof(*port));
    if (port == NULL) {
        snprintf(err, PORT_ERROR_SIZE, "nic: out of memory");
        return NULL;
    }
    if (options->shared != NULL)
        return shared_open(port, options->shared, eal, err);
    struct port_options effective = *options;
    effective.large_segments &= !fault_spec_any(&fault);
    port->ethdev = ethdev_open(&effective, &spec, eal, err);
    if (port->ethdev == NULL) {
        free(port);
        return NULL;
    }
    if (queues_set(port, &fault))
        return port;
    snprintf(err, PORT_ERROR_SIZE, "nic-fault: out of memory");
    port_close(port);
    return NULL;
}

struct port_queue *port_queue_get(struct port *port, int index)
{
    CHECK(index >= 0 && index < port_info_get(port)->queue_count);
    return port->queue[index];
}

const struct port_info *port_info_get(const struct port *port)
{
    return port->queue[0]->info;
}

struct capture_hook *port_capture_hook(struct port *port, int index)
{
    CHECK(index >= 0 && index < port_info_get(port)->queue_count);
    if (port->shared != NULL)
        return shared_port_capture_hook(port->shared, index);
    return &port->ethdev->queue[index].stage.capture;
}

struct host_watch *port_host_watch(struct port *port)
{
    return port->shared != NULL ? shared_port_watch(port->shared) : NULL;
}

uint16_t port_device_id(const struct port *port)
{
    if (port->shared != NULL)
        return RTE_MAX_ETHPORTS;
    return port->ethdev->port_id;
}

void port_poll(struct port *port)
{
    if (port->shared != NULL)
        shared_port_poll(port->shared);
    else
        ethdev_poll(port->ethdev);
}

struct port_link port_link_get(const struct port *port)
{
    if (port->shared != NULL)
        return shared_port_link(port->shared);
    const struct ethdev_port *e = port->ethdev;
    bool up = __atomic_load_n(&e->link, __ATOMIC_RELAXED) > 0;
    return (struct port_link){.up = up,
                              .speed_mbps =
                                  up ? __atomic_load_n(&e->link_speed_mbps, __ATOMIC_RELAXED) : 0,
                              .changes = __atomic_load_n(&e->link_changes, __ATOMIC_RELAXED)};
}

bool port_bond_get(const struct port *port, struct port_bond *bond)
{
    if (port->shared != NULL)
        return false;
    if (port->ethdev->bond != NULL)
        ethdev_bond_status(port->ethdev, bond);
    return port->ethdev->bond != NULL;
}

void port_floating_follow(struct port *port, const char *floating_ip)
{
    struct ethdev_port *e = port->ethdev;
    for (int i = 0; e != NULL && i < port_spec_member_count(&e->spec); i++)
        ethdev_groups_follow(e->bond != NULL ? e->bond->member[i].port : e, floating_ip);
}

bool port_stats_get(const struct port *port, struct port_stats *stats)
{
    if (port->shared == NULL)
        return ethdev_stats(port->ethdev, stats);
    shared_port_stats(port->shared, stats);
    return true;
}

/* The node reads and writes TAP queues itself, so that driver's counters stay at zero. The vhost
 * driver reads a device that its own thread frees when the peer disconnects. */
static bool xstats_are_readable(const struct ethdev_port *port)
{
    return port->spec.kind != PORT_KIND_TAP && port->spec.kind != PORT_KIND_VHOST &&
           !port->reset_failed;
}

void port_xstats_each(const struct port *port,
                      void (*each)(void *arg, const char *name, uint64_t value), void *arg)
{
    if (port->shared == NULL && xstats_are_readable(port->ethdev))
        ethdev_xstats_each(port->ethdev->port_id, each, arg);
}

struct port_health port_health_get(const struct port *port)
{
    if (port->shared != NULL)
        return (struct port_health){0};
    const struct ethdev_port *e = port->ethdev;
    uint32_t refused = __atomic_load_n(&e->refused, __ATOMIC_RELAXED);
    struct port_health health = {.tx_stalls = __atomic_load_n(&e->tx_stalls, __ATOMIC_RELAXED),
                                 .resets = __atomic_load_n(&e->resets, __ATOMIC_RELAXED),
                                 .offload_fallbacks = (uint32_t)__builtin_popcount(refused),
                                 .interrupt_fallbacks =
                                     __atomic_load_n(&e->interrupt_fallbacks, __ATOMIC_RELAXED)};
    offload_kinds_format(refused, health.offloads_refused);
    return health;
}

struct port_bursts port_bursts_get(const struct port *port)
{
    if (port->shared != NULL)
        return shared_port_bursts(port->shared);
    pthread_mutex_lock(&port->ethdev->bursts_lock);
    const struct port_bursts bursts = port->ethdev->bursts;
    pthread_mutex_unlock(&port->ethdev->bursts_lock);
    return bursts;
}

void port_close(struct port *port)
{
    if (port == NULL)
        return;
    if (port->shared != NULL) {
        shared_port_close(port->shared);
        free(port);
        return;
    }
    int count = port->ethdev->queue_count;
    /* The driver first: it may still hold frames made of the wrapper's buffers. */
    ethdev_close(port->ethdev);
    for (int i = 0; port->faulty && i < count && port->queue[i] != NULL; i++)
        port_fault_free(port->queue[i]);
    free(port);
}
