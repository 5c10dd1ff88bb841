/* Selects the companion devices that EAL may probe in addition to the node's NIC. Control thread,
 * before EAL starts unless stated otherwise. */
#pragma once

#define EAL_PCI_ADDRESS_SIZE 16
#define EAL_COMPANIONS_MAX 8

/* On Hyper-V, a vmbus device's traffic moves to a ConnectX VF as soon as one with the same MAC
 * exists. Stores the PCI addresses of the ConnectX Ethernet functions in directory
 * (/sys/bus/pci/devices) and returns their number. */
int eal_companions_find(const char *directory,
                        char address[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE]);
/* Like eal_companions_find(), for the port that the `nic` directive names. Any port other than
 * vmbus has no companions: the function then unregisters DPDK's vmbus bus and returns 0. */
int eal_devices_choose(const char *nic, char address[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE]);

struct port_spec;
/* After EAL has started: returns the name of the driver that has claimed a single NIC, or "". */
const char *eal_device_driver(const struct port_spec *spec);
