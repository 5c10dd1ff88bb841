/* What EAL is told: facts about the machine (eal_machine.c), and pure functions from them and the
 * options to arguments (eal_args.c). */
#pragma once
#include <stddef.h>
#include "doctor_machine.h"
#include "eal.h"
#include "eal_devices.h"

#define EAL_CPUS_MAX 1024
#define EAL_NODES_MAX DOCTOR_NODES_MAX
#define EAL_ARGS_MAX 32
#define EAL_ARG_SIZE 16384

struct eal_hugepages {
    size_t all, free;
};

/* What was found on the machine. */
struct eal_machine {
    int cpu_count;
    /* Those that the process was given: ascending, next to the port's device first. */
    int cpu[EAL_CPUS_MAX];
    /* Others that it may run on, when it says so: set apart by isolcpus, or left out by taskset. */
    int apart_count;
    int apart[EAL_CPUS_MAX];
    uint8_t node_of_cpu[EAL_CPUS_MAX];
    size_t hugepage_size_bytes;
    int node_count; /* of NUMA */
    /* Nodes on which DPDK insists to keep data of its own, a bit each: where the control thread
     * runs, if that is one, and where the device is that it opens. */
    uint32_t dpdk_nodes;
    struct eal_hugepages hugepages[EAL_NODES_MAX]; /* of that size, on each */
    bool hugetlbfs_mounted;
    bool runtime_dir_denied; /* see eal_folders_denied() */
    int pid;
    int companion_count; /* for a vmbus port only */
    char companion[EAL_COMPANIONS_MAX][EAL_PCI_ADDRESS_SIZE];
};

/* nic: the port's specification, or "". */
void eal_machine_look(struct eal_machine *machine, const char *nic);
/* 0 where the kernel knows of none. */
int eal_node_of_cpu(int cpu);

/* The NUMA nodes with their hugepages. CPUs of the node near, where the port's device is, go first,
 * so that "lcores 4" takes them; -1: not known. opens: DPDK opens that device, not the kernel. */
void eal_nodes_set(struct eal_machine *machine, const struct doctor_machine *has, int near,
                   bool opens);
/* Reserves DPDK's memory on the NUMA node of a further device. Ignores -1. */
void eal_nodes_add_device(struct eal_machine *machine, int node);
/* "N" or a list of different CPUs "0,2-3" into cpus[EAL_LCORES_MAX]; how many, or 0 with a sentence
 * in err. With N the CPUs that the process was given are taken in turn, from the first again when
 * there are fewer; a list may also name those set apart. */
int eal_lcores_parse(const char *spec, const struct eal_machine *machine, int *cpus,
                     char err[EAL_ERROR_SIZE]);
/* Returns the given CPUs that are not among the lcores' cpus, or all of them if none is left. */
cpu_set_t eal_spare_cpus(const struct eal_machine *machine, const int *cpus, int lcore_count);
/* Bytes of one buffer's data room for frames of that MTU on that kind of port. */
uint16_t eal_data_room_bytes(const char *nic, uint16_t mtu);
/* Replaces the planned packet buffers by fewer that each hold a frame of this MTU, within the same
 * memory. Changes nothing if a frame already fits, or if too few would remain for that many
 * devices. */
void eal_buffers_enlarge(struct eal *eal, uint16_t mtu, int devices, size_t page_bytes);
/* Memory that pools and queues need in pages of that size, whole megabytes. */
size_t eal_memory_bytes(int lcore_count, uint32_t packet_buffers, uint16_t data_room_bytes,
                        size_t page_bytes);
/* The packet buffers of that alone, for all lcores. */
size_t eal_pools_bytes(int lcore_count, uint32_t packet_buffers, uint16_t data_room_bytes,
                       size_t page_bytes);
/* The share of eal->memory_bytes that belongs on that NUMA node, by its lcores; without any, what
 * DPDK needs there. */
size_t eal_node_memory_bytes(const struct eal *eal, int node);
/* All that EAL takes in pages of that size: the sum of these, each in whole pages. */
size_t eal_all_memory_bytes(const struct eal *eal, size_t page_bytes);
/* Whether eal->memory_bytes are to be in hugepages; false with err set when they are wanted and
 * cannot be had. True with err set: the node does without, although somebody has set some aside. */
bool eal_hugepages_choose(const struct eal_options *options, const struct eal_machine *machine,
                          const struct eal *eal, bool *use, char err[EAL_ERROR_SIZE]);
/* How many free buffers of a pool each lcore may keep to itself. */
unsigned eal_pool_cache(int lcore_count, uint32_t packet_buffers);

struct eal_args {
    int count;
    char *value[EAL_ARGS_MAX]; /* into text, NULL-terminated */
    char text[EAL_ARG_SIZE];
    size_t text_len;
};

/* The argument vector. cpus: of the lcores chosen, eal->lcore_count of them. */
void eal_args_build(struct eal_args *args, const struct eal_options *options, const struct eal *eal,
                    const struct eal_machine *machine, const int *cpus);
