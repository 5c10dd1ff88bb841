/* Keeps the relay of a dead node's guard (port_relay.h) away from a port that another node uses or
 * is about to open. Claims are file locks, so they end with their process, and they are visible
 * across users and network namespaces.
 *
 * A node takes its claim and then waits until no relay has one. A relay takes its claim and gives
 * up if a node has one. Whichever comes second therefore sees the other. A claim covers each member
 * of a bond, and does not exclude claims of the same kind. */
#pragma once
#include "port_spec.h"

enum port_claimant { PORT_CLAIM_NODE, PORT_CLAIM_RELAY };

/* Returns the descriptor that holds the claim, or -1 on failure. */
int port_claim_take(const struct port_spec *spec, enum port_claimant claimant);
/* Returns true if the port has a claim of that kind, not counting the one that own_fd holds. own_fd
 * may be -1. */
bool port_claim_exists(const struct port_spec *spec, enum port_claimant claimant, int own_fd);
