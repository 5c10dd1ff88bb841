/* Facts about a machine as a whole, read from its files. What cannot be read is said to be unknown,
 * never guessed. */
#pragma once
#include <stdbool.h>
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
    bool virtual;                 /* a hypervisor says that it is there */
    bool intel;
    bool iommu;
    bool iommu_waived; /* vfio may do without */
    bool waivable;     /* it could be told so: Debian's kernels cannot, others can */
    bool driverctl;    /* is installed */

    struct doctor_cpus online;
    uint16_t core[DOCTOR_CPUS_MAX]; /* of each, the first CPU of the same core */
    struct doctor_cpus given;       /* to this process */
    struct doctor_cpus isolated;    /* by isolcpus */
    struct doctor_cpus governed;    /* whose frequency a governor chooses */
    struct doctor_cpus throttled; /* of these, the ones with another governor than "performance" */
    char governor[32];            /* the first such */
    int stolen_permille;          /* of all CPUs' time since the start; -1: unknown */
    size_t page_bytes;            /* of hugepages, 0: the kernel has none */
    bool hugetlbfs;               /* a file system with them is mounted */
    bool numa;                    /* the kernel knows of nodes; otherwise all is on one */
    int node_count;               /* the highest and one */
    struct doctor_node node[DOCTOR_NODES_MAX];
    bool lock_limited; /* this process may lock only that much memory */
    size_t lock_bytes;
};

/* Its NUMA nodes and hugepages alone. */
void doctor_nodes_probe(const struct doctor_files *files, struct doctor_machine *machine);
/* And all the rest. */
void doctor_machine_probe(const struct doctor_files *files, struct doctor_machine *machine);
