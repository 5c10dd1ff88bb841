/* Works around DPDK (22.11 to 25.11) not stopping EAL's interrupt thread during cleanup. */
#pragma once

/* Blocks the interrupt thread permanently, so that it cannot access memory that rte_eal_cleanup()
 * frees. That memory includes the thread's handler list, in which drivers leave entries (a memif
 * server leaves its listener). Call on the control thread just before the cleanup. Waits at most
 * one second for the thread to block. */
void dpdk_intr_halt(void);
