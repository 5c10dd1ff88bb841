#include "doctor_device.h"
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PCI "/sys/bus/pci/devices"
#define VMBUS "/sys/bus/vmbus/devices"
#define VMBUS_NETWORK "{f8615163-df3e-46c5-913f-f2d2f965ed0e}"
#define PCI_CLASS_NETWORK 0x02

/* The file names used by the drivers of DPDK 22.11. The first matching row applies, and either of
 * its paths is sufficient. */
static const struct {
    const char *driver;
    uint16_t model; /* 0: any other model */
    const char *path, *other_path, *package;
} firmwares[] = {
    {"net_ice", 0, "/lib/firmware/intel/ice/ddp/ice.pkg",
     "/lib/firmware/updates/intel/ice/ddp/ice.pkg", "firmware-misc-nonfree"},
    {"net_nfp_pf", 0, "/lib/firmware/netronome", NULL, "firmware-netronome"},
    {"net_bnx2x", 0x164f, "/lib/firmware/bnx2x/bnx2x-e1h-7.13.11.0.fw", NULL, NULL},
    {"net_bnx2x", 0, "/lib/firmware/bnx2x/bnx2x-e2-7.13.11.0.fw", NULL, NULL},
    {"net_qede", 0, "/lib/firmware/qed/qed_init_values-8.40.33.0.bin", NULL, NULL},
};

static void probe_firmware(const struct doctor_files *files, struct doctor_device *d)
{
    for (size_t i = 0; i < sizeof(firmwares) / sizeof(firmwares[0]); i++) {
        if (strcmp(firmwares[i].driver, d->driver.name) != 0 ||
            (firmwares[i].model != 0 && firmwares[i].model != d->model))
            continue;
        if (!doctor_exists(files, "%s", firmwares[i].path) &&
            (firmwares[i].other_path == NULL ||
             !doctor_exists(files, "%s", firmwares[i].other_path)))
            d->firmware = (struct doctor_firmware){firmwares[i].path, firmwares[i].package};
        return;
    }
}

/* Finds the kernel interface of the device in the sysfs directory dir; "" if it has none. The
 * interface of a virtio NIC belongs to a child device. */
static void read_interface(const struct doctor_files *files, const char *dir, char name[16])
{
    struct doctor_names names, below;
    doctor_list(files, &names, "%s/net", dir);
    doctor_list(files, &below, "%s", dir);
    for (int i = 0; i < below.count && names.count == 0; i++)
        if (strncmp(below.name[i], "virtio", 6) == 0)
            doctor_list(files, &names, "%s/%s/net", dir, below.name[i]);
    snprintf(name, 16, "%.15s", names.count > 0 ? names.name[0] : "");
}

/* Lines of /proc/net/route start with the interface and the destination in hex; those of
 * /proc/net/ipv6_route end with the interface. IPv6 counts only if there is no IPv4 default route,
 * because router advertisements add one to every interface that accepts them. */
static bool has_default_route(const struct doctor_files *files, const char *interface)
{
    char text[65536], name[32], destination[32];
    unsigned length;
    bool any = false;
    doctor_read(files, text, sizeof(text), "/proc/net/route");
    for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (sscanf(line, "%31s %31s", name, destination) != 2 ||
            strcmp(destination, "00000000") != 0)
            continue;
        any = true;
        if (strcmp(name, interface) == 0)
            return true;
    }
    if (any)
        return false;
    doctor_read(files, text, sizeof(text), "/proc/net/ipv6_route");
    for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (sscanf(line, "%*s %x %*s %*s %*s %*s %*s %*s %*s %31s", &length, name) == 2 &&
            length == 0 && strcmp(name, interface) == 0)
            return true;
    }
    return false;
}

#define UPPER "upper_"
#define UPPERS_DEEP 4 /* a bridge on a VLAN on a bond, and one to spare */

/* Returns true if the interface, or a bond, bridge or VLAN on top of it, has the default route. */
static bool is_routed(const struct doctor_files *files, const char *interface, int deep)
{
    struct doctor_names names;
    if (interface[0] == '\0')
        return false;
    if (has_default_route(files, interface))
        return true;
    doctor_list(files, &names, "/sys/class/net/%s", interface);
    for (int i = 0; i < names.count && deep > 0; i++)
        if (strncmp(names.name[i], UPPER, sizeof(UPPER) - 1) == 0 &&
            is_routed(files, names.name[i] + sizeof(UPPER) - 1, deep - 1))
            return true;
    return false;
}

static void probe_link(const struct doctor_files *files, struct doctor_device *d)
{
    if (d->interface[0] == '\0')
        return;
    d->routed = is_routed(files, d->interface, UPPERS_DEEP);
    long flags = doctor_read_number(files, IFF_UP, "/sys/class/net/%s/flags", d->interface);
    d->down = (flags & IFF_UP) == 0;
    long carrier = doctor_read_number(files, -1, "/sys/class/net/%s/carrier", d->interface);
    long speed = doctor_read_number(files, 0, "/sys/class/net/%s/speed", d->interface);
    d->speed_mb = carrier == 0 ? -1 : speed > 0 ? (int)speed : 0;
    if (files->query_link != NULL)
        files->query_link(d->interface, &d->link);
}

/* Parses "8.0 GT/s PCIe" into tenths of GT/s. */
static int read_speed(const struct doctor_files *files, const char *dir, const char *name)
{
    char text[64];
    doctor_read(files, text, sizeof(text), "%s/%s", dir, name);
    return (int)(strtod(text, NULL) * 10 + 0.5);
}

static void probe_pcie(const struct doctor_files *files, struct doctor_device *d)
{
    d->pcie = (struct doctor_pcie){
        .lanes = (int)doctor_read_number(files, 0, "%s/current_link_width", d->dir),
        .lanes_max = (int)doctor_read_number(files, 0, "%s/max_link_width", d->dir),
        .speed = read_speed(files, d->dir, "current_link_speed"),
        .speed_max = read_speed(files, d->dir, "max_link_speed")};
}

static bool is_network(const struct doctor_files *files, const char *address)
{
    return doctor_read_number(files, 0, PCI "/%s/class", address) >> 16 == PCI_CLASS_NETWORK;
}

/* All devices of an IOMMU group except bridges must be released by the kernel. A device that is not
 * a NIC, such as a disk controller, is assumed to be needed by the host. */
static void probe_group(const struct doctor_files *files, struct doctor_device *d)
{
    struct doctor_names mates;
    char text[64], dir[sizeof(d->dir)], interface[16];
    if (!doctor_exists(files, "%s/iommu_group", d->dir))
        return;
    doctor_read(files, text, sizeof(text), "%s/iommu_group/name", d->dir);
    d->iommu_group = strncmp(text, "vfio-noiommu", 12) != 0;
    doctor_list(files, &mates, "%s/iommu_group/devices", d->dir);
    for (int i = 0; i < mates.count && d->group_mate[0] == '\0'; i++) {
        const char *mate = mates.name[i];
        doctor_read_link(files, text, sizeof(text), PCI "/%s/driver", mate);
        if (strcmp(mate, d->address) == 0 || text[0] == '\0' || strcmp(text, "vfio-pci") == 0 ||
            strcmp(text, "pci-stub") == 0 || strcmp(text, "pcieport") == 0)
            continue;
        memcpy(d->group_mate, mate, sizeof(d->group_mate));
        snprintf(dir, sizeof(dir), PCI "/%s", mate);
        read_interface(files, dir, interface);
        d->mate_spare = is_network(files, mate) && !is_routed(files, interface, UPPERS_DEEP);
    }
}

#define INTERRUPT_PIN 0x3d /* in PCI config space, whose first 64 bytes any user may read */

static void probe_pci(const struct doctor_files *files, const struct doctor_program *program,
                      struct doctor_device *d)
{
    d->vendor = (uint16_t)doctor_read_number(files, 0, "%s/vendor", d->dir);
    d->model = (uint16_t)doctor_read_number(files, 0, "%s/device", d->dir);
    d->functions_max = (int)doctor_read_number(files, 0, "%s/sriov_totalvfs", d->dir);
    char config[65] = "";
    d->pin = doctor_read(files, config, sizeof(config), "%s/config", d->dir) &&
             config[INTERRUPT_PIN] != 0;
    doctor_driver_find(program, d->vendor, d->model, &d->driver);
    probe_firmware(files, d);
    probe_pcie(files, d);
    probe_group(files, d);
}

/* Lists the addresses of all NICs, up to DOCTOR_DEVICES_MAX. */
static void list_nics(const struct doctor_files *files, struct doctor_names *nics)
{
    struct doctor_names names;
    char text[64];
    nics->count = 0;
    doctor_list(files, &names, PCI);
    for (int i = 0; i < names.count && nics->count < DOCTOR_DEVICES_MAX; i++)
        if (is_network(files, names.name[i]))
            memcpy(nics->name[nics->count++], names.name[i], DOCTOR_NAME_SIZE);
    doctor_list(files, &names, VMBUS);
    for (int i = 0; i < names.count && nics->count < DOCTOR_DEVICES_MAX; i++)
        if (doctor_read(files, text, sizeof(text), VMBUS "/%s/class_id", names.name[i]) &&
            strncmp(text, VMBUS_NETWORK, sizeof(VMBUS_NETWORK) - 1) == 0)
            memcpy(nics->name[nics->count++], names.name[i], DOCTOR_NAME_SIZE);
}

/* Sets d->others to as many NICs as fit: "0000:3b:00.0 (eth1), 0000:3b:00.1". */
static void probe_others(const struct doctor_files *files, struct doctor_device *d)
{
    struct doctor_names nics;
    char interface[16], dir[sizeof(d->dir)];
    size_t len = 0;
    list_nics(files, &nics);
    for (int i = 0; i < nics.count; i++) {
        const char *nic = nics.name[i];
        snprintf(dir, sizeof(dir), "%s/%s", strchr(nic, '.') != NULL ? PCI : VMBUS, nic);
        read_interface(files, dir, interface);
        bool named = interface[0] != '\0';
        size_t more = (size_t)snprintf(d->others + len, sizeof(d->others) - len, "%s%s%s%s%s",
                                       len == 0 ? "" : ", ", nic, named ? " (" : "", interface,
                                       named ? ")" : "");
        if (more >= sizeof(d->others) - len)
            break;
        len += more;
    }
    d->others[len] = '\0';
}

void doctor_device_probe(const struct doctor_files *files, const struct doctor_program *program,
                         const char *address, struct doctor_device *d)
{
    memset(d, 0, sizeof(*d));
    d->numa_node = -1;
    snprintf(d->address, sizeof(d->address), "%s", address);
    d->vmbus = doctor_exists(files, VMBUS "/%s", address);
    snprintf(d->dir, sizeof(d->dir), "%s/%s", d->vmbus ? VMBUS : PCI, d->address);
    d->present = doctor_exists(files, "%s", d->dir);
    d->network = d->vmbus || is_network(files, d->address);
    if (!d->network)
        probe_others(files, d);
    if (!d->present)
        return;
    doctor_read_link(files, d->kernel_driver, sizeof(d->kernel_driver), "%s/driver", d->dir);
    d->numa_node = (int)doctor_read_number(files, -1, "%s/numa_node", d->dir);
    if (d->vmbus)
        doctor_driver_named(program, "net_netvsc", &d->driver);
    else
        probe_pci(files, program, d);
    read_interface(files, d->dir, d->interface);
    probe_link(files, d);
}

void doctor_devices_probe(const struct doctor_files *files, const struct doctor_program *program,
                          struct doctor_devices *devices)
{
    struct doctor_names nics;
    list_nics(files, &nics);
    devices->count = nics.count;
    for (int i = 0; i < nics.count; i++)
        doctor_device_probe(files, program, nics.name[i], &devices->device[i]);
}

void doctor_interface_probe(const struct doctor_files *files, const struct doctor_devices *devices,
                            const char *interface, struct doctor_device *d)
{
    for (int i = 0; i < devices->count; i++) {
        *d = devices->device[i];
        if (strcmp(d->interface, interface) == 0)
            return;
    }
    memset(d, 0, sizeof(*d));
    d->numa_node = -1;
    snprintf(d->interface, sizeof(d->interface), "%.15s", interface);
    d->present = doctor_exists(files, "/sys/class/net/%s", interface);
    probe_link(files, d);
}
