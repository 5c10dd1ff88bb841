/* Connects a shared interface (ADR 56) to the node: its privileged start, the ports that its XDP
 * program takes, and the lcores that follow the kernel's configuration. Control thread.
 *
 * Without a shared interface, all functions except the first do nothing. */
#pragma once
#include <stdio.h>
#include "machine.h"

/* Opens the interface, and drops the capabilities for that. Call it before any thread starts, and
 * after the guard has been forked, which must not keep the program attached. Returns false with the
 * cause in err. */
bool machine_shared_open(struct machine *m, const struct port_spec *spec, unsigned lcore_count,
                         uint32_t lcore_connections, char err[MACHINE_ERROR_SIZE]);
/* Starts to follow the kernel, once the lcores are built. Returns false with the cause in err. */
bool machine_shared_begin(struct machine *m, char err[MACHINE_ERROR_SIZE]);
/* Attaches the XDP program, once. Some drivers restart the link for that, so a start that fails
 * should not get this far. A node that loads its data must be reachable, however, so the tick
 * attaches the program after a short time. */
void machine_shared_attach(struct machine *m);
void machine_shared_tick(struct machine *m, uint64_t now_us);
/* Returns what INFO reports as port_driver, or NULL without a shared interface. Any thread. */
const char *machine_shared_driver(const struct machine *m);
/* Writes the other INFO fields. Any thread. */
void machine_shared_info(const struct machine *m, FILE *out);
/* Gives the XDP program the ports on which the node listens through the kernel. */
void machine_shared_follow_listeners(struct machine *m, const struct control *control);
/* Stops following the kernel. The lcores must have left their loops. */
void machine_shared_halt(struct machine *m);
