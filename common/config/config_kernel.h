/* The defaults and restrictions of `nic kernel` and of a shared interface. Pure. */
#pragma once
#include "config.h"

/* Returns false for `nic kernel`. */
bool config_has_port(const struct config *config);
/* Returns true for `nic tap:NAME`, whose other end is this host's kernel. */
bool config_uses_tap(const struct config *config);
/* Returns true for `nic af_xdp:IFACE,shared`, which has a port in addition to all that
 * config.kernel_sockets implies. */
bool config_shares_interface(const struct config *config);

/* Call it after the named directive was set. It keeps kernel_sockets up to date, and the default
 * that depends on it, whatever the order of the directives. */
void config_kernel_follow(struct config *config, const char *name);
/* Returns false, with the reason in err, if a directive needs the node's own TCP/IP stack. */
bool config_kernel_validate(const struct config *config, char err[CONFIG_ERROR_SIZE]);
