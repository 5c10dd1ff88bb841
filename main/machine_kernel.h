/* What replaces EAL with `nic kernel` (ADR 38): the lcores are ordinary threads, and the node needs
 * no capability, hugepage or device. Control thread. */
#pragma once
#include <stdio.h>
#include "machine.h"

/* Unless the process runs as root, drops the capabilities that a service unit grants for DPDK
 * ports. Call it before any other thread starts. */
void machine_kernel_drop_capabilities(void);
/* Fills the CPUs and the lcores of m->eal, without starting EAL. Lcores are pinned only if the
 * directive lists their CPUs; the others have cpu -1. Returns false with the reason in err. */
bool machine_kernel_plan(struct machine *m, char err[MACHINE_ERROR_SIZE]);
/* Starts the lcores' threads. Exits the process if the kernel refuses one. */
void machine_kernel_launch(struct machine *m);
/* Waits until every lcore has left its loop. */
void machine_kernel_join(struct machine *m);
/* Writes the startup report. */
void machine_kernel_report(const struct machine *m, FILE *out);
