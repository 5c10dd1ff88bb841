#include "ethdev_setup.h"
#include <errno.h>
#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>
#include <rte_bus_vdev.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include "capabilities.h"
#include "check.h"
#include "dpdk_ioctl.h"
#include "dpdk_log.h"
#include "eal_args.h"
#include "ethdev_bond.h"
#include "ethdev_error.h"
#include "ethdev_filters.h"
#include "ethdev_tap.h"
#include "log.h"
#include "port_device.h"
#include "port_privileges.h"
#include "port_probe.h"

static bool mac_choose(struct ethdev_port *port, const struct port_options *options, char *err)
{
    char text[160], host[HOST_NAME_MAX + 1];
    if (options->mac[0] != '\0' && !port_mac_parse(options->mac, port->info.mac)) {
        snprintf(err, PORT_ERROR_SIZE,
                 "mac \"%.40s\": must be a unicast address such as 02:00:00:00:00:01",
                 options->mac);
        return false;
    }
    if (options->mac[0] == '\0' && port->kind->own_mac) {
        snprintf(text, sizeof(text), "%s %s", options->ip == NULL ? "" : options->ip,
                 port->info.name);
        /* Without a fixed address, only the hostname distinguishes ports of the same name. */
        if (options->ip != NULL && strcasecmp(options->ip, "dhcp") == 0 &&
            gethostname(host, sizeof(host)) == 0)
            snprintf(text, sizeof(text), "%s %s", host, port->info.name);
        port_mac_derive(text, port->info.mac);
    }
    return true;
}

/* Whether the kernel grants it: by `ulimit -l`, or CAP_IPC_LOCK. */
static bool memory_locks(size_t bytes)
{
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_LOCKED;
    void *memory = bytes == 0 ? NULL : mmap(NULL, bytes, PROT_NONE, flags, -1, 0);
    if (memory == MAP_FAILED)
        return errno != EAGAIN;
    if (bytes > 0)
        munmap(memory, bytes);
    return true;
}

static bool locks_refused(const struct ethdev_port *port, const char *what, size_t bytes, char *err)
{
    char remedy[80];
    snprintf(remedy, sizeof(remedy), "raise ulimit -l to %zu or more, or add CAP_IPC_LOCK",
             bytes >> 10);
    return ethdev_fail(port, err, what, remedy);
}

/* Of an interface of the kernel; the driver itself only says that the operation is not permitted.
 */
static bool queues_suffice(const struct ethdev_port *port, char *err)
{
    const char *interface = port->spec.target;
    char remedy[192];
    int has = port->spec.kind == PORT_KIND_AF_XDP ? port_device_queues(interface).shared : INT_MAX;
    if (port->queue_count <= has)
        return true;
    snprintf(
        remedy, sizeof(remedy),
        "the interface has %d queue%s: set lcores %d, or run ethtool -L %.15s combined %d if it "
        "supports more",
        has, has == 1 ? "" : "s", has, interface, port->queue_count);
    return ethdev_fail(port, err, "too many lcores", remedy);
}

static bool plug_vdev(struct ethdev_port *port, char *name, size_t size, char *err)
{
    static int number; /* device names are the process's, not the node's */
    char args[512];
    struct port_device device = {.mac = port->info.mac,
                                 .queue_count = port->queue_count,
                                 .mtu = port->info.mtu,
                                 .large_segments = port->large_segments};
    size_t locked = port_spec_locked_bytes(&port->spec, &device);
    if (!queues_suffice(port, err))
        return false;
    if (!memory_locks(locked))
        return locks_refused(port, "the packet rings must be locked in memory", locked, err);
    CHECK(port_spec_devargs(&port->spec, &device, args, sizeof(args)));
    snprintf(name, size, "%s%d", port->kind->vdev, number++);
    int first = -1;
    if (port->spec.kind == PORT_KIND_TAP && (first = ethdev_tap_prepare(port)) < 0)
        return ethdev_fail(port, err, "cannot open the TAP interface", strerror(errno));
    /* Recent versions of rte_eal_hotplug_add() refuse the arguments of a long socket path. */
    int code = rte_vdev_init(name, args);
    if (first >= 0)
        close(first);
    return code == 0 || ethdev_fail_code(port, err, "the driver cannot open the device", code);
}

/* Drivers of cards with several ports behind one address name these in their own ways. */
static bool device_port(const char *name, uint16_t *id)
{
    struct rte_eth_dev_info info;
    if (rte_eth_dev_get_port_by_name(name, id) == 0)
        return true;
    for (*id = 0; *id < RTE_MAX_ETHPORTS; ++*id)
        if (rte_eth_dev_is_valid_port(*id) && rte_eth_dev_info_get(*id, &info) == 0 &&
            strcmp(rte_dev_name(info.device), name) == 0)
            return true;
    return false;
}

/* A device of the machine was probed by EAL already: it is the only one allowed, and what went
 * wrong was said then. */
static bool plug(struct ethdev_port *port, char *err)
{
    char name[PORT_SPEC_TARGET_SIZE], why[sizeof(port->eal.complaint) + 64] = "";
    if (port->spec.server && port->spec.kind == PORT_KIND_VIRTIO_USER)
        log_notice("port %s: waiting for the vhost backend to connect", port->info.name);
    if (port->kind->vdev == NULL) {
        snprintf(name, sizeof(name), "%s", port->spec.target);
        bool said = port->eal.complaint[0] != '\0';
        snprintf(why, sizeof(why), "%s%s",
                 said ? "EAL reported: " : "check that this build includes its DPDK driver",
                 port->eal.complaint);
    } else if (!plug_vdev(port, name, sizeof(name), err)) {
        return false;
    }
    if (!device_port(name, &port->port_id))
        return ethdev_fail_driver(port, err, "no driver claimed the device", why);
    port->plugged = true;
    return true;
}

/* af_xdp locks all packet buffers. */
static size_t pools_locked_bytes(const struct ethdev_port *port)
{
    const struct eal *eal = &port->eal;
    size_t page = eal->hugepages ? eal->hugepage_size_bytes : (size_t)getpagesize();
    if (port->spec.kind != PORT_KIND_AF_XDP)
        return 0;
    return eal_pools_bytes(port->queue_count, eal->packet_buffers, eal->data_room_bytes, page);
}

static bool privileges_suffice(const struct ethdev_port *port, char *err)
{
    char remedy[320];
    const struct port_device device = {.queue_count = port->queue_count, .mtu = port->info.mtu};
    if (port->kind->netdev && if_nametoindex(port->spec.target) == 0)
        return true; /* port_probe() reports it */
    uint64_t missing = port_privileges_missing(&port->spec, device.mtu);
    if (missing == 0) {
        if (port->spec.kind == PORT_KIND_TAP || port->spec.kind == PORT_KIND_AF_PACKET)
            dpdk_ioctl_assume_configured(port->spec.target);
        return true;
    }
    if (!memory_locks(port_spec_locked_bytes(&port->spec, &device) + pools_locked_bytes(port)))
        missing |= CAPABILITY(CAP_IPC_LOCK);
    port_privileges_explain(&port->spec, device.mtu, missing, remedy, sizeof(remedy));
    return ethdev_fail(port, err, "missing capabilities", remedy);
}

/* If af_xdp may not lock the packet buffers, the driver only says that it failed. */
static bool start(struct ethdev_port *port, char *err)
{
    size_t locked = pools_locked_bytes(port);
    if (ethdev_start(port, err))
        return true;
    return !memory_locks(locked) &&
           locks_refused(port, "the packet buffers must be locked in memory", locked, err);
}

bool ethdev_plug(struct ethdev_port *port, char *err)
{
    if (!privileges_suffice(port, err) || !port_probe(&port->spec, port->info.mtu, err) ||
        !plug(port, err))
        return false;
    struct rte_eth_dev_info dev;
    if (rte_eth_dev_info_get(port->port_id, &dev) == 0) {
        snprintf(port->info.driver, sizeof(port->info.driver), "%s", dev.driver_name);
        nic_quirks_add(&port->quirks, dev.driver_name);
    }
    port->info.numa_node = rte_eth_dev_socket_id(port->port_id);
    return true;
}

static bool bring_up(struct ethdev_port *port, char *err)
{
    if (!start(port, err))
        return false;
    if (port->spec.kind == PORT_KIND_TAP && !ethdev_tap_attach(port))
        return ethdev_fail(port, err, "cannot set up the TAP queues", strerror(errno));
    for (int i = 0; i < port->queue_count; i++)
        if (!(port->bond != NULL ? ethdev_bond_wake_open : ethdev_wake_open)(&port->queue[i]))
            return ethdev_fail(port, err, "cannot set up RX interrupts",
                               errno == EMFILE ? "out of file descriptors: raise ulimit -n"
                                               : strerror(errno));
    ethdev_poll(port);
    return true;
}

/* The others are the kernel's, which does not know the node's address. */
static void deaf_queues_tell(const struct ethdev_port *port)
{
    const char *interface = port->spec.target;
    if (port->spec.kind != PORT_KIND_AF_XDP)
        return;
    int all = port_device_queues(interface).receive, ours = port->queue_count;
    if (all > ours)
        log_warning("port %s: the node receives from only %d of the interface's %d queues (one "
                    "per lcore). Run ethtool -L %s combined %d; on a veth pair, run ethtool -L "
                    "PEER tx %d, then ethtool -L %s rx %d",
                    port->info.name, ours, all, interface, ours, ours, interface, ours);
}

struct ethdev_port *ethdev_new(const struct port_options *options, const struct port_spec *spec,
                               const struct eal *eal, char *err)
{
    struct ethdev_port *port = calloc(1, sizeof(*port));
    if (port == NULL || !(port->queue = calloc((size_t)eal->lcore_count, sizeof(*port->queue)))) {
        snprintf(err, PORT_ERROR_SIZE, "nic: out of memory");
        free(port);
        return NULL;
    }
    port->spec = *spec;
    port->kind = port_kind_get(spec->kind);
    port->control_fd = -1;
    pthread_mutex_init(&port->device_lock, NULL);
    pthread_mutex_init(&port->watchdog.lock, NULL);
    pthread_mutex_init(&port->bursts_lock, NULL);
    port->link = -1;
    port->eal = *eal;
    port->queue_count = eal->lcore_count;
    port->info.mtu = options->mtu;
    port->vlan.id = options->vlan;
    port->vlan.trunk = options->networks.trunk;
    for (unsigned i = 1; i < options->networks.count; i++)
        port->vlan.further[i - 1] = options->networks.network[i].vlan;
    port->large_segments = options->large_segments;
    port->info.queue_count = (uint16_t)eal->lcore_count;
    port->info.rss_entries = RSS_ENTRIES_MAX;
    snprintf(port->info.name, sizeof(port->info.name), "%s:%.*s", port->kind->word,
             (int)(sizeof(port->info.name) - strlen(port->kind->word) - 2), spec->target);
    port->mac_known = port->kind->own_mac || options->mac[0] != '\0';
    ethdev_groups_init(port, options->ip6 == NULL ? "" : options->ip6,
                       options->floating_ip == NULL ? "" : options->floating_ip,
                       &options->networks);
    port->rss_refused = options->rss_key == NULL;
    if (options->rss_key != NULL)
        memcpy(port->rss_key, options->rss_key, RSS_KEY_SIZE);
    for (int i = 0; i < eal->lcore_count; i++)
        ethdev_queue_init(&port->queue[i], port, (uint16_t)i);
    return port;
}

struct ethdev_port *ethdev_open(const struct port_options *options, const struct port_spec *spec,
                                const struct eal *eal, char err[PORT_ERROR_SIZE])
{
    char ignored[8];
    struct ethdev_port *port = ethdev_new(options, spec, eal, err);
    if (port == NULL)
        return NULL;
    dpdk_log_collect();
    bool up = mac_choose(port, options, err) &&
              (spec->bond == PORT_BOND_NONE ? ethdev_plug(port, err)
                                            : ethdev_bond_plug(port, options, err)) &&
              bring_up(port, err);
    dpdk_log_collected(ignored, sizeof(ignored));
    if (up && port->kind->netdev && options->ip != NULL &&
        port_address_shared(spec->target, options->ip))
        log_warning("port %s: the kernel also has the node's IP address and will reset its "
                    "connections. Run ip addr del %s dev %s, or give the node another address",
                    port->info.name, options->ip, spec->target);
    if (up) {
        deaf_queues_tell(port);
        return port;
    }
    ethdev_close(port);
    return NULL;
}
