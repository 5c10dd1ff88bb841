/* Collects facts about one network device, or about all network devices of the host. */
#pragma once
#include <stdint.h>
#include "doctor_drivers.h"
#include "doctor_files.h"

#define DOCTOR_DEVICES_MAX 64

struct doctor_pcie {
    int lanes, lanes_max; /* 0: unknown */
    int speed, speed_max; /* per lane, in tenths of GT/s */
};

/* A firmware file that the DPDK driver loads into the NIC. */
struct doctor_firmware {
    const char *path;    /* NULL if the NIC needs none, or the file is installed */
    const char *package; /* in Debian's non-free-firmware; NULL if that lacks this version */
};

struct doctor_device {
    char address[DOCTOR_NAME_SIZE]; /* "0000:3b:00.0", a VMBus UUID, or "" for a bare interface */
    char dir[DOCTOR_NAME_SIZE + 32];
    bool present;
    bool network;     /* its device class is network */
    char others[160]; /* if it is not: a list of the host's NICs, or "" */
    bool vmbus;
    uint16_t vendor, model;
    char kernel_driver[32]; /* currently bound; "" if none */
    char interface[16];     /* kernel interface name; "" if none */
    bool down;              /* the interface is administratively down */
    bool routed;            /* the interface carries the host's default route */
    struct doctor_driver driver;
    struct doctor_firmware firmware; /* required, but missing */

    int numa_node;                     /* -1: none, or unknown */
    bool pin;                          /* has a legacy interrupt pin (INTx) */
    bool iommu_group;                  /* is in a real IOMMU group, not a vfio-noiommu one */
    char group_mate[DOCTOR_NAME_SIZE]; /* another device in the group that has a kernel driver */
    bool mate_spare;                   /* group_mate is a NIC without the default route */
    int functions_max;                 /* maximum number of SR-IOV virtual functions */
    struct doctor_pcie pcie;
    int speed_mb; /* link speed in Mb/s; 0: unknown, -1: no carrier */
    struct doctor_link link;
};

struct doctor_devices {
    int count;
    struct doctor_device device[DOCTOR_DEVICES_MAX];
};

/* Probes the device with the given PCI or VMBus address. */
void doctor_device_probe(const struct doctor_files *files, const struct doctor_program *program,
                         const char *address, struct doctor_device *device);
/* Probes all network devices, up to DOCTOR_DEVICES_MAX. */
void doctor_devices_probe(const struct doctor_files *files, const struct doctor_program *program,
                          struct doctor_devices *devices);
/* Probes a kernel interface by name. The interface need not have a device. */
void doctor_interface_probe(const struct doctor_files *files, const struct doctor_devices *devices,
                            const char *interface, struct doctor_device *device);
