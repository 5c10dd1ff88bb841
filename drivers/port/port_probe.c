#include "port_probe.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <limits.h>
#include <linux/ethtool.h>
#include <linux/if_tun.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <rte_dev.h>
#include <rte_eal.h>
#include <rte_ethdev.h>
#include <rte_memory.h>
#include "check.h"
#include "doctor_arguments.h"
#include "doctor_report.h"
#include "startup_retry.h"
#include "port_claim.h"
#include "port_device.h"
#include "port_privileges.h"
#include "port_standby.h"

#define TUN_DEVICE "/dev/net/tun"

/* Inlined, it makes gcc warn of a truncation that only the longest targets could cause. */
__attribute__((noinline)) static bool fail(char *err, const struct port_spec *spec, const char *why)
{
    snprintf(err, PROBE_ERROR_SIZE, "nic %s:%s: %s", port_kind_get(spec->kind)->word, spec->target,
             why);
    return false;
}

static const char *tun_open_fault(int error)
{
    if (error == ENOENT || error == ENODEV || error == ENXIO)
        return "cannot find " TUN_DEVICE ": run modprobe tun, or pass the device to the container";
    if (error == EACCES || error == EPERM)
        return "no permission to open " TUN_DEVICE ": run as root or with CAP_NET_ADMIN";
    return strerror(error);
}

/* A multi-queue TAP lets a second process in, and the kernel would split the flows between the two.
 * Interfaces of other kinds are nobody's. */
static bool tap_in_use(const char *name)
{
    struct ifreq request = {0};
    struct ethtool_value link = {.cmd = ETHTOOL_GLINK};
    struct ethtool_drvinfo driver = {.cmd = ETHTOOL_GDRVINFO};
    memcpy(request.ifr_name, name, IFNAMSIZ);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool known = fd >= 0 && ioctl(fd, SIOCGIFFLAGS, &request) == 0;
    bool used = known && (request.ifr_flags & IFF_RUNNING) != 0;
    request.ifr_data = (char *)&driver;
    if (used && ioctl(fd, SIOCETHTOOL, &request) == 0)
        used = strcmp(driver.driver, "tun") == 0;
    /* That flag follows the carrier by up to a second. */
    request.ifr_data = (char *)&link;
    if (used && ioctl(fd, SIOCETHTOOL, &request) == 0)
        used = link.data != 0;
    if (fd >= 0)
        close(fd);
    return used;
}

/* Makes the interface for a moment, as the driver will. */
static bool probe_tap(const struct port_spec *spec, char *err)
{
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_MULTI_QUEUE};
    memcpy(request.ifr_name, spec->target, IFNAMSIZ); /* port_spec_parse saw to its length */
    int fd = open(TUN_DEVICE, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return fail(err, spec, tun_open_fault(errno));
    int error = tap_in_use(spec->target) ? EBUSY : 0;
    if (error == 0 && ioctl(fd, TUNSETIFF, &request) != 0)
        error = errno;
    close(fd);
    if (error == 0)
        return true;
    if (error == EPERM || error == EACCES)
        return fail(err, spec,
                    "no permission to create the TAP interface, or it belongs to another user: "
                    "run as root or with CAP_NET_ADMIN");
    if (error == EBUSY)
        return fail(err, spec, "another process uses this interface: choose another name");
    if (error == EINVAL)
        return fail(err, spec,
                    "an interface of this name exists and is not a multi-queue TAP: choose "
                    "another name, or remove it with ip link del");
    return fail(err, spec, strerror(error));
}

static bool probe_interface(const struct port_spec *spec, uint16_t mtu, char *err)
{
    struct ifreq request = {0};
    char text[PORT_SPEC_TARGET_SIZE + 100];
    memcpy(request.ifr_name, spec->target, IFNAMSIZ); /* port_spec_parse saw to its length */
    if (if_nametoindex(spec->target) == 0)
        return fail(err, spec, "there is no such interface in this network namespace (ip link)");
    int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    if (fd < 0 && (errno == EPERM || errno == EACCES))
        return fail(err, spec, "no permission for packet sockets: run as root or with CAP_NET_RAW");
    if (fd < 0)
        return fail(err, spec, strerror(errno));
    int error = ioctl(fd, SIOCGIFMTU, &request) == 0 ? 0 : errno;
    close(fd);
    if (error != 0)
        return fail(err, spec, strerror(error));
    if (request.ifr_mtu >= mtu)
        return true;
    snprintf(text, sizeof(text),
             "the interface's MTU is only %d: run ip link set %s mtu %u, or set mtu %d",
             request.ifr_mtu, spec->target, mtu, request.ifr_mtu);
    return fail(err, spec, text);
}

bool port_address_shared(const char *interface, const char *ip)
{
    struct ifaddrs *all;
    struct in_addr ours;
    char text[INET_ADDRSTRLEN] = "";
    bool shared = false;
    snprintf(text, sizeof(text), "%.*s", (int)strcspn(ip, "/"), ip);
    if (inet_pton(AF_INET, text, &ours) != 1 || getifaddrs(&all) != 0)
        return false;
    for (const struct ifaddrs *a = all; a != NULL; a = a->ifa_next)
        if (a->ifa_addr != NULL && a->ifa_addr->sa_family == AF_INET &&
            strcmp(a->ifa_name, interface) == 0)
            shared |= ((const struct sockaddr_in *)a->ifa_addr)->sin_addr.s_addr == ours.s_addr;
    freeifaddrs(all);
    return shared;
}

/* One that a dead process left goes, or the driver could not make its own. */
static bool probe_socket(const struct port_spec *spec, char *err)
{
    static const struct doctor_files files = {.root = ""};
    struct doctor_socket socket = port_spec_socket(spec);
    char why[PROBE_ERROR_SIZE - PORT_SPEC_TARGET_SIZE - 16];
    if (socket.path[0] == '\0')
        return true;
    doctor_socket_probe(&files, &socket);
    if (socket.state == DOCTOR_SOCKET_OK && socket.makes && unlink(spec->target) != 0 &&
        errno != ENOENT)
        socket.state = DOCTOR_SOCKET_STUCK;
    if (socket.state == DOCTOR_SOCKET_OK)
        return true;
    struct doctor_findings *findings = calloc(1, sizeof(*findings));
    if (findings == NULL)
        return fail(err, spec, "cannot use the socket");
    doctor_check_socket(&socket, findings);
    doctor_format_fatal(findings, why, sizeof(why));
    free(findings);
    return fail(err, spec, why);
}

static void device_explain(const struct port_spec *spec, size_t memory_bytes, bool hugepages,
                           char *text, size_t size)
{
    static const struct doctor_files files = {.root = ""};
    static struct doctor_findings findings;
    struct doctor_program program;
    struct doctor_machine machine;
    struct doctor_device device;
    text[0] = '\0';
    if (spec->kind != PORT_KIND_PCI && spec->kind != PORT_KIND_VMBUS)
        return;
    memset(&findings, 0, sizeof(findings));
    doctor_program_open(&files, &program);
    doctor_device_probe(&files, &program, spec->target, &device);
    doctor_machine_probe(&files, &machine);
    doctor_check_device(&device, &machine, &findings);
    doctor_check_small_pages(&device, &machine, hugepages ? 0 : memory_bytes, &findings);
    doctor_program_close(&program);
    doctor_format_fatal(&findings, text, size);
    if (text[0] == '\0')
        port_privileges_explain_vfio(spec, memory_bytes, text, size);
}

void port_explain(const struct port_spec *spec, size_t memory_bytes, bool hugepages, char *text,
                  size_t size)
{
    text[0] = '\0';
    for (int i = 0; i < port_spec_member_count(spec) && text[0] == '\0'; i++) {
        const struct port_spec member = port_spec_member(spec, i);
        device_explain(&member, memory_bytes, hugepages, text, size);
    }
}

static bool arguments_check(const struct port_spec *spec, char err[PROBE_ERROR_SIZE])
{
    static const struct doctor_files files = {.root = ""};
    struct doctor_program program;
    struct doctor_device device;
    char why[PROBE_ERROR_SIZE - PORT_SPEC_TARGET_SIZE - 16];
    if (spec->args[0] == '\0')
        return true;
    doctor_program_open(&files, &program);
    doctor_device_probe(&files, &program, spec->target, &device);
    bool known = doctor_arguments_known(&program, &device.driver, spec->args, why, sizeof(why));
    doctor_program_close(&program);
    return known || fail(err, spec, why);
}

bool port_arguments_check(const struct port_spec *spec, char err[PROBE_ERROR_SIZE])
{
    for (int i = 0; i < port_spec_member_count(spec); i++) {
        const struct port_spec member = port_spec_member(spec, i);
        if (!arguments_check(&member, err))
            return false;
    }
    return true;
}

/* A device with several ports has them under other names than its own. */
static bool device_has_port(const char *name)
{
    struct rte_eth_dev_info info;
    for (uint16_t id = 0; id < RTE_MAX_ETHPORTS; id++)
        if (rte_eth_dev_is_valid_port(id) && rte_eth_dev_info_get(id, &info) == 0 &&
            strcmp(rte_dev_name(info.device), name) == 0)
            return true;
    return false;
}

/* EAL has tried it already, and nobody else's: only when that went wrong, the machine is looked at
 * for the cause. */
static bool probe_device(const struct port_spec *spec, char *err)
{
    char why[PROBE_ERROR_SIZE - 64];
    if (spec->kind == PORT_KIND_PCI ? device_has_port(spec->target) : rte_eth_dev_count_avail() > 0)
        return true;
    port_explain(spec, rte_eal_get_physmem_size(), rte_eal_has_hugepages(), why, sizeof(why));
    return why[0] == '\0' || fail(err, spec, why);
}

/* One process at a time may open the group of a device that is bound to vfio-pci. */
static bool pci_in_use(const struct port_spec *spec)
{
    char path[PORT_DEVICE_GROUP_SIZE];
    if (!port_device_group(spec, path))
        return false;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return errno == EBUSY;
    close(fd);
    return false;
}

static bool is_in_use(const struct port_spec *spec)
{
    if (spec->kind == PORT_KIND_TAP)
        return tap_in_use(spec->target);
    if (spec->kind == PORT_KIND_PCI)
        return pci_in_use(spec);
    return spec->server && doctor_socket_used(spec->target);
}

bool port_is_in_use(const struct port_spec *spec)
{
    for (int i = 0; i < port_spec_member_count(spec); i++) {
        const struct port_spec member = port_spec_member(spec, i);
        if (is_in_use(&member))
            return true;
    }
    return false;
}

static bool device_await(const struct port_spec *spec)
{
    unsigned waited_ms = 0;
    port_standby_dismiss(spec);
    while (port_claim_exists(spec, PORT_CLAIM_RELAY, -1) || is_in_use(spec)) {
        if (!startup_retry_wait(&waited_ms))
            return false;
        port_standby_dismiss(spec);
    }
    return true;
}

bool port_await(const struct port_spec *spec)
{
    for (int i = 0; i < port_spec_member_count(spec); i++) {
        const struct port_spec member = port_spec_member(spec, i);
        if (!device_await(&member))
            return false;
    }
    return true;
}

bool port_probe(const struct port_spec *spec, uint16_t mtu, char err[PROBE_ERROR_SIZE])
{
    switch (spec->kind) {
    case PORT_KIND_TAP:
        return probe_tap(spec, err);
    case PORT_KIND_AF_PACKET:
    case PORT_KIND_AF_XDP:
        return probe_interface(spec, mtu, err);
    case PORT_KIND_VIRTIO_USER:
    case PORT_KIND_VHOST:
    case PORT_KIND_MEMIF:
        return probe_socket(spec, err);
    case PORT_KIND_PCI:
    case PORT_KIND_VMBUS:
        return probe_device(spec, err);
    case PORT_KIND_COUNT:
        break;
    }
    check_failed(__FILE__, __LINE__, "unknown kind");
}
