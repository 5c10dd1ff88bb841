/* One DPDK ethdev as port queues: configured for what it offers, the rest done in software.
 *
 * The control thread opens, follows the link and closes; each queue's calls are its lcore's. */
#pragma once
#include <pthread.h>
#include "port.h"
#include "port_open.h"
#include "port_spec.h"
#include "port_tap.h"
#include "port_vlan.h"
#include "tx_stage.h"

struct ethdev_bond;
struct ethdev_port;

#define ETHDEV_GROUPS_MAX (2 + NETWORKS_MAX + FLOATING_IP_MAX)

/* What a queue's frames carry (ethdev_rss.h); known: our hash, or none. */
enum ethdev_hashes { ETHDEV_HASHES_UNKNOWN, ETHDEV_HASHES_KNOWN, ETHDEV_HASHES_FOREIGN };

struct ethdev_queue {
    struct port_queue base;
    struct ethdev_port *port;
    struct tx_stage stage;
    struct tap_queue tap; /* TAP only */
    uint16_t rx_singly;   /* vhost: frames still to be received one by one after a large segment */
    bool rx_large;        /* vhost: the peer may send large segments */
    /* PORT_WAKE_INTERRUPT: base.wake_fd is an epoll set of our own over the driver's descriptor, by
     * edge since nobody reads it, and poke_fd, written when the link changes. */
    int poke_fd;
    /* Arming against a vhost connection that goes away under it. */
    pthread_mutex_t arm_lock;
    struct port_queue before; /* base as it was before a rest (ethdev_reset.h) */
    enum ethdev_hashes hashes;
    uint8_t frames_hashed, frames_bare; /* while it is unknown */
};

struct ethdev_port {
    struct port_info info;
    struct port_spec spec;
    const struct port_kind_info *kind;
    struct port_vlan vlan; /* id 0: none */
    uint16_t port_id;
    bool plugged;     /* the device exists */
    bool callbacks;   /* its events are registered */
    bool mac_known;   /* info.mac is the node's: configured, derived, or the device's */
    bool wakes;       /* the driver accepted receive interrupts */
    bool promiscuous; /* frames for another MAC than the device's must arrive */
    bool rss;         /* the device was asked for RSS under our key */
    bool large_segments; /* as in struct port_options */
    bool rss_refused; /* and did not come up with it, or is not to be asked */
    /* Padded to what devices take; drivers read it whenever they start. */
    _Alignas(8) uint8_t rss_key[UINT8_MAX + 1];
    uint64_t rx_offloads; /* those in use: RTE_ETH_RX_OFFLOAD_*, RTE_ETH_TX_OFFLOAD_* */
    uint64_t tx_offloads;
    bool reset_asked;  /* atomic; w: the driver's thread, r: control thread */
    bool reset_failed; /* the last time */
    /* Interrupts of a device's queues share a register in some drivers (net_ixgbe). */
    pthread_mutex_t device_lock;
    uint8_t group[ETHDEV_GROUPS_MAX][6]; /* IPv6 multicast to the node; the first for info.mac */
    uint32_t group_count;
    uint32_t groups_own; /* the first ones; behind them those of floating addresses */
    struct eal eal;
    int control_fd; /* kernel interfaces: socket for flags and memberships, -1 */
    int link;       /* -1 unknown, else up or not; control thread and driver's thread, atomic */
    uint32_t link_speed_mbps, link_changes; /* as in struct port_link; atomic, like link */
    bool cut;       /* af_packet cut a frame; w: lcores, r: control thread, atomic */
    bool cut_told;
    bool removed; /* the kernel interface is gone; w: control thread, atomic */
    int queue_count;
    struct ethdev_queue *queue;
    struct ethdev_bond *bond; /* NULL: a single device */
};

/* NULL: err. */
struct ethdev_port *ethdev_open(const struct port_options *options, const struct port_spec *spec,
                                const struct eal *eal, char err[PORT_ERROR_SIZE]);
void ethdev_poll(struct ethdev_port *port);
bool ethdev_stats(const struct ethdev_port *port, struct port_stats *stats);
void ethdev_close(struct ethdev_port *port);
