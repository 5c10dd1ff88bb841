/* Between port_ethdev.c (what runs), ethdev_setup.c (what opens it), ethdev_start.c (what sets the
 * device up) and ethdev_reset.c (what does that again): not for others. */
#pragma once
#include <rte_ethdev.h>
#include "port_ethdev.h"

/* Returns a port without a device, or NULL with a message in err. ethdev_close() frees it. */
struct ethdev_port *ethdev_new(const struct port_options *options, const struct port_spec *spec,
                               const struct eal *eal, char *err);
/* Checks the prerequisites of a single device, and creates or finds it. False: err. */
bool ethdev_plug(struct ethdev_port *port, char *err);
/* Sets port->removed, and logs a warning, once the port's kernel interface is gone. */
void ethdev_removal_follow(struct ethdev_port *port);
/* Queries the link of a single device. */
bool ethdev_link_read(const struct ethdev_port *port);
/* Returns its speed in Mbit/s, or 0 if that is unknown. */
uint32_t ethdev_link_speed_read(const struct ethdev_port *port);
/* Some drivers (mlx5) report a removal only if intr_conf.rmv is set, and others reject the flag. */
static inline bool ethdev_reports_removal(const struct rte_eth_dev_info *dev)
{
    return (*dev->dev_flags & RTE_ETH_DEV_INTR_RMV) != 0;
}
void ethdev_queue_init(struct ethdev_queue *q, struct ethdev_port *port, uint16_t id);
/* Sets the device up and starts it, from what it is now; also again. False: err. */
bool ethdev_start(struct ethdev_port *port, char *err);
/* After the device has started. False: no descriptors left. */
bool ethdev_wake_open(struct ethdev_queue *q);
/* Handles a missed RX interrupt, as wake_missed in struct port_queue. */
void ethdev_wake_missed(struct port_queue *base);
/* Makes a single device free the mbufs that it has sent, if it can. The queue's lcore. */
void ethdev_tx_reclaim(const struct ethdev_port *port, uint16_t queue);
/* Monitor thread: from the next round on the lcore gets no frames and can send none, without a call
 * of the driver; and as before, on a device that has started again. */
void ethdev_queue_pause(struct ethdev_queue *q);
void ethdev_queue_resume(struct ethdev_queue *q);
/* While it rests: whose hashes its frames carry is to be found out again. */
void ethdev_queue_watch(struct ethdev_queue *q);
void ethdev_callbacks_set(struct ethdev_port *port, bool on);
/* Unregisters a callback whose argument is the port. Waits for it if it is running. */
void ethdev_callback_remove(struct ethdev_port *port, enum rte_eth_event_type type,
                            rte_eth_dev_cb_fn call);
