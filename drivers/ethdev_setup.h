/* Between port_ethdev.c (what runs), ethdev_setup.c (what opens it), ethdev_start.c (what sets the
 * device up) and ethdev_reset.c (what does that again): not for others. */
#pragma once
#include "port_ethdev.h"

void ethdev_queue_init(struct ethdev_queue *q, struct ethdev_port *port, uint16_t id);
/* Sets the device up and starts it, from what it is now; also again. False: err. */
bool ethdev_start(struct ethdev_port *port, char *err);
/* After the device has started. False: no descriptors left. */
bool ethdev_wake_open(struct ethdev_queue *q);
/* Control thread: from the next round on the lcore gets no frames and can send none, without a call
 * of the driver; and as before, on a device that has started again. */
void ethdev_queue_pause(struct ethdev_queue *q);
void ethdev_queue_resume(struct ethdev_queue *q);
/* While it rests: whose hashes its frames carry is to be found out again. */
void ethdev_queue_watch(struct ethdev_queue *q);
void ethdev_callbacks_set(struct ethdev_port *port, bool on);
