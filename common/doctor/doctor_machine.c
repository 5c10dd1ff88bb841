#include "doctor_machine.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CAP_IPC_LOCK_BIT 14

#define WAIVER "/sys/module/vfio/parameters/enable_unsafe_noiommu_mode"

/* Detects vfio's no-IOMMU mode. It is supported if the module parameter exists or the kernel
 * configuration enables it. */
static void probe_noiommu(const struct doctor_files *files, const char *release,
                          struct doctor_machine *m)
{
    static char text[1 << 20]; /* four times the size of a typical kernel config */
    doctor_read(files, text, sizeof(text), WAIVER);
    m->iommu_waived = text[0] == 'Y' || text[0] == '1';
    m->waivable = text[0] != '\0';
    if (!m->waivable && doctor_read(files, text, sizeof(text), "/boot/config-%s", release))
        m->waivable = strstr(text, "\nCONFIG_VFIO_NOIOMMU=y\n") != NULL;
}

static void probe_mounts(const struct doctor_files *files, struct doctor_machine *m)
{
    static char text[1 << 20]; /* container hosts have thousands of mounts */
    doctor_read(files, text, sizeof(text), "/proc/mounts");
    m->hugetlbfs = strstr(text, " hugetlbfs ") != NULL;
}

static void probe_kernel(const struct doctor_files *files, struct doctor_machine *m)
{
    char text[16384], release[128];
    struct doctor_names names;
    doctor_read(files, release, sizeof(release), "/proc/sys/kernel/osrelease");
    release[strcspn(release, "\n")] = '\0';
    if (sscanf(release, "%d.%d", &m->linux_major, &m->linux_minor) != 2)
        m->linux_major = m->linux_minor = 0;
    probe_noiommu(files, release, m);
    doctor_read(files, text, sizeof(text), "/proc/cpuinfo");
    m->intel = strstr(text, "GenuineIntel") != NULL;
    m->virtual = strstr(text, " hypervisor") != NULL;
    doctor_list(files, &names, "/sys/class/iommu");
    m->iommu = names.count > 0;
    m->driverctl = doctor_exists(files, "/usr/sbin/driverctl");
}

static void read_cpus(const struct doctor_files *files, struct doctor_cpus *cpus, const char *path)
{
    char text[4096];
    doctor_read(files, text, sizeof(text), "%s", path);
    doctor_cpus_parse(cpus, text);
}

/* thread_siblings_list, such as "3,19", starts with the first CPU of the core. */
static void probe_cores(const struct doctor_files *files, struct doctor_machine *m)
{
    for (unsigned cpu = 0; cpu < DOCTOR_CPUS_MAX; cpu++) {
        long first = cpu;
        if (doctor_cpus_have(&m->online, cpu))
            first = doctor_read_number(
                files, cpu, "/sys/devices/system/cpu/cpu%u/topology/thread_siblings_list", cpu);
        m->core[cpu] = (uint16_t)(first >= 0 && first < DOCTOR_CPUS_MAX ? first : cpu);
    }
}

static void probe_governors(const struct doctor_files *files, struct doctor_machine *m)
{
    char governor[32];
    for (unsigned cpu = 0; cpu < DOCTOR_CPUS_MAX; cpu++) {
        if (!doctor_cpus_have(&m->online, cpu) ||
            !doctor_read(files, governor, sizeof(governor),
                         "/sys/devices/system/cpu/cpu%u/cpufreq/scaling_governor", cpu))
            continue;
        governor[strcspn(governor, "\n")] = '\0';
        doctor_cpus_add(&m->governed, cpu);
        if (strcmp(governor, "performance") == 0)
            continue;
        doctor_cpus_add(&m->throttled, cpu);
        if (m->governor[0] == '\0')
            memcpy(m->governor, governor, sizeof(governor));
    }
}

/* Returns the steal time in permille, or -1. The first line of /proc/stat has: user, nice, system,
 * idle, iowait, irq, softirq, steal. */
static int probe_stolen(const struct doctor_files *files)
{
    char text[256];
    unsigned long long t[8], all = 0;
    if (!doctor_read(files, text, sizeof(text), "/proc/stat") ||
        sscanf(text, "cpu %llu %llu %llu %llu %llu %llu %llu %llu", &t[0], &t[1], &t[2], &t[3],
               &t[4], &t[5], &t[6], &t[7]) != 8)
        return -1;
    for (int i = 0; i < 8; i++)
        all += t[i];
    return all == 0 ? -1 : (int)(t[7] * 1000 / all);
}

#define ALL_PAGES "/sys/kernel/mm/hugepages"

static size_t read_pages(const struct doctor_files *files, const char *dir, size_t size_kb,
                         const char *what)
{
    long pages =
        doctor_read_number(files, 0, "%s/hugepages-%zukB/%s_hugepages", dir, size_kb, what);
    return pages > 0 ? (size_t)pages : 0;
}

/* Excludes pages that other processes have reserved but not yet faulted in. */
static size_t read_free_pages(const struct doctor_files *files, size_t size_kb)
{
    size_t unused = read_pages(files, ALL_PAGES, size_kb, "free");
    size_t reserved = read_pages(files, ALL_PAGES, size_kb, "resv");
    return unused > reserved ? unused - reserved : 0;
}

/* Returns the hugepage size with the most free memory; the smallest on a tie. */
static size_t probe_page_size(const struct doctor_files *files)
{
    struct doctor_names names;
    size_t best_kb = 0, best_free_kb = 0, size_kb;
    doctor_list(files, &names, ALL_PAGES);
    for (int i = 0; i < names.count; i++) {
        if (sscanf(names.name[i], "hugepages-%zukB", &size_kb) != 1)
            continue;
        size_t free_kb = read_free_pages(files, size_kb) * size_kb;
        bool smaller = free_kb == best_free_kb && size_kb < best_kb;
        if (best_kb == 0 || free_kb > best_free_kb || smaller) {
            best_kb = size_kb;
            best_free_kb = free_kb;
        }
    }
    return best_kb << 10;
}

void doctor_nodes_probe(const struct doctor_files *files, struct doctor_machine *m)
{
    char dir[96];
    memset(m, 0, sizeof(*m));
    read_cpus(files, &m->online, "/sys/devices/system/cpu/online");
    m->page_bytes = probe_page_size(files);
    size_t size_kb = m->page_bytes >> 10, unused = read_free_pages(files, size_kb);
    for (int i = 0; i < DOCTOR_NODES_MAX; i++) {
        struct doctor_node *node = &m->node[i];
        snprintf(dir, sizeof(dir), "/sys/devices/system/node/node%d/cpulist", i);
        if (!doctor_exists(files, "%s", dir))
            continue;
        m->node_count = i + 1;
        read_cpus(files, &node->cpus, dir);
        snprintf(dir, sizeof(dir), "/sys/devices/system/node/node%d/hugepages", i);
        node->pages = read_pages(files, dir, size_kb, "nr");
        node->pages_free = read_pages(files, dir, size_kb, "free");
        if (node->pages_free > unused)
            node->pages_free = unused;
    }
    m->numa = m->node_count > 0;
    if (m->numa)
        return;
    m->node_count = 1;
    m->node[0] = (struct doctor_node){.cpus = m->online,
                                      .pages = read_pages(files, ALL_PAGES, size_kb, "nr"),
                                      .pages_free = unused};
}

/* Reads this process's CPU affinity and memlock limit, which a node started the same way
 * inherits. */
static void probe_process(const struct doctor_files *files, struct doctor_machine *m)
{
    static const char key[] = "Cpus_allowed_list:";
    char text[4096];
    doctor_read(files, text, sizeof(text), "/proc/self/status");
    const char *cpus = strstr(text, key);
    if (cpus != NULL)
        doctor_cpus_parse(&m->given,
                          cpus + sizeof(key) - 1 + strspn(cpus + sizeof(key) - 1, " \t"));
    const char *caps = strstr(text, "CapEff:");
    if (caps == NULL || (strtoull(caps + 7, NULL, 16) >> CAP_IPC_LOCK_BIT & 1) != 0)
        return;
    doctor_read(files, text, sizeof(text), "/proc/self/limits");
    const char *limit = strstr(text, "Max locked memory");
    m->lock_limited = limit != NULL && sscanf(limit + 17, "%zu", &m->lock_bytes) == 1;
}

void doctor_machine_probe(const struct doctor_files *files, struct doctor_machine *machine)
{
    doctor_nodes_probe(files, machine);
    probe_kernel(files, machine);
    probe_mounts(files, machine);
    read_cpus(files, &machine->isolated, "/sys/devices/system/cpu/isolated");
    probe_cores(files, machine);
    probe_governors(files, machine);
    machine->stolen_permille = probe_stolen(files);
    probe_process(files, machine);
}
