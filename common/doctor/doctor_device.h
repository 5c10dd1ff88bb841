/* Facts about one network device, and the devices that a machine has. */
#pragma once
#include <stdbool.h>
#include <stdint.h>
#include "doctor_drivers.h"
#include "doctor_files.h"

#define DOCTOR_DEVICES_MAX 64

struct doctor_pcie {
    int lanes, lanes_max; /* 0: unknown */
    int speed, speed_max; /* tenths of GT/s and lane */
};

/* A file that DPDK's driver loads into the card, and where it comes from. */
struct doctor_firmware {
    const char *path;    /* NULL: the card needs none, or has it */
    const char *package; /* of Debian's non-free-firmware; NULL: it has only other versions */
};

struct doctor_device {
    char address[DOCTOR_NAME_SIZE]; /* "0000:3b:00.0"; on VMBus a UUID; "": an interface alone */
    char dir[DOCTOR_NAME_SIZE + 32];
    bool present;
    bool network;     /* by its class */
    char others[160]; /* when it is not: the network cards that there are; "": none */
    bool vmbus;
    uint16_t vendor, model;
    char kernel_driver[32]; /* that has it now; "": none */
    char interface[16];     /* of the kernel; "": none */
    bool down;              /* switched off there */
    bool routed;            /* the machine's default route leads there */
    struct doctor_driver driver;
    struct doctor_firmware firmware; /* the one that is missing */

    int numa_node;                     /* -1: none, or unknown */
    bool pin;                          /* it has an interrupt of the old kind, a wire */
    bool iommu_group;                  /* a real one */
    char group_mate[DOCTOR_NAME_SIZE]; /* another device of it that a kernel's driver holds */
    bool mate_spare;                   /* a network card without the default route */
    int functions_max;                 /* virtual ones that it can have */
    struct doctor_pcie pcie;
    int speed_mb; /* of the link; 0: unknown, -1: it is down */
    struct doctor_link link;
};

struct doctor_devices {
    int count;
    struct doctor_device device[DOCTOR_DEVICES_MAX];
};

/* By its address on PCI or VMBus. */
void doctor_device_probe(const struct doctor_files *files, const struct doctor_program *program,
                         const char *address, struct doctor_device *device);
/* All network devices; of more than there is room for, the first. */
void doctor_devices_probe(const struct doctor_files *files, const struct doctor_program *program,
                          struct doctor_devices *devices);
/* The one that the kernel calls so, which may be an interface without a device. */
void doctor_interface_probe(const struct doctor_files *files, const struct doctor_devices *devices,
                            const char *interface, struct doctor_device *device);
