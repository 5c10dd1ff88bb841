/* Finds the DPDK drivers in this executable and the NICs that they support. Each driver embeds a
 * PMD info string, which dpdk-pmdinfo.py also reads:
 *   PMD_INFO_STRING= {"name": "net_ena", "kmod": "* igb_uio | vfio-pci", "pci_ids": [[7439, 60448,
 *   65535, 65535]]}
 * No table here has to be kept in sync with the linked drivers. Read-only. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "doctor_files.h"

struct doctor_driver {
    char name[32];        /* "": none */
    char kernel_side[80]; /* compatible kernel drivers: "igb_uio | vfio-pci" */
    char arguments[512];  /* declared device arguments: "speed=<int> …" */
    bool shares;          /* bifurcated driver: the NIC keeps its kernel driver */
};

struct doctor_program {
    const char *image;
    size_t size;
};

/* Maps proc/self/exe under files->root. On failure the program is empty. */
void doctor_program_open(const struct doctor_files *files, struct doctor_program *program);
void doctor_program_close(struct doctor_program *program);
/* Returns false if the executable could not be read or has no PMD info strings, as when
 * /proc/self/exe is the dynamic loader or a packed executable. */
bool doctor_program_has_drivers(const struct doctor_program *program);
/* Finds the driver for a PCI ID. driver->name is "" if there is none. */
void doctor_driver_find(const struct doctor_program *program, uint16_t vendor, uint16_t device,
                        struct doctor_driver *driver);
/* Finds a driver by name. driver->name is "" if there is none. */
void doctor_driver_named(const struct doctor_program *program, const char *name,
                         struct doctor_driver *driver);
/* Returns true if the DPDK driver can use a NIC that is bound to kernel_driver. */
bool doctor_driver_takes(const struct doctor_driver *driver, const char *kernel_driver);
