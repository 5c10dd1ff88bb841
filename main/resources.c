#include "resources.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "cgroup_limits.h"
#include "cpu_claims.h"
#include "eal_args.h"
#include "log.h"
#include "port_privileges.h"

static uint64_t memory_limit_bytes = UINT64_MAX;

void resources_check_quota(int lcores)
{
    uint64_t milli_cpus = cgroup_limits_read("").milli_cpus;
    if (milli_cpus < (uint64_t)lcores * 1000)
        log_warning("WARNING: the cgroup's CPU quota (cpu.max) is %.2f CPUs, but lcores is %d. "
                    "Under load the kernel will pause the node: raise the quota or lower lcores",
                    (double)milli_cpus / 1000, lcores);
}

/* Replaces the first CPUs of the machine by free ones. It stays on the same NUMA nodes, which have
 * the NIC and the hugepages. Returns the number of CPUs that are shared. */
static int free_cpus_choose(int claims, const struct eal_machine *machine, int *cpus, int count)
{
    int candidates[EAL_CPUS_MAX], candidate_count = 0;
    bool used[EAL_NODES_MAX] = {0};
    for (int i = 0; i < count; i++)
        used[eal_node_of_cpu(cpus[i])] = true;
    for (int i = 0; i < machine->cpu_count; i++)
        if (used[eal_node_of_cpu(machine->cpu[i])])
            candidates[candidate_count++] = machine->cpu[i];
    return cpu_claims_choose(claims, candidates, candidate_count, cpus, count);
}

const char *resources_claim_cpus(const char *lcores, const char *nic)
{
    static struct eal_machine machine;
    static char list[EAL_LCORES_MAX * sizeof("1023-1023,")];
    int cpus[EAL_LCORES_MAX], shared = 0;
    eal_machine_look(&machine, nic);
    int count = eal_lcores_parse(lcores, &machine, cpus, (char[EAL_ERROR_SIZE]){0});
    int claims = cpu_claims_open();
    resources_check_quota(count);
    if (count > 0 && count <= machine.cpu_count && strpbrk(lcores, ",-") == NULL) {
        shared = free_cpus_choose(claims, &machine, cpus, count);
        for (int i = 0, len = 0; i < count; i++)
            len += snprintf(list + len, sizeof(list) - (size_t)len, "%s%d-%d", i == 0 ? "" : ",",
                            cpus[i], cpus[i]);
        lcores = list;
    } else {
        for (int i = 0; i < count; i++)
            shared += !cpu_claims_take(claims, cpus[i]);
    }
    if (shared > 0)
        log_warning("Another slotwire node uses the CPU of %d of this node's %d lcores, which "
                    "raises latency: give each node its own CPUs with the lcores directive",
                    shared, count);
    return lcores;
}

bool resources_drop_claimed_cpus(cpu_set_t *cpus)
{
    int claims = cpu_claims_open();
    for (int cpu = 0; cpu < CPU_SETSIZE; cpu++)
        if (CPU_ISSET(cpu, cpus) && !cpu_claims_is_free(claims, cpu))
            CPU_CLR(cpu, cpus);
    if (claims >= 0)
        close(claims);
    return CPU_COUNT(cpus) > 0;
}

void resources_check_maxmemory(uint64_t maxmemory_bytes)
{
    static uint64_t checked_bytes = UINT64_MAX;
    if (maxmemory_bytes == checked_bytes)
        return;
    checked_bytes = maxmemory_bytes;
    uint64_t machine_bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    struct cgroup_limits cgroup = cgroup_limits_read("");
    bool limited = cgroup.memory_bytes < machine_bytes;
    bool throttles = limited && cgroup.memory_throttles;
    uint64_t bytes = limited ? cgroup.memory_bytes : machine_bytes;
    memory_limit_bytes = bytes;
    const char *limit = throttles ? "the cgroup's memory.high" : "the cgroup's memory.max";
    /* Client, replication and packet buffers are not counted in maxmemory. */
    bool fits = maxmemory_bytes == 0 ? !limited : maxmemory_bytes <= bytes / 10 * 9;
    if (!fits)
        log_warning("WARNING: maxmemory (%" PRIu64 " MB%s) does not fit %s (%" PRIu64 " MB), so "
                    "the kernel may %s the node: set maxmemory to about %" PRIu64 "mb",
                    maxmemory_bytes >> 20, maxmemory_bytes == 0 ? ", no limit" : "",
                    limited ? limit : "the machine's memory", bytes >> 20,
                    throttles ? "throttle" : "kill", (bytes >> 20) * 2 / 3);
}

uint64_t resources_memory_bytes(void)
{
    return memory_limit_bytes;
}

void resources_print_capabilities(const char *nic, uint16_t mtu)
{
    struct port_spec spec;
    char text[EAL_ERROR_SIZE];
    if (nic[0] == '\0' || !port_spec_parse(nic, &spec, text))
        return;
    uint64_t missing = port_privileges_missing(&spec, mtu);
    if (missing == 0)
        return;
    port_privileges_explain(&spec, mtu, missing, text, sizeof(text));
    printf("The current user cannot open this port: %s.\n", text);
}
