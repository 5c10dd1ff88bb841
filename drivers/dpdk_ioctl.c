#include "dpdk_ioctl.h"
#include <errno.h>
#include <net/if.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

int __real_ioctl(int fd, unsigned long request, ...);
int __wrap_ioctl(int fd, unsigned long request, ...);

static char configured[IFNAMSIZ];

void dpdk_ioctl_assume_configured(const char *interface)
{
    snprintf(configured, sizeof(configured), "%.*s", IFNAMSIZ - 1, interface);
}

static bool is_redundant(unsigned long request, const struct ifreq *argument)
{
    return (request == SIOCSIFMTU || request == SIOCSIFHWADDR || request == SIOCSIFFLAGS) &&
           configured[0] != '\0' && strncmp(argument->ifr_name, configured, IFNAMSIZ) == 0;
}

int __wrap_ioctl(int fd, unsigned long request, ...)
{
    va_list list;
    va_start(list, request);
    void *argument = va_arg(list, void *);
    va_end(list);
    int result = __real_ioctl(fd, request, argument);
    return result < 0 && errno == EPERM && is_redundant(request, argument) ? 0 : result;
}
