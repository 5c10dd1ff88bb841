/* Fits the node to the CPUs and the memory that it may use, and logs a warning where the
 * configuration does not fit. Control thread. */
#pragma once
#include <sched.h>
#include <stdint.h>

/* Claims the CPUs for a valid `lcores` directive until the process exits, and returns the value to
 * give to EAL: for a count, a list of CPUs that other nodes do not use, as far as there are any.
 * Warns if the cgroup's CPU quota is too low. Call it once. */
const char *resources_claim_cpus(const char *lcores, const char *nic);
/* Gives only that warning, for lcores that are not pinned. */
void resources_check_quota(int lcores);
/* Removes the CPUs that any node of the host has claimed, including this one. Returns false if none
 * is left. */
bool resources_drop_claimed_cpus(cpu_set_t *cpus);
/* Warns if maxmemory does not fit the cgroup or the machine. Does nothing if the value is the same
 * as in the previous call. */
void resources_check_maxmemory(uint64_t maxmemory_bytes);
/* Returns the memory of the cgroup or the machine, as that function has last read it. */
uint64_t resources_memory_bytes(void);
/* For slotwire doctor: prints a line if this process lacks capabilities that the port needs. It is
 * not a finding, because the service or another user may start the node. */
void resources_print_capabilities(const char *nic, uint16_t mtu);
