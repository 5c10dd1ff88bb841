/* The CPU and memory limits of the process's cgroup and its ancestors, for cgroup v2 and v1. */
#pragma once
#include <stdint.h>

struct cgroup_limits {
    uint64_t memory_bytes; /* UINT64_MAX: no limit */
    uint64_t milli_cpus;   /* the CPU quota in thousandths of a CPU; UINT64_MAX: no limit */
    bool memory_throttles; /* memory_bytes is memory.high, above which the kernel throttles */
};

/* Reads proc/self/cgroup and sys/fs/cgroup below `root`, which is "" except in tests. A missing or
 * malformed file means no limit. */
struct cgroup_limits cgroup_limits_read(const char *root);
