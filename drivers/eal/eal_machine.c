/* Probes the CPUs, hugepages and NUMA nodes that are available to EAL. */
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include "check.h"
#include "eal_args.h"
#include "eal_folders.h"
#include "port_device.h"

#define NODE_DIR "/sys/devices/system/node"

int eal_node_of_cpu(int cpu)
{
    char path[64];
    for (int node = 0; node < EAL_NODES_MAX; node++) {
        snprintf(path, sizeof(path), NODE_DIR "/node%d/cpu%d", node, cpu);
        if (access(path, F_OK) == 0)
            return node;
    }
    return 0;
}

/* CPUs reserved by isolcpus are missing from the inherited affinity mask but may still be used. To
 * find them, request all CPUs: the kernel grants those in our cpuset. */
static void machine_cpus(struct eal_machine *machine)
{
    cpu_set_t inherited, requested, allowed;
    CHECK(sched_getaffinity(0, sizeof(inherited), &inherited) == 0);
    allowed = inherited;
    memset(&requested, 0xff, sizeof(requested));
    if (sched_setaffinity(0, sizeof(requested), &requested) == 0) {
        CHECK(sched_getaffinity(0, sizeof(allowed), &allowed) == 0);
        sched_setaffinity(0, sizeof(inherited), &inherited);
    }
    for (int cpu = 0; cpu < EAL_CPUS_MAX && cpu < CPU_SETSIZE; cpu++) {
        if (CPU_ISSET(cpu, &inherited))
            machine->cpu[machine->cpu_count++] = cpu;
        else if (CPU_ISSET(cpu, &allowed))
            machine->apart[machine->apart_count++] = cpu;
    }
}

void eal_machine_look(struct eal_machine *machine, const char *nic)
{
    static const struct doctor_files files = {.root = ""};
    struct doctor_machine has;
    struct port_spec spec;
    char ignored[PORT_SPEC_ERROR_SIZE];
    memset(machine, 0, sizeof(*machine));
    machine_cpus(machine);
    machine->hugetlbfs_mounted = eal_hugetlbfs_each(NULL, NULL);
    machine->pid = getpid();
    doctor_nodes_probe(&files, &has);
    bool port = port_spec_parse(nic, &spec, ignored);
    eal_nodes_set(machine, &has, port ? port_device_node(&spec) : -1,
                  port && port_kind_get(spec.kind)->vdev == NULL);
    if (port && spec.bond != PORT_BOND_NONE && spec.kind == PORT_KIND_PCI) {
        const struct port_spec second = port_spec_member(&spec, 1);
        eal_nodes_add_device(machine, port_device_node(&second));
    }
}
