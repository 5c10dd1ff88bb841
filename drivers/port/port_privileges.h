/* The capabilities that each port type needs. Control thread. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include "port_spec.h"

/* Returns the capabilities (capabilities.h) that opening the port needs and the process lacks. An
 * interface that is already configured needs fewer. Memory locking is not covered, because it
 * depends on the size of the pools, and neither are devices, whose needs depend on their driver. */
uint64_t port_privileges_missing(const struct port_spec *spec, uint16_t mtu);
/* Writes a message that names all of `missing`, and any way to do without them. */
void port_privileges_explain(const struct port_spec *spec, uint16_t mtu, uint64_t missing,
                             char *text, size_t size);
/* Writes a message that names all that the process lacks to use a device bound to vfio-pci: access
 * to its IOMMU group, and the right to lock EAL's memory. Writes "" if it lacks neither, and for
 * other ports. */
void port_privileges_explain_vfio(const struct port_spec *spec, size_t memory_bytes, char *text,
                                  size_t size);
/* Creates and configures the interface of tap:NAME,persist. Then, unless the process runs as root,
 * drops the network capabilities that the port does not need. Call it before the process has a
 * second thread. Errors are left for the opening of the port to report. */
void port_privileges_reduce(const struct port_spec *spec, uint16_t mtu);
