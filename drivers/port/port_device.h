/* Queries the kernel (sysfs, ethtool) about a port's device. Any thread. */
#pragma once
#include <linux/ethtool.h>
#include <stdint.h>
#include "port_spec.h"

/* Returns the device's NUMA node, or -1 if it is unknown or the port has no device. */
int port_device_node(const struct port_spec *spec);
/* Returns true if the device's kernel driver gives each RX queue its own interrupt. Always true for
 * ports other than PCI. */
bool port_device_wakes(const struct port_spec *spec);
/* Stores the name of the device's kernel driver in name, or "" if there is none. */
void port_device_driver(const struct port_spec *spec, char *name, size_t size);
#define PORT_DEVICE_GROUP_SIZE 48
/* Stores the path of the device's VFIO group, such as "/dev/vfio/12". Returns false if the device
 * is in no IOMMU group. */
bool port_device_group(const struct port_spec *spec, char group[PORT_DEVICE_GROUP_SIZE]);
/* The queue counts of a kernel interface, from ethtool; 1 if the interface does not report them. */
struct port_device_queues {
    int shared;  /* combined RX/TX queues, which af_xdp can use */
    int receive; /* all queues that receive frames */
};
struct port_device_queues port_device_queues(const char *interface);
/* Zero for what a kernel interface does not report. */
struct port_device_facts {
    char driver[32], version[32];
    struct ethtool_channels channels;
    bool lro, hardware_gro;   /* are on */
    uint64_t virtio_features; /* the negotiated VIRTIO_NET_F_ bits */
};
struct port_device_facts port_device_facts(const char *interface);
/* Returns true if the interface merges received segments in software (GRO). */
bool port_device_merges(const char *interface);
/* Returns the link speed of a kernel interface, from ethtool, or 0 if it is unknown. */
uint32_t port_device_speed_mbps(const char *interface);
