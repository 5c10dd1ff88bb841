#include "shared_check.h"
#include <errno.h>
#include <glob.h>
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
    if (netlink_link_find(name, link))
        return true;
    if (errno == ENODEV)
        return shared_fail(err, "there is no such interface in this network namespace (ip link)");
    return shared_fail(err, "cannot query the interface: %s", strerror(errno));
}

/* Generic XDP suppresses GRO only on its own interface, not on the devices below a bond, a bridge
 * or a VLAN. Their merged segments would exceed a frame of the AF_XDP socket. */
static bool lower_devices_check(const char *name, char err[SHARED_ERROR_SIZE])
{
    static const char prefix[] = "lower_";
    char pattern[64];
    glob_t found;
    bool fit = true;
    snprintf(pattern, sizeof(pattern), "/sys/class/net/%.15s/%s*", name, prefix);
    if (glob(pattern, 0, NULL, &found) != 0)
        return true;
    for (size_t i = 0; i < found.gl_pathc && fit; i++) {
        const char *lower = strrchr(found.gl_pathv[i], '/') + 1 + strlen(prefix);
        if (port_device_merges(lower))
            fit = shared_fail(err,
                              "the underlying device %s merges received segments, which the node "
                              "could not receive. Run ethtool -K %s gro off, or use nic kernel",
                              lower, lower);
        else
            fit = lower_devices_check(lower, err);
    }
    globfree(&found);
    return fit;
}

bool shared_check(const char *name, char err[SHARED_ERROR_SIZE])
{
    struct netlink_link link;
    char master[IF_NAMESIZE];
    if (!kernel_check(err) || !link_read(name, &link, err))
        return false;
    if (!link.ethernet)
        return shared_fail(err, "the interface is not an Ethernet interface. Use nic kernel");
    if (link.master != 0 && if_indextoname(link.master, master) != NULL)
        return shared_fail(err,
                           "the interface is a port of %s. Share the interface that has the host's "
                           "addresses, or use nic kernel",
                           master);
    if (link.xdp_program_id != 0)
        return shared_fail(err,
                           "the interface already has the XDP program %u, of another slotwire node "
                           "or of other software. Stop that, remove a leftover with ip link set "
                           "dev %s xdp off, or use nic kernel for this node",
                           link.xdp_program_id, name);
    return lower_devices_check(name, err);
}

size_t shared_check_locked_bytes(const char *name)
{
    return (size_t)port_device_queues(name).receive * XDP_SOCKET_LOCKED_BYTES;
}

void shared_check_await(const char *name)
{
    struct netlink_link link;
    unsigned waited_ms = 0;
    while (netlink_link_find(name, &link) && link.xdp_program_id != 0 &&
           startup_retry_wait(&waited_ms))
        continue;
}
