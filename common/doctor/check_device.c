#include <stdio.h>
#include <string.h>
#include "doctor_check.h"

#define LINUX_FIRMWARE \
    "https://git.kernel.org/pub/scm/linux/kernel/git/firmware/linux-firmware.git/plain"
#define WAIVE_IOMMU \
    "modprobe vfio; echo 1 > /sys/module/vfio/parameters/enable_unsafe_noiommu_mode; "

/* Describes an address that has no device, or a device that is not a NIC. */
static void describe_missing_nic(const struct doctor_device *d, struct doctor_finding *found)
{
    bool others = d->others[0] != '\0';
    if (d->present)
        snprintf(found->what, sizeof(found->what), "%s is not a NIC%s%s", d->address,
                 others ? "; available NICs: " : "", d->others);
    else
        snprintf(found->what, sizeof(found->what), "there is no device %s%s%s", d->address,
                 others ? "; available NICs: " : ", and the host has no NIC", d->others);
    snprintf(found->remedy, sizeof(found->remedy),
             others ? "slotwire doctor   # shows which NICs the node can use"
                    : "set \"nic tap:sw0\" in the configuration; a TAP port needs no NIC");
}

static void check_nic(const struct doctor_device *d, struct doctor_findings *findings)
{
    doctor_mark_checked(findings, DOCTOR_NIC);
    if (d->present && d->driver.name[0] != '\0')
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_NIC, true);
    if (!d->present || !d->network) {
        describe_missing_nic(d, found);
        return;
    }
    snprintf(found->what, sizeof(found->what),
             "this build has no DPDK driver for the device (%04x:%04x)", d->vendor, d->model);
    snprintf(found->remedy, sizeof(found->remedy),
             "set \"nic af_xdp:%s\" in the configuration to use the kernel driver",
             d->interface[0] == '\0' ? "INTERFACE" : d->interface);
}

static const char *install_driverctl(const struct doctor_machine *m)
{
    return m->driverctl ? "" : "apt install driverctl; ";
}

/* vfio-pci provides per-queue interrupts, but needs an IOMMU or its no-IOMMU mode. */
static bool vfio_works(const struct doctor_machine *m)
{
    return m->iommu || m->iommu_waived || m->waivable;
}

/* Sets the remedy to the command that binds the device to a userspace I/O driver. */
static void suggest_binding(const struct doctor_device *d, const struct doctor_machine *m,
                            struct doctor_finding *found)
{
    const char *first = install_driverctl(m), *driver = "vfio-pci";
    if (d->vmbus) {
        driver = "uio_hv_generic";
    } else if (!vfio_works(m) && d->pin) {
        driver = "uio_pci_generic";
    } else if (!vfio_works(m)) {
        first = "apt install driverctl dpdk-kmods-dkms linux-headers-$(uname -r); ";
        driver = "igb_uio";
    }
    snprintf(found->remedy, sizeof(found->remedy), "%s%sdriverctl %sset-override %s %s", first,
             d->vmbus || m->iommu || m->iommu_waived || !m->waivable ? "" : WAIVE_IOMMU,
             d->vmbus ? "-b vmbus " : "", d->address, driver);
}

/* With a UIO driver all queues share at most one interrupt. */
static void check_uio(const struct doctor_device *d, const struct doctor_machine *m,
                      struct doctor_findings *findings)
{
    bool uio = strcmp(d->kernel_driver, "uio_pci_generic") == 0 ||
               strcmp(d->kernel_driver, "igb_uio") == 0;
    if (!uio || !vfio_works(m))
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_DRIVER, false);
    snprintf(found->what, sizeof(found->what),
             "the device is bound to %s, which has no RX queue interrupts, so idle lcores poll "
             "every 500 us",
             d->kernel_driver);
    suggest_binding(d, m, found);
}

/* A NIC with a bifurcated driver keeps its kernel driver; any other NIC must be rebound. */
static void check_binding(const struct doctor_device *d, const struct doctor_machine *m,
                          struct doctor_findings *findings)
{
    doctor_mark_checked(findings, DOCTOR_DRIVER);
    if (doctor_driver_takes(&d->driver, d->kernel_driver)) {
        check_uio(d, m, findings);
        return;
    }
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_DRIVER, true);
    const char *has = d->kernel_driver[0] == '\0' ? "no driver" : d->kernel_driver;
    if (d->driver.shares) {
        snprintf(found->what, sizeof(found->what),
                 "the device is bound to %s, but this NIC model must use its regular kernel driver",
                 has);
        snprintf(found->remedy, sizeof(found->remedy), "%sdriverctl unset-override %s",
                 install_driverctl(m), d->address);
        return;
    }
    const char *lacks = "";
    if (!d->vmbus && !vfio_works(m) && !d->pin)
        lacks = "; there is no IOMMU, and no INTx interrupt for uio_pci_generic";
    else if (!d->vmbus && !m->iommu && !m->iommu_waived)
        lacks = "; there is no IOMMU";
    snprintf(found->what, sizeof(found->what),
             "the device is bound to %s, so DPDK cannot use it%s%s%s%s", has, lacks,
             d->routed ? ". Caution: the default route uses " : "", d->routed ? d->interface : "",
             d->routed ? ", so rebinding may drop SSH sessions" : "");
    suggest_binding(d, m, found);
}

/* vfio can take an IOMMU group only as a whole. */
static void check_group(const struct doctor_device *d, const struct doctor_machine *m,
                        struct doctor_findings *findings)
{
    if (d->group_mate[0] == '\0' || !d->iommu_group || d->driver.shares)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_IOMMU, true);
    snprintf(found->what, sizeof(found->what),
             "the device shares its IOMMU group with %s, which %s", d->group_mate,
             d->mate_spare ? "is still bound to a kernel driver"
                           : "the host needs; move the NIC to another PCIe slot");
    if (d->mate_spare)
        snprintf(found->remedy, sizeof(found->remedy), "%sdriverctl set-override %s vfio-pci",
                 install_driverctl(m), d->group_mate);
    else
        snprintf(found->remedy, sizeof(found->remedy),
                 "apt install pciutils; lspci -s %s   # identifies the other device",
                 d->group_mate);
}

/* A missing IOMMU is not reported in a virtual machine: it is common, and the guest cannot fix
 * it. */
static void check_iommu(const struct doctor_machine *m, struct doctor_findings *findings)
{
    if (m->virtual && !m->iommu)
        return;
    doctor_mark_checked(findings, DOCTOR_IOMMU);
    if (m->iommu)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_IOMMU, false);
    snprintf(found->what, sizeof(found->what),
             "there is no IOMMU, so the NIC can access all memory and requires hugepages. Enable "
             "%s in the BIOS or UEFI settings first",
             m->intel ? "VT-d" : "the IOMMU");
    snprintf(found->remedy, sizeof(found->remedy),
             DOCTOR_GRUB "%siommu=pt" DOCTOR_GRUB_END("iommu") "   # then reboot the machine",
             m->intel ? "intel_iommu=on " : "");
}

static void check_firmware(const struct doctor_device *d, struct doctor_findings *findings)
{
    const char *path = d->firmware.path;
    doctor_mark_checked(findings, DOCTOR_FIRMWARE);
    if (path == NULL)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_FIRMWARE, true);
    snprintf(found->what, sizeof(found->what), "the device's firmware is missing: %s", path);
    if (d->firmware.package != NULL) {
        snprintf(found->remedy, sizeof(found->remedy),
                 "apt install %s   # from Debian's non-free-firmware component",
                 d->firmware.package);
        return;
    }
    const char *file = path + strlen("/lib/firmware/");
    snprintf(found->remedy, sizeof(found->remedy),
             "wget -P /lib/firmware/%.*s " LINUX_FIRMWARE "/%s", (int)strcspn(file, "/"), file,
             file);
}

bool doctor_wants_hugepages(const struct doctor_device *device,
                            const struct doctor_machine *machine)
{
    return device->present && device->driver.name[0] != '\0' && !device->vmbus &&
           !device->driver.shares && (!machine->iommu || !device->iommu_group);
}

void doctor_check_small_pages(const struct doctor_device *device,
                              const struct doctor_machine *machine, size_t bytes,
                              struct doctor_findings *findings)
{
    size_t used = 0, unused = 0, page = machine->page_bytes;
    if (bytes == 0 || page == 0 || !doctor_wants_hugepages(device, machine))
        return;
    for (int i = 0; i < machine->node_count; i++) {
        used += machine->node[i].pages - machine->node[i].pages_free;
        unused += machine->node[i].pages_free;
    }
    size_t wanted = (bytes + page - 1) / page;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_HUGEPAGES, true);
    snprintf(found->what, sizeof(found->what),
             "without an IOMMU the device requires hugepages, but %s",
             unused < wanted ? "too few are free" : "the configuration disables them");
    if (unused < wanted)
        snprintf(found->remedy, sizeof(found->remedy),
                 "echo %zu > /sys/kernel/mm/hugepages/hugepages-%zukB/nr_hugepages   # and set "
                 "\"hugepages auto\"",
                 used + wanted, page >> 10);
    else
        snprintf(found->remedy, sizeof(found->remedy),
                 "set \"hugepages auto\" in the configuration");
}

void doctor_check_device(const struct doctor_device *device, const struct doctor_machine *machine,
                         struct doctor_findings *findings)
{
    check_nic(device, findings);
    if (!device->present || device->driver.name[0] == '\0')
        return;
    check_binding(device, machine, findings);
    check_group(device, machine, findings);
    if (!device->driver.shares && !device->vmbus)
        check_iommu(machine, findings);
    check_firmware(device, findings);
}
