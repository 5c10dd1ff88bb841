#include "dpdk_ioctl.h"
#include <errno.h>
#include <net/if.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include "port_spec.h"

int __real_ioctl(int fd, unsigned long request, ...);
int __wrap_ioctl(int fd, unsigned long request, ...);

static char configured[IFNAMSIZ];
static char protected[PORT_BOND_MEMBERS][IFNAMSIZ];

void dpdk_ioctl_assume_configured(const char *interface)
{
    snprintf(configured, sizeof(configured), "%.*s", IFNAMSIZ - 1, interface);
}

void dpdk_ioctl_protect(int member, const char *interface)
{
    snprintf(protected[member], sizeof(protected[member]), "%.*s", IFNAMSIZ - 1, interface);
}

static bool changes(const char *interface, unsigned long request, const struct ifreq *argument)
{
    return (request == SIOCSIFMTU || request == SIOCSIFHWADDR || request == SIOCSIFFLAGS) &&
           interface[0] != '\0' && strncmp(argument->ifr_name, interface, IFNAMSIZ) == 0;
}

int __wrap_ioctl(int fd, unsigned long request, ...)
{
    va_list list;
    va_start(list, request);
    void *argument = va_arg(list, void *);
    va_end(list);
    for (int i = 0; i < PORT_BOND_MEMBERS; i++)
        if (changes(protected[i], request, argument))
            return 0;
    int result = __real_ioctl(fd, request, argument);
    return result < 0 && errno == EPERM && changes(configured, request, argument) ? 0 : result;
}
