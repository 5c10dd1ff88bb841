/* Resets a device that has stalled or asks for it, such as a VF whose PF was
 * reconfigured. Lcores and connections survive the reset; TCP retransmits the packets that
 * are lost during it. */
#pragma once
#include "port_ethdev.h"

/* Records a reset request. Any thread. */
void ethdev_reset_request(struct ethdev_port *port);
/* Stops the device, resets it if thorough is set and the driver can, and starts it again. In a
 * bond, it restarts the members in the mask instead. Monitor thread; blocks until the lcores have
 * left the driver and the device has started. After a failure, a reset request is pending. */
void ethdev_reset(struct ethdev_port *port, unsigned members, bool thorough);
/* Calls ethdev_reset() if a request is pending, unless the port is abandoned. */
void ethdev_reset_run(struct ethdev_port *port);
