/* EAL: DPDK's process-wide set-up, from the node's configuration. One per process, never restarted.
 *
 * The calling thread becomes the control thread: EAL's main lcore, which runs on the spare CPUs.
 * The workers are the node's lcores, index 0 ... lcore_count - 1, each bound to one CPU; several
 * may share one. Everything here belongs to the control thread. DPDK's own messages go to the
 * node's log. */
#pragma once
#include <sched.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include "config.h"

struct rte_mempool;

#define EAL_LCORES_MAX 62
#define EAL_ERROR_SIZE 512

struct eal_options {
    const char *nic;    /* the port's specification: decides about devices and buffer sizes */
    const char *lcores; /* "2": that many, sharing CPUs if need be; "0,2-3" or "1-1": one per CPU */
    int hugepages;      /* HUGEPAGES_AUTO, _YES, _NO */
    uint32_t packet_buffers; /* per lcore */
    uint16_t mtu;
    bool capture_secondary;  /* share memory with secondary processes (dpdk-dumpcap) */
    const char *file_prefix; /* "": one of its own per process */
    bool relay;              /* for port_relay.h: no telemetry, and no waiting for the port */
};

struct eal_lcore {
    unsigned lcore_id; /* DPDK's */
    int cpu;
    int numa_node;
    struct rte_mempool *pool; /* packet_buffers buffers, on the lcore's NUMA node */
};

struct eal {
    int lcore_count;
    struct eal_lcore lcore[EAL_LCORES_MAX];
    /* The CPUs that the process was given, and those of them that have no lcore. If all have one,
     * all count as spare. */
    cpu_set_t given_cpus, spare_cpus;
    bool capture_secondary;
    bool hugepages;          /* what auto came to */
    bool physical_addresses; /* devices use them for DMA, which needs hugepages */
    size_t hugepage_size_bytes;
    size_t memory_bytes; /* asked of EAL for pools and queues */
    uint32_t dpdk_nodes; /* as in struct eal_machine */
    uint32_t packet_buffers;
    uint16_t data_room_bytes; /* of one buffer, without the headroom */
    /* Why "hugepages auto" uses small pages. Empty if it does not, or if no hugepages exist. */
    char small_pages_cause[EAL_ERROR_SIZE];
    char file_prefix[64];
    char complaint[256]; /* of DPDK while it started, when it did: a card that it could not take */
};

struct eal_options eal_options_from(const struct config *config);

/* Starts EAL, checks the lcores, makes the pools. False: err says what is missing and what to do;
 * the process cannot try again. */
bool eal_start(const struct eal_options *options, struct eal *eal, char err[EAL_ERROR_SIZE]);
/* How many lcores the directive gives on this machine; 0: err. Any time, also without EAL. */
int eal_lcores_check(const char *lcores, char err[EAL_ERROR_SIZE]);
/* The directive's value can be EAL's; false: err. */
bool eal_prefix_check(const char *prefix, char err[EAL_ERROR_SIZE]);
/* The process leaves while it starts, on another thread: removes EAL's folder, if it is there. */
void eal_abandon(void);
/* Makes eal_stop() leave the devices to the kernel, because one cannot be closed safely. */
void eal_cleanup_skip(void);
/* Runs run(arg) on lcore index, which must be idle. */
void eal_lcore_launch(const struct eal *eal, int index, int (*run)(void *), void *arg);
/* Waits until every lcore's function has returned. */
void eal_lcores_join(const struct eal *eal);
/* Buffers of all pools that are in use now: for baselines. */
uint64_t eal_buffers_used(const struct eal *eal);
/* After the lcores have returned and the ports are closed. */
void eal_stop(struct eal *eal);
