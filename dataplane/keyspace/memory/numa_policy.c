#include "numa_policy.h"
#include <errno.h>
#include <numaif.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define KERNEL_NODES_MAX 1024UL /* get_mempolicy() rejects a mask that cannot hold all nodes */

static struct numa_policy current;

static bool is_single(uint64_t nodes)
{
    return (nodes & (nodes - 1)) == 0;
}

struct numa_policy numa_policy_choose(const struct numa_facts *facts)
{
    if (facts->error != 0)
        return (struct numa_policy){.mode = NUMA_REFUSED, .error = facts->error};
    if (facts->inherited)
        return (struct numa_policy){.mode = NUMA_INHERITED};
    if (is_single(facts->allowed_nodes))
        return (struct numa_policy){.mode = NUMA_ONE_NODE};
    uint64_t nodes = facts->lcore_nodes & facts->allowed_nodes;
    if (nodes == 0) /* all memory is remote */
        nodes = facts->allowed_nodes;
    return (struct numa_policy){.mode = is_single(nodes) ? NUMA_PREFERRED : NUMA_INTERLEAVED,
                                .nodes = nodes};
}

struct numa_facts numa_policy_probe(void)
{
    uint64_t allowed[KERNEL_NODES_MAX / 64] = {0};
    int mode = MPOL_DEFAULT;
    if (get_mempolicy(&mode, nullptr, 0, nullptr, 0) != 0 ||
        get_mempolicy(nullptr, allowed, KERNEL_NODES_MAX, nullptr, MPOL_F_MEMS_ALLOWED) != 0)
        return (struct numa_facts){.error = errno};
    return (struct numa_facts){.allowed_nodes = allowed[0], .inherited = mode != MPOL_DEFAULT};
}

/* Returns false, with errno set, if the kernel refuses. */
static bool bind_range(void *start, size_t bytes)
{
    if (current.mode != NUMA_PREFERRED && current.mode != NUMA_INTERLEAVED)
        return true;
    int mode = current.mode == NUMA_PREFERRED ? MPOL_PREFERRED : MPOL_INTERLEAVE;
    /* The kernel reads one bit less than it is told. */
    return mbind(start, bytes, mode, &current.nodes, 64 + 1, 0) == 0;
}

void numa_policy_set(struct numa_policy policy)
{
    size_t bytes = (size_t)sysconf(_SC_PAGESIZE);
    current = policy;
    void *page = mmap(NULL, bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED)
        return;
    if (!bind_range(page, bytes))
        current = (struct numa_policy){.mode = NUMA_REFUSED, .error = errno};
    munmap(page, bytes);
}

void numa_policy_apply(void *start, size_t bytes)
{
    (void)bind_range(start, bytes); /* the memory is usable anyway */
}

bool numa_policy_follows_first_touch(void)
{
    return current.mode == NUMA_INHERITED || current.mode == NUMA_REFUSED;
}

const char *numa_policy_describe(char text[NUMA_POLICY_TEXT_SIZE])
{
    static const char *const modes[] = {
        [NUMA_ONE_NODE] = "on the only available NUMA node",
        [NUMA_INHERITED] = "placed by the NUMA policy that the process has inherited",
        [NUMA_REFUSED] = "placed by the kernel, because no NUMA policy can be set:",
        [NUMA_PREFERRED] = "preferably on NUMA node",
        [NUMA_INTERLEAVED] = "interleaved over NUMA nodes",
    };
    int len = snprintf(text, NUMA_POLICY_TEXT_SIZE, "%s", modes[current.mode]);
    if (current.mode == NUMA_REFUSED)
        snprintf(text + len, (size_t)(NUMA_POLICY_TEXT_SIZE - len), " %s", strerror(current.error));
    char separator = ' ';
    for (unsigned node = 0; node < 64 && len < NUMA_POLICY_TEXT_SIZE; node++) {
        if (!(current.nodes >> node & 1))
            continue;
        len += snprintf(text + len, (size_t)(NUMA_POLICY_TEXT_SIZE - len), "%c%u", separator, node);
        separator = ',';
    }
    return text;
}
