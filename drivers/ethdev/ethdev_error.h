/* Port setup errors. Each function writes "nic NAME: STEP: WHY" to err[PORT_ERROR_SIZE] and returns
 * false. */
#pragma once
#include "port_ethdev.h"

bool ethdev_fail(const struct ethdev_port *port, char *err, const char *step, const char *why);
/* Also appends the error that the driver logged, if any. */
bool ethdev_fail_driver(const struct ethdev_port *port, char *err, const char *step,
                        const char *why);
/* Like ethdev_fail_driver(), with code as the cause if it is a negative errno. */
bool ethdev_fail_code(const struct ethdev_port *port, char *err, const char *step, int code);
