/* The NUMA placement of the keyspace's memory (ADR 36).
 *
 * Any lcore reads any key, so no node is local to a key. If the lcores are on one NUMA node, the
 * memory prefers that node. Otherwise it is interleaved over the lcores' nodes. Both fall back to
 * other nodes when those are full. A policy that the process has inherited, as from numactl, is
 * left in force, and only the nodes of its cpuset are used.
 *
 * The policy is set before the lcores start, and is read-only afterwards. */
#pragma once
#include <stddef.h>
#include <stdint.h>

#define NUMA_POLICY_TEXT_SIZE 192

/* A set of NUMA nodes has one bit for each. */
struct numa_facts {
    uint64_t lcore_nodes;
    uint64_t allowed_nodes; /* those with memory that the cpuset allows */
    bool inherited;         /* the process has a memory policy */
    int error;              /* errno, if the kernel does not tell */
};

struct numa_policy {
    enum numa_mode {
        NUMA_ONE_NODE, /* there is no choice */
        NUMA_INHERITED,
        NUMA_REFUSED, /* the kernel or a seccomp filter refuses the system calls */
        NUMA_PREFERRED,
        NUMA_INTERLEAVED,
    } mode;
    uint64_t nodes; /* of the last two modes */
    int error;      /* errno, if refused */
};

/* Pure. */
struct numa_policy numa_policy_choose(const struct numa_facts *facts);
/* Returns the facts of this process, except lcore_nodes. Call it before EAL starts: when DPDK
 * allocates hugepages, it replaces the thread's default policy by MPOL_LOCAL. */
struct numa_facts numa_policy_probe(void);
/* Sets the policy for numa_policy_apply(), or NUMA_REFUSED if the kernel rejects it. */
void numa_policy_set(struct numa_policy policy);
/* Applies the policy to a page-aligned mapping that has not been touched. Any thread. */
void numa_policy_apply(void *start, size_t bytes);
/* Returns true if a page may lie on the NUMA node of the thread that first touches it. */
bool numa_policy_follows_first_touch(void);
/* Describes the policy in force, for the startup report. Returns text. */
const char *numa_policy_describe(char text[NUMA_POLICY_TEXT_SIZE]);
