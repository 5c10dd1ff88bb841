/* The defaults and restrictions of `nic kernel`. Pure; for config_set() and config_validate(). */
#pragma once
#include "config.h"

/* Call it after the named directive was set. It keeps kernel_sockets up to date, and the defaults
 * that depend on it, whatever the order of the directives. */
void config_kernel_follow(struct config *config, const char *name);
/* Returns false, with the reason in err, if a directive needs the node's own TCP/IP stack. */
bool config_kernel_validate(const struct config *config, char err[CONFIG_ERROR_SIZE]);
