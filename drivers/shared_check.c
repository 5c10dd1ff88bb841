#include "shared_check.h"
#include <errno.h>
#include <net/if.h>
#include <sys/utsname.h>
#include "host_netlink.h"
#include "port_device.h"
#include "startup_retry.h"
#include "xdp_socket.h"

/* The first version in which a process without capabilities may update its own maps. */
#define LINUX_MAJOR 5
#define LINUX_MINOR 19

static bool kernel_check(char err[SHARED_ERROR_SIZE])
{
    struct utsname system;
    int major, minor;
    if (uname(&system) != 0 || sscanf(system.release, "%d.%d", &major, &minor) != 2)
        return true;
    if (major > LINUX_MAJOR || (major == LINUX_MAJOR && minor >= LINUX_MINOR))
        return true;
    return shared_fail(
        err,
        "a shared interface needs Linux %d.%d, but this is %d.%d. Install a newer kernel, "
        "or use nic kernel",
        LINUX_MAJOR, LINUX_MINOR, major, minor);
}

static bool link_read(const char *name, struct netlink_link *link, char err[SHARED_ERROR_SIZE])
{
    unsigned ifindex = if_nametoindex(name);
    if (ifindex == 0)
        return shared_fail(err, "there is no such interface in this network namespace (ip link)");
    struct netlink *netlink = netlink_open(ifindex);
    bool known = netlink != NULL && netlink_link_get(netlink, link);
    netlink_close(netlink);
    return known || shared_fail(err, "cannot query the interface: %s", strerror(errno));
}

bool shared_check(const char *name, char err[SHARED_ERROR_SIZE])
{
    struct netlink_link link;
    if (!kernel_check(err) || !link_read(name, &link, err))
        return false;
    if (!link.ethernet)
        return shared_fail(err, "the interface is not an Ethernet interface. Use nic kernel");
    if (link.xdp_program_id != 0)
        return shared_fail(
            err,
            "the interface already has the XDP program %u, of another slotwire node or of "
            "other software (ip link show %s). Stop that, or use nic kernel for this node",
            link.xdp_program_id, name);
    return true;
}

size_t shared_check_locked_bytes(const char *name)
{
    return (size_t)port_device_queues(name).receive * XDP_SOCKET_LOCKED_BYTES;
}

void shared_check_await(const char *name)
{
    struct netlink_link link;
    char ignored[SHARED_ERROR_SIZE];
    unsigned waited_ms = 0;
    while (link_read(name, &link, ignored) && link.xdp_program_id != 0 &&
           startup_retry_wait(&waited_ms))
        continue;
}
