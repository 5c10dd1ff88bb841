/* Detects that protected mode locks out the clients for which a port of its own is meant:
 * protected-mode is on, the default user has no password, and the port leads to other hosts. A TAP
 * port is taken to do that only with a gateway. dataplane/lcore/protected_mode.c does the actual
 * rejection. */
#pragma once
#include "config.h"

/* The line for the log and for --test-config, with the remedy. */
extern const char lockout_warning[];

/* Returns true if a node that starts with this configuration will lock out those clients. Reads
 * aclfile relative to dir, so call it before the process changes to that directory. */
bool lockout_at_startup(const struct config *config);
/* The same for the published configuration and users. Control thread only. */
bool lockout_is_active(void);
