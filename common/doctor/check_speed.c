#include <stdio.h>
#include "doctor_check.h"

#define RING_WANTED 1024 /* packets that arrive while an lcore is busy for 0.5 ms */
#define VIRTIO_VENDOR 0x1af4

/* The kernel reports the carrier only while the interface is up. */
static void describe_no_link(const struct doctor_device *d, struct doctor_finding *found)
{
    bool nic = d->address[0] != '\0';
    snprintf(found->what, sizeof(found->what), "%s has no link%s", d->interface,
             nic ? "; check the cable and the switch port" : "");
    if (nic)
        snprintf(found->remedy, sizeof(found->remedy), "apt install ethtool; ethtool %s",
                 d->interface);
    else
        snprintf(found->remedy, sizeof(found->remedy),
                 "ip link set PEER up   # PEER is the other end of the veth pair");
}

static void check_link(const struct doctor_device *d, struct doctor_findings *findings)
{
    if (d->speed_mb == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_LINK);
    bool slow = d->speed_mb > 0 && d->link.speed_max_mb > (unsigned)d->speed_mb;
    if (d->speed_mb > 0 && !slow)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_LINK, false);
    if (!slow) {
        describe_no_link(d, found);
        return;
    }
    snprintf(found->what, sizeof(found->what),
             "%s runs at %d Mb/s but supports %u Mb/s; check the cable and the switch port",
             d->interface, d->speed_mb, d->link.speed_max_mb);
    snprintf(found->remedy, sizeof(found->remedy), "apt install ethtool; ethtool %s", d->interface);
}

/* The node does not bring a kernel interface up. DPDK does start the devices that it opens. */
static void check_down(const struct doctor_device *d, const struct doctor_needs *needs,
                       struct doctor_findings *findings)
{
    if (needs->port != DOCTOR_PORT_INTERFACE || !d->down)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_LINK, false);
    snprintf(found->what, sizeof(found->what), "%s is down, so no packets reach the node",
             d->interface);
    snprintf(found->remedy, sizeof(found->remedy), "ip link set %s up", d->interface);
}

/* Returns the PCIe bandwidth in Mb/s, net of the encoding overhead. */
static int pcie_mb(int lanes, int speed)
{
    return lanes * speed * (speed <= 50 ? 80 : 98);
}

/* A downgraded PCIe link matters only if the NIC's line rate could saturate it. */
static void check_pcie(const struct doctor_device *d, struct doctor_findings *findings)
{
    const struct doctor_pcie *p = &d->pcie;
    if (p->lanes <= 0 || p->lanes_max <= 0 || p->speed <= 0 || p->speed_max <= 0)
        return;
    doctor_mark_checked(findings, DOCTOR_PCIE);
    int slot_mb = pcie_mb(p->lanes, p->speed), link_mb = (int)d->link.speed_max_mb;
    if ((p->lanes >= p->lanes_max && p->speed >= p->speed_max) ||
        (link_mb > 0 && slot_mb > link_mb + link_mb / 4))
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_PCIE, false);
    snprintf(found->what, sizeof(found->what),
             "the PCIe link runs at x%d, %d.%d GT/s (%d Gb/s), but the NIC supports x%d, %d.%d "
             "GT/s; try another PCIe slot",
             p->lanes, p->speed / 10, p->speed % 10, slot_mb / 1000, p->lanes_max,
             p->speed_max / 10, p->speed_max % 10);
    snprintf(found->remedy, sizeof(found->remedy),
             "grep . /sys/bus/pci/devices/%s/*_link_*   # shows the current and maximum link",
             d->address);
}

/* DPDK sizes its own rings, up to the device's limit. Only virtio, whose limit is set by the
 * hypervisor, and kernel interfaces need a check. */
static void check_rings(const struct doctor_device *d, const struct doctor_needs *needs,
                        struct doctor_findings *findings)
{
    bool host = d->vendor == VIRTIO_VENDOR;
    bool kernel = needs->port == DOCTOR_PORT_INTERFACE;
    const struct doctor_link *link = &d->link;
    if (link->rx_ring_max == 0 || !(host || kernel))
        return;
    doctor_mark_checked(findings, DOCTOR_RINGS);
    if (host && link->rx_ring_max < RING_WANTED) {
        struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_RINGS, false);
        snprintf(
            found->what, sizeof(found->what),
            "the hypervisor limits the RX ring of %s to %u descriptors, so bursts can be dropped",
            d->interface, link->rx_ring_max);
        snprintf(found->remedy, sizeof(found->remedy),
                 "-device virtio-net-pci,rx_queue_size=1024,...   # qemu option on the hypervisor; "
                 "in libvirt: <driver rx_queue_size='1024'/>");
    } else if (kernel && link->rx_ring < RING_WANTED && link->rx_ring < link->rx_ring_max) {
        struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_RINGS, false);
        snprintf(found->what, sizeof(found->what),
                 "the RX ring of %s has %u of a possible %u descriptors, so bursts can be dropped",
                 d->interface, link->rx_ring, link->rx_ring_max);
        snprintf(found->remedy, sizeof(found->remedy), "apt install ethtool; ethtool -G %s rx %u",
                 d->interface, link->rx_ring_max);
    }
}

/* af_xdp binds one queue per lcore, starting at queue 0. Other queues deliver to the kernel. */
static void check_queues(const struct doctor_device *d, const struct doctor_needs *needs,
                         struct doctor_findings *findings)
{
    if (!needs->af_xdp || d->link.rx_queues == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_QUEUES);
    if (d->link.rx_queues <= (unsigned)needs->lcore_count)
        return;
    const int lcores = needs->lcore_count;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_QUEUES, false);
    snprintf(found->what, sizeof(found->what),
             "the node reads only %d of the %u RX queues of %s (one per lcore); packets on the "
             "other queues go to the kernel",
             lcores, d->link.rx_queues, d->interface);
    snprintf(found->remedy, sizeof(found->remedy),
             "apt install ethtool; ethtool -L %s combined %d   # for a veth pair: ethtool -L PEER "
             "tx %d; ethtool -L %s rx %d",
             d->interface, lcores, lcores, d->interface, lcores);
}

void doctor_check_speed(const struct doctor_device *device, const struct doctor_needs *needs,
                        struct doctor_findings *findings)
{
    check_down(device, needs, findings);
    check_link(device, findings);
    check_pcie(device, findings);
    check_rings(device, needs, findings);
    check_queues(device, needs, findings);
}
