/* One DPDK ethdev as port queues: configured for what it offers, the rest done in software.
 *
 * The control thread opens and closes it, and the monitor thread polls it (port_monitor.h). Each
 * queue's calls are its lcore's. */
#pragma once
#include <pthread.h>
#include "nic_quirks.h"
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

#define ETHDEV_SHAPE_SIZE 96

/* Evidence that a TX queue makes no progress (ethdev_watchdog.h). */
struct ethdev_stall {
    unsigned devices; /* a mask of bond members, 1 for a single device; 0: no stall */
    uint64_t duration_us;
    char text[ETHDEV_SHAPE_SIZE + 80];
};

struct ethdev_watchdog {
    pthread_mutex_t lock; /* for `report`, which the lcores write */
    struct ethdev_stall report;
    /* The monitor thread's. */
    uint64_t excused_us; /* when the link was last seen down or paused, or the device was reset */
    uint64_t pause_frames;
    uint64_t last_stall_us[PORT_BOND_MEMBERS]; /* a single device is member 0 */
    unsigned recent_stalls[PORT_BOND_MEMBERS];
    uint64_t sample_due_us;
    uint64_t counted, taken; /* by the device and the driver, when the former last advanced */
    uint64_t unsent_since_us;
    uint64_t errors;
    unsigned error_samples; /* consecutive samples with new TX errors */
};

struct ethdev_queue {
    struct port_queue base;
    struct ethdev_port *port;
    uint64_t tx_packets; /* that the driver has taken; the monitor thread reads it (relaxed) */
    struct tx_stage stage;
    struct tap_queue tap; /* TAP only */
    uint16_t rx_singly;   /* vhost: frames still to be received one by one after a large segment */
    bool rx_large;        /* vhost: the peer may send large segments */
    /* PORT_WAKE_INTERRUPT: base.wake_fd is an epoll set of our own over the driver's descriptor, by
     * edge since nobody reads it, and poke_fd, written when the link changes. */
    int poke_fd;
    /* Arming against a vhost connection that goes away under it. */
    pthread_mutex_t arm_lock;
    struct port_queue before; /* the functions of base before a pause (ethdev_reset.h) */
    enum ethdev_hashes hashes;
    uint8_t frames_hashed, frames_bare; /* while it is unknown */
    /* The current wait for the driver (ethdev_watchdog.h): tx_packets at its start, the start of
     * the first packet's wait, and the first failed probe or 0. */
    uint64_t blocked_at_packets, blocked_since_us, stalled_since_us;
    unsigned refusals;          /* consecutive probes that have found room in the ring */
    unsigned missed_interrupts; /* since first_miss_us */
    uint64_t first_miss_us;
    bool uses_timer; /* because it has missed interrupts */
};

struct ethdev_port {
    struct port_info info;
    struct port_spec spec;
    const struct port_kind_info *kind;
    struct port_vlan vlan; /* id 0: none */
    uint16_t port_id;
    bool plugged;        /* the device exists */
    bool callbacks;      /* its events are registered */
    bool mac_known;      /* info.mac is the node's: configured, derived, or the device's */
    bool wakes;          /* the driver accepted receive interrupts */
    bool promiscuous;    /* frames for another MAC than the device's must arrive */
    bool rss;            /* the device was asked for RSS under our key */
    bool large_segments; /* as in struct port_options */
    bool rss_refused;    /* and did not come up with it, or is not to be asked */
    bool interrupts_refused, offloads_refused; /* it started only without them */
    bool has_started;                          /* at least once, so others may read `info` */
    unsigned failed_restarts;                  /* consecutive ones */
    struct nic_quirks quirks;
    /* As in struct port_health; any thread, relaxed. `refused` is an enum offload_kind. */
    uint32_t tx_stalls, resets, refused, interrupt_fallbacks;
    struct ethdev_watchdog watchdog;
    pthread_mutex_t bursts_lock; /* a reset rewrites `bursts`; never held during a driver call */
    struct port_bursts bursts;
    struct port_stats driver_stats; /* the last that could be read */
    /* Padded to what devices take; drivers read it whenever they start. */
    alignas(8) uint8_t rss_key[UINT8_MAX + 1];
    uint64_t rx_offloads; /* those in use: RTE_ETH_RX_OFFLOAD_*, RTE_ETH_TX_OFFLOAD_* */
    uint64_t tx_offloads;
    bool reset_asked;  /* atomic; w: the driver's thread, r: monitor thread */
    bool reset_failed; /* the last time */
    bool abandoned;    /* for good: the driver must not be called again (nic_quirks.h) */
    bool recovering;   /* the driver is resetting the device by itself; atomic */
    /* Interrupts of a device's queues share a register in some drivers (net_ixgbe). */
    pthread_mutex_t device_lock;
    uint8_t group[ETHDEV_GROUPS_MAX][6]; /* IPv6 multicast to the node; the first for info.mac */
    uint32_t group_count;
    uint32_t groups_own; /* the first ones; behind them those of floating addresses */
    struct eal eal;
    int control_fd; /* kernel interfaces: socket for flags and memberships, -1 */
    int link;       /* -1 unknown, else up or not; monitor thread and driver's thread, atomic */
    uint32_t link_speed_mbps, link_changes; /* as in struct port_link; atomic, like link */
    bool cut; /* af_packet cut a frame; w: lcores, r: monitor thread, atomic */
    bool cut_told;
    bool removed; /* the kernel interface or the device is gone; atomic */
    int queue_count;
    struct ethdev_queue *queue;
    struct ethdev_bond *bond; /* NULL: a single device */
};

/* NULL: err. */
struct ethdev_port *ethdev_open(const struct port_options *options, const struct port_spec *spec,
                                const struct eal *eal, char err[PORT_ERROR_SIZE]);
void ethdev_poll(struct ethdev_port *port);
bool ethdev_stats(struct ethdev_port *port, struct port_stats *stats);
/* Calls each() for every extended statistic of a device, or for none if there is no memory. */
void ethdev_xstats_each(uint16_t port_id, void (*each)(void *arg, const char *name, uint64_t value),
                        void *arg);
void ethdev_close(struct ethdev_port *port);
