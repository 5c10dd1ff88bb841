/* Two devices as one port, on DPDK's bonding driver.
 *
 * The bond is an ethdev_port with the kind of its members, which is configured, started and polled
 * like a single device. Each member is an ethdev_port too, for what the bonding driver does not
 * pass on: RX interrupts, the RETA, receive filters and the true link state.
 *
 * ethdev_bond.c opens and closes the bond, ethdev_bond_link.c follows its members, and
 * ethdev_bond_queue.c has the calls of the lcores. Unless stated otherwise, the control thread
 * opens and closes, and the monitor thread does the rest. */
#pragma once
#include "port_ethdev.h"

struct bond_member {
    struct ethdev_port *port;
    /* Written by the monitor thread, read by any thread; atomic, relaxed. */
    enum port_member_state state;
    uint32_t speed_mbps;
    uint64_t rx_packets, tx_packets;

    uint32_t kernel_speed_mbps; /* af_packet only; read once, like that of a single port */
    bool was_usable;            /* has been active or backup since the start */
    bool warned;                /* the log has reported the member's current outage */
};

struct ethdev_bond {
    struct bond_member member[PORT_BOND_MEMBERS];
    bool created;     /* the bonding device exists */
    uint32_t changes; /* as in struct port_bond; atomic like a member's state */
    uint64_t start_us, sample_due_us;
    bool partners_differ; /* the log has reported it */
};

/* Opens the members, and creates the bonding device over them. False: err. */
bool ethdev_bond_plug(struct ethdev_port *port, const struct port_options *options, char *err);
/* After the bonding device has started: sets the members' receive filters. False: err. */
bool ethdev_bond_started(struct ethdev_port *port, char *err);
/* Like ethdev_rss_set_reta(). Returns true if both members steer flows alike. */
bool ethdev_bond_set_reta(struct ethdev_port *port);
/* Restarts the members in the mask, while the bond's queues are paused. */
void ethdev_bond_restart(struct ethdev_port *port, unsigned members);
/* Removes the bonding device and closes the members, also after a failed ethdev_bond_plug(). */
void ethdev_bond_close(struct ethdev_port *port);

/* Gives the started driver the members' links, and records the initial state. */
void ethdev_bond_links_begin(struct ethdev_port *port);
/* Follows the members and logs their changes. Its interval bounds the failover time. */
void ethdev_bond_poll(struct ethdev_port *port);
/* Takes the members in the mask out of service. Returns false, and does nothing, unless another one
 * can carry the traffic. */
bool ethdev_bond_retire(struct ethdev_port *port, unsigned members);
/* Returns true if a member is active or backup. Any thread. */
bool ethdev_bond_is_up(const struct ethdev_port *port);
/* Any thread. */
void ethdev_bond_status(const struct ethdev_port *port, struct port_bond *status);

/* Like ethdev_wake_open(): the queue wakes its lcore for a frame on either member. Also installs
 * the bond's transmit functions. */
bool ethdev_bond_wake_open(struct ethdev_queue *q);
/* The queue's lcore, before each RX burst: sends pending LACPDUs, and discards the frames of
 * members that the driver does not poll. */
void ethdev_bond_serve(struct ethdev_queue *q);
