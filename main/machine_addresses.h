/* Floating addresses as the control thread sees them: the configuration says which the node has. */
#pragma once
#include "mailbox.h"

struct machine;

/* After a CONFIG SET: the port and the lcores follow it. */
void machine_addresses_follow(struct machine *m);
/* After its answer: connections to addresses that have gone end. */
void machine_addresses_disconnect_removed(struct machine *m);
/* struct lcore_config: mail of an lcore that somebody else has one of them. What the node only
 * started with is left to him, and leaves the configuration. */
void machine_address_conflict(struct mail *mail, void *control);
