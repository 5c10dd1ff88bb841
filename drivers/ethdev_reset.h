/* Devices that want to be set up again: a virtual function whose host has changed something, a card
 * whose firmware has stopped. Lcores and connections stay as they are; frames that are lost
 * meanwhile TCP sends again. */
#pragma once
#include "port_ethdev.h"

/* Notes the device's wish; any thread. */
void ethdev_reset_request(struct ethdev_port *port);
/* Sets it up again if it has asked; on the control thread, which waits for the lcores to leave the
 * driver, and for the device. Tries again each time while the device refuses. */
void ethdev_reset_run(struct ethdev_port *port);
