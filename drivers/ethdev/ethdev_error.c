#include "ethdev_error.h"
#include <stdio.h>
#include <string.h>
#include "dpdk_log.h"

bool ethdev_fail(const struct ethdev_port *port, char *err, const char *step, const char *why)
{
    snprintf(err, PORT_ERROR_SIZE, "nic %s: %s%s%s", port->info.name, step,
             why[0] == '\0' ? "" : ": ", why);
    return false;
}

bool ethdev_fail_driver(const struct ethdev_port *port, char *err, const char *step,
                        const char *why)
{
    char detail[256];
    ethdev_fail(port, err, step, why);
    dpdk_log_collected(detail, sizeof(detail));
    size_t len = strlen(err);
    if (detail[0] != '\0')
        snprintf(err + len, PORT_ERROR_SIZE - len, ": %s", detail);
    return false;
}

bool ethdev_fail_code(const struct ethdev_port *port, char *err, const char *step, int code)
{
    return ethdev_fail_driver(port, err, step, code < 0 ? strerror(-code) : "");
}
