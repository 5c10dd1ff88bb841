/* Looks before a port is opened whether the machine has what it needs, so that the commonest
 * mistakes get a sentence that says what to do. What it cannot see, the driver reports. */
#pragma once
#include "port_spec.h"

#define PROBE_ERROR_SIZE 512

/* Waits for a moment while another process has the port, which may be one that was killed: its
 * hugepages are not free before, and EAL takes PCI devices itself. So before EAL starts. Returns
 * false if the port is still in use. */
bool port_await(const struct port_spec *spec);
/* Returns true if another process has the port, or a member of the bond, for itself. */
bool port_is_in_use(const struct port_spec *spec);
/* mtu: the one wanted. A socket path that a dead process left is removed. False: err. */
bool port_probe(const struct port_spec *spec, uint16_t mtu, char err[PROBE_ERROR_SIZE]);
/* Why DPDK cannot open a device that the node is to have for itself, with the commands that help;
 * "" when the machine shows no cause, and for other kinds of ports. memory_bytes and hugepages
 * describe EAL's memory. */
void port_explain(const struct port_spec *spec, size_t memory_bytes, bool hugepages, char *text,
                  size_t size);
/* Whether this program's drivers can know the arguments that the device's driver gets. EAL need not
 * run, nor the device be here. False: err. */
bool port_arguments_check(const struct port_spec *spec, char err[PROBE_ERROR_SIZE]);
/* Whether the kernel has that IPv4 address ("10.0.0.1/24") on that interface. */
bool port_address_shared(const char *interface, const char *ip);
