#include "port_privileges.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_version.h>
#include "capabilities.h"
#include "check.h"
#include "log.h"
#include "port_device.h"
#include "port_probe.h"
#include "port_tap.h"

#define NET_ADMIN CAPABILITY(CAP_NET_ADMIN)
#define NET_RAW CAPABILITY(CAP_NET_RAW)
#define SYS_ADMIN CAPABILITY(CAP_SYS_ADMIN)
#define BPF CAPABILITY(CAP_BPF)

/* From 25.11, the TAP driver configures the interface through netlink, bypassing dpdk_ioctl.h. */
#define TAP_ALWAYS_NEEDS_ADMIN (RTE_VERSION >= RTE_VERSION_NUM(25, 11, 0, 0))

static bool interface_ioctl(const struct port_spec *spec, unsigned long code, struct ifreq *request)
{
    memcpy(request->ifr_name, spec->target, IFNAMSIZ);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool done = fd >= 0 && ioctl(fd, code, request) == 0;
    if (fd >= 0)
        close(fd);
    return done;
}

static bool interface_is_up(const struct port_spec *spec)
{
    struct ifreq request = {0};
    return interface_ioctl(spec, SIOCGIFFLAGS, &request) && (request.ifr_flags & IFF_UP) != 0;
}

static bool tap_is_configured(const struct port_spec *spec, uint16_t mtu)
{
    struct ifreq request = {0};
    return !TAP_ALWAYS_NEEDS_ADMIN && interface_is_up(spec) &&
           interface_ioctl(spec, SIOCGIFMTU, &request) && request.ifr_mtu == mtu;
}

/* CAP_SYS_ADMIN can replace CAP_BPF, and some seccomp profiles allow bpf() only with it. */
static uint64_t bpf_capability(void)
{
    bool only_admin = (capabilities_effective() & (BPF | SYS_ADMIN)) == SYS_ADMIN;
    return only_admin ? SYS_ADMIN : BPF;
}

static uint64_t needed(const struct port_spec *spec, uint16_t mtu)
{
    switch (spec->kind) {
    case PORT_KIND_TAP:
        return tap_is_configured(spec, mtu) ? 0 : NET_ADMIN;
    case PORT_KIND_AF_PACKET:
        return NET_RAW | (interface_is_up(spec) ? 0 : NET_ADMIN);
    case PORT_KIND_AF_XDP:
        if (spec->shared)
            return NET_RAW | NET_ADMIN | bpf_capability();
        /* libxdp looks up BPF maps by ID, for which CAP_BPF is not enough. */
        return NET_RAW | NET_ADMIN | SYS_ADMIN;
    default:
        return 0;
    }
}

uint64_t port_privileges_missing(const struct port_spec *spec, uint16_t mtu)
{
    uint64_t all = 0;
    for (int i = 0; i < port_spec_member_count(spec); i++) {
        const struct port_spec member = port_spec_member(spec, i);
        all |= needed(&member, mtu);
    }
    return all & ~capabilities_effective();
}

void port_privileges_explain(const struct port_spec *spec, uint16_t mtu, uint64_t missing,
                             char *text, size_t size)
{
    static const struct {
        uint64_t bit;
        const char *name;
    } names[] = {{NET_RAW, "CAP_NET_RAW"},
                 {NET_ADMIN, "CAP_NET_ADMIN"},
                 {BPF, "CAP_BPF"},
                 {SYS_ADMIN, "CAP_SYS_ADMIN"},
                 {CAPABILITY(CAP_IPC_LOCK), "CAP_IPC_LOCK (or a higher ulimit -l)"}};
    char list[128] = "", other[192] = "";
    for (size_t i = 0, len = 0; i < count_of(names); i++)
        if (missing & names[i].bit)
            len += (size_t)snprintf(list + len, sizeof(list) - len, "%s%s", len == 0 ? "" : ", ",
                                    names[i].name);
    bool preparable = spec->kind == PORT_KIND_TAP && !TAP_ALWAYS_NEEDS_ADMIN;
    if (preparable && interface_ioctl(spec, SIOCGIFFLAGS, &(struct ifreq){0}))
        snprintf(other, sizeof(other),
                 ", or, because the interface is down or has another MTU, run as root: ip link set "
                 "%.15s mtu %u up",
                 spec->target, mtu);
    else if (preparable)
        snprintf(other, sizeof(other),
                 ", or prepare the interface as root: ip tuntap add %.15s mode tap multi_queue "
                 "user %u; ip link set %.15s mtu %u up",
                 spec->target, (unsigned)geteuid(), spec->target, mtu);
    snprintf(text, size, "run as root or with %s%s", list, other);
}

static bool is_bound_to_vfio(const struct port_spec *spec)
{
    char driver[32];
    port_device_driver(spec, driver, sizeof(driver));
    return strcmp(driver, "vfio-pci") == 0;
}

/* Unlike access(), open() also meets the device rules of the cgroup. */
static bool is_denied(const char *path)
{
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES || errno == EPERM;
    close(fd);
    return false;
}

static bool may_lock(size_t bytes)
{
    struct rlimit limit;
    return (capabilities_effective() & CAPABILITY(CAP_IPC_LOCK)) != 0 ||
           getrlimit(RLIMIT_MEMLOCK, &limit) != 0 || limit.rlim_cur >= bytes;
}

void port_privileges_explain_vfio(const struct port_spec *spec, size_t memory_bytes, char *text,
                                  size_t size)
{
    char group[PORT_DEVICE_GROUP_SIZE], access[160] = "", locking[96] = "";
    text[0] = '\0';
    if (!is_bound_to_vfio(spec) || !port_device_group(spec, group))
        return;
    if (is_denied(group))
        snprintf(access, sizeof(access), "access to the IOMMU group (as root: chown %u %s)",
                 (unsigned)geteuid(), group);
    if (!may_lock(memory_bytes))
        snprintf(locking, sizeof(locking),
                 "%s%zu MB of locked memory (ulimit -l unlimited, or CAP_IPC_LOCK)",
                 access[0] == '\0' ? "" : " and ", memory_bytes >> 20);
    if (access[0] != '\0' || locking[0] != '\0')
        snprintf(text, size, "missing permissions for VFIO: the node needs %s%s", access, locking);
}

/* Returns false if the interface could not be configured, or belongs to a running node. */
static bool tap_persist(const struct port_spec *spec, uint16_t mtu)
{
    if (!port_await(spec))
        return false;
    struct ifreq size = {.ifr_mtu = mtu}, flags = {0};
    int fd = tap_open_detached(spec->target, true);
    if (fd < 0)
        return false;
    bool done = ioctl(fd, TUNSETOWNER, (unsigned long)geteuid()) == 0 &&
                ioctl(fd, TUNSETPERSIST, 1ul) == 0 && interface_ioctl(spec, SIOCSIFMTU, &size) &&
                interface_ioctl(spec, SIOCGIFFLAGS, &flags);
    flags.ifr_flags |= IFF_UP;
    done = done && interface_ioctl(spec, SIOCSIFFLAGS, &flags);
    close(fd);
    return done;
}

static uint64_t superfluous(const struct port_spec *spec, uint16_t mtu)
{
    if (port_kind_get(spec->kind)->vdev != NULL)
        return (NET_ADMIN | NET_RAW | SYS_ADMIN) & ~needed(spec, mtu);
    /* mlx4, mlx5 and netvsc configure a kernel interface. Without an IOMMU, DPDK needs
     * CAP_SYS_ADMIN to read physical addresses. */
    return is_bound_to_vfio(spec) ? NET_ADMIN | NET_RAW : 0;
}

void port_privileges_reduce(const struct port_spec *spec, uint16_t mtu)
{
    uint64_t held = capabilities_effective();
    bool persists = spec->persist && (held & NET_ADMIN) && tap_persist(spec, mtu);
    uint64_t dropped = held;
    for (int i = 0; i < port_spec_member_count(spec); i++) {
        const struct port_spec member = port_spec_member(spec, i);
        dropped &= superfluous(&member, mtu);
    }
    /* Another TAP that looks configured may belong to a different user, or be about to vanish with
     * the previous node. */
    if (spec->kind == PORT_KIND_TAP && !persists)
        dropped &= ~NET_ADMIN;
    if (geteuid() != 0 && dropped != 0 && !capabilities_keep(~dropped))
        log_warning("Cannot drop the capabilities that the port does not need: %s",
                    strerror(errno));
}
