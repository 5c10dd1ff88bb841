/* Handles reset requests from a device, such as a VF whose PF was reconfigured or a NIC whose
 * firmware has stopped. Lcores and connections survive the reset; TCP retransmits the packets that
 * are lost during it. */
#pragma once
#include "port_ethdev.h"

/* Records a reset request. Any thread. */
void ethdev_reset_request(struct ethdev_port *port);
/* Resets and restarts the device if a request is pending. Control thread only; blocks until the
 * lcores have left the driver and the device has restarted. After a failure, the next call
 * retries. */
void ethdev_reset_run(struct ethdev_port *port);
