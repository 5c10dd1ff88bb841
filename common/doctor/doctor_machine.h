/* Collects facts about the host as a whole from its files. Values that cannot be read are reported
 * as unknown, never guessed. */
#pragma once
#include <stddef.h>
#include "doctor_cpus.h"
#include "doctor_files.h"

#define DOCTOR_NODES_MAX 32

struct doctor_node {
    struct doctor_cpus cpus;
    size_t pages, pages_free; /* hugepages of doctor_machine.page_bytes */
};

struct doctor_machine {
    int linux_major, linux_minor; /* 0: unknown */
    bool virtual;                 /* the CPU flags report a hypervisor */
    bool intel;
    bool iommu;
    bool iommu_waived; /* vfio's no-IOMMU mode is enabled */
    bool waivable;     /* the kernel supports no-IOMMU mode; Debian's kernels do not */
    bool driverctl;    /* is installed */

    struct doctor_cpus online;
    uint16_t core[DOCTOR_CPUS_MAX]; /* for each CPU, the first CPU of its physical core */
    struct doctor_cpus given;       /* this process's affinity mask */
    struct doctor_cpus isolated;    /* by isolcpus */
    struct doctor_cpus governed;    /* CPUs with a cpufreq governor */
    struct doctor_cpus throttled;   /* those whose governor is not "performance" */
    char governor[32];              /* the governor of the first throttled CPU */
    int stolen_permille;            /* steal time of all CPUs since boot; -1: unknown */
    size_t page_bytes;              /* hugepage size; 0 without kernel support */
    bool hugetlbfs;                 /* a hugetlbfs is mounted */
    bool numa;      /* the kernel reports NUMA nodes; otherwise node[0] has everything */
    int node_count; /* highest NUMA node number plus one */
    struct doctor_node node[DOCTOR_NODES_MAX];
    bool lock_limited; /* this process may lock at most lock_bytes */
    size_t lock_bytes;
};

/* Probes only the online CPUs, NUMA nodes and hugepages. */
void doctor_nodes_probe(const struct doctor_files *files, struct doctor_machine *machine);
/* Probes everything. */
void doctor_machine_probe(const struct doctor_files *files, struct doctor_machine *machine);
