/* Opening the node's port: one line of configuration to one struct port_queue (port.h) per lcore.
 *
 * Owner: the control thread, save for the calls inside struct port_queue, which are each lcore's.
 * Functions marked as blocking call the driver. In a running node, only port_monitor.h calls them.
 */
#pragma once
#include <stdint.h>
#include <stdio.h>
#include "config.h"
#include "eal.h"
#include "networks.h"
#include "offload.h"
#include "port.h"
#include "port_spec.h"

#define PORT_ERROR_SIZE 512

struct host_watch;
struct shared_interface;

struct port_options {
    const char *nic;   /* tap:NAME, af_packet:IFACE, af_xdp:IFACE, virtio-user:SOCKET[,server],
                        * vhost:SOCKET[,client], memif:SOCKET[,server][,id=N],
                        * pci:ADDRESS[,lro][,key=value], vmbus:UUID[,lro][,key=value],
                        * bond:PORT,PORT,mode=MODE */
    const char *fault; /* "" or the fault injector's (port_fault.h) */
    const char *mac;   /* "": the port's own; on TAP one derived from the name */
    const char *ip;    /* the node's: tells derived MACs apart; may be NULL */
    const char *ip6;   /* the node's: so that neighbours find it; may be NULL */
    const char *floating_ip;  /* others that it begins with, for the same; may be NULL */
    uint16_t mtu;             /* at most: port_info.mtu is less where the device has less */
    uint16_t vlan;            /* 0: none */
    const uint8_t *rss_key;   /* RSS_KEY_SIZE bytes */
    struct networks networks; /* for their VLANs and multicast groups */
    /* Exchange TCP segments of up to 64 KB with a peer on the same machine (TAP, vhost,
     * virtio-user); they arrive as chains. Ignored with a fault, which applies to wire frames. */
    bool large_segments;
    /* If not NULL, the port borrows this interface, and ignores the other options. */
    struct shared_interface *shared;
};

struct capture_hook;
struct port;

struct port_options port_options_from(const struct config *config, const uint8_t *rss_key);

/* Opens and starts the port with one queue pair per lcore of eal, buffers from the lcores' pools.
 * NULL: err says what is missing and what to do. */
struct port *port_open(const struct port_options *options, const struct eal *eal,
                       char err[PORT_ERROR_SIZE]);
/* The queue of lcore index; valid until port_close(). */
struct port_queue *port_queue_get(struct port *port, int index);
/* Where a packet capture looks at the queue of lcore index. */
struct capture_hook *port_capture_hook(struct port *port, int index);
/* Returns the watcher of a shared interface, or NULL for any other port. */
struct host_watch *port_host_watch(struct port *port);
/* DPDK's number of the port; an invalid one for a shared interface. */
uint16_t port_device_id(const struct port *port);
const struct port_info *port_info_get(const struct port *port);
/* Follows the link, sets link_up of every queue, and resets a device that has stalled or asks for
 * it. Call it a few times per second. Blocking. */
void port_poll(struct port *port);

struct port_link {
    bool up;
    uint32_t speed_mbps; /* 0: the link is down, virtual, or of unknown speed */
    uint32_t changes;    /* between up and down, since the port was opened */
};
/* Returns the link as last seen by port_poll() or by the driver's interrupt. Any thread. */
struct port_link port_link_get(const struct port *port);

enum port_member_state {
    PORT_MEMBER_DOWN,        /* no link */
    PORT_MEMBER_FAILED,      /* out of service, because its device has requested a reset or hangs */
    PORT_MEMBER_NEGOTIATING, /* has a link, but no LACP agreement with the switch */
    PORT_MEMBER_BACKUP,      /* can take over */
    PORT_MEMBER_ACTIVE,      /* carries traffic */
};

struct port_member {
    const char *name;
    enum port_member_state state;
    uint32_t speed_mbps;             /* as in struct port_link */
    uint64_t rx_packets, tx_packets; /* sampled once a second */
};

struct port_bond {
    enum port_bond_mode mode;
    bool degraded;    /* a member is neither active nor backup */
    uint32_t changes; /* of a member's state, since the port was opened */
    struct port_member member[PORT_BOND_MEMBERS];
};
/* Stores the bond as last seen by port_poll(). Returns false if the port is no bond. Any thread. */
bool port_bond_get(const struct port *port, struct port_bond *bond);
const char *port_member_state_name(enum port_member_state state);

/* The node has these addresses now beside its own, as floating-ip names them. Blocking. */
void port_floating_follow(struct port *port, const char *floating_ip);

struct port_stats {
    uint64_t rx_packets, rx_bytes, rx_missed, rx_errors, rx_no_buffer;
    uint64_t tx_packets, tx_bytes, tx_errors;
};
/* Returns false if the driver's counters cannot be read; stats then has their last values, plus the
 * node's own drops. Blocking. */
bool port_stats_get(const struct port *port, struct port_stats *stats);
/* Calls each() for every extended statistic of the driver. TAP and vhost ports have none, nor has a
 * device whose reset has failed. Blocking. */
void port_xstats_each(const struct port *port,
                      void (*each)(void *arg, const char *name, uint64_t value), void *arg);

/* What the node has had to do about its driver since the port was opened. */
struct port_health {
    uint32_t tx_stalls, resets;
    uint32_t offload_fallbacks;   /* offloads that have moved to software */
    uint32_t interrupt_fallbacks; /* lcores that have switched to the timer */
    char offloads_refused[OFFLOAD_NAMES_SIZE];
};
/* Any thread. */
struct port_health port_health_get(const struct port *port);

#define PORT_BURST_NAME_SIZE 256

/* The driver's names for the burst functions that it selected at the last start, or "unknown". A
 * bond has those of both members, separated by " / ". */
struct port_bursts {
    char rx[PORT_BURST_NAME_SIZE], tx[PORT_BURST_NAME_SIZE];
};
/* Any thread. */
struct port_bursts port_bursts_get(const struct port *port);

/* After the lcores have returned. */
void port_close(struct port *port);

/* The start-up report, some lines: port, driver, queues, offloads used, hugepages, NUMA, lcores. */
void report_write(struct port *port, const struct eal *eal, FILE *out);
