#include "eal_args.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "port_spec.h"

#define MB ((size_t)1 << 20)
/* Beside its data room a buffer has struct rte_mbuf, headroom, the pool's header and padding. */
#define BUFFER_OVERHEAD_BYTES 576
/* Rings, queues, hash tables, telemetry; and per lcore descriptor rings and GSO's small pools. */
#define BASE_BYTES (48 * MB)
#define LCORE_BYTES (6 * MB)
/* Drivers' tables of flows, most of all, and the table of ports. */
#define DPDK_NODE_BYTES (8 * MB)
#define DATA_ROOM_DEFAULT 2048
#define FRAME_OVERHEAD_BYTES 22 /* Ethernet header and two VLAN tags */
#define POOL_CACHE_MAX 256
#define RX_PREFIX_BYTES 64 /* as in ethdev_start.c, which would otherwise ask for scattered RX */
#define LARGE_BUFFERS_MIN 4096 /* for each device; with fewer, its rings would shrink */

static void cpus_prefer(struct eal_machine *machine, const struct doctor_cpus *preferred)
{
    int far[EAL_CPUS_MAX], near = 0, rest = 0;
    for (int i = 0; i < machine->cpu_count; i++) {
        if (doctor_cpus_have(preferred, (unsigned)machine->cpu[i]))
            machine->cpu[near++] = machine->cpu[i];
        else
            far[rest++] = machine->cpu[i];
    }
    memcpy(machine->cpu + near, far, (size_t)rest * sizeof(far[0]));
}

/* Of the CPUs that the control thread may have. 0: several, and DPDK takes memory of any. */
static uint32_t control_node(const struct eal_machine *machine, const struct doctor_machine *has)
{
    uint32_t nodes = 0;
    for (int node = 0; node < has->node_count; node++)
        for (int i = 0; i < machine->cpu_count; i++)
            if (doctor_cpus_have(&has->node[node].cpus, (unsigned)machine->cpu[i]))
                nodes |= 1u << node;
    return (nodes & (nodes - 1)) == 0 ? nodes : 0;
}

void eal_nodes_set(struct eal_machine *machine, const struct doctor_machine *has, int near,
                   bool opens)
{
    machine->dpdk_nodes = control_node(machine, has);
    if (opens && near >= 0 && near < has->node_count)
        machine->dpdk_nodes |= 1u << near;
    machine->hugepage_size_bytes = has->page_bytes;
    machine->node_count = has->node_count;
    for (int i = 0; i < has->node_count; i++)
        machine->hugepages[i] =
            (struct eal_hugepages){.all = has->node[i].pages, .free = has->node[i].pages_free};
    for (int node = 0; node < has->node_count; node++)
        for (unsigned cpu = 0; cpu < EAL_CPUS_MAX; cpu++)
            if (doctor_cpus_have(&has->node[node].cpus, cpu))
                machine->node_of_cpu[cpu] = (uint8_t)node;
    if (near >= 0 && near < has->node_count)
        cpus_prefer(machine, &has->node[near].cpus);
}

void eal_nodes_add_device(struct eal_machine *machine, int node)
{
    if (node >= 0 && node < machine->node_count)
        machine->dpdk_nodes |= 1u << node;
}

static bool cpu_named(const int *cpus, int count, long cpu)
{
    for (int i = 0; i < count; i++)
        if (cpus[i] == cpu)
            return true;
    return false;
}

static bool cpu_allowed(const struct eal_machine *machine, long cpu)
{
    return cpu_named(machine->cpu, machine->cpu_count, cpu) ||
           cpu_named(machine->apart, machine->apart_count, cpu);
}

static int cpu_list_fail(const char *spec, char *err, const char *why)
{
    snprintf(err, EAL_ERROR_SIZE,
             "lcores \"%.100s\": %s (use a count, or a CPU list such as \"0,2-3\")", spec, why);
    return 0;
}

/* cpu is none of those that may be named. */
static int cpu_refuse(const char *spec, const struct eal_machine *machine, long cpu, char *err)
{
    struct doctor_cpus allowed = {0};
    char list[DOCTOR_CPUS_TEXT], why[DOCTOR_CPUS_TEXT + 64];
    for (int i = 0; i < machine->cpu_count; i++)
        doctor_cpus_add(&allowed, (unsigned)machine->cpu[i]);
    for (int i = 0; i < machine->apart_count; i++)
        doctor_cpus_add(&allowed, (unsigned)machine->apart[i]);
    snprintf(why, sizeof(why), "this process may run on CPUs %s, not on %ld",
             doctor_cpus_write(&allowed, list), cpu);
    return cpu_list_fail(spec, err, why);
}

static int cpu_list_parse(const char *spec, const struct eal_machine *machine, int *cpus, char *err)
{
    int count = 0;
    const char *p = spec;
    for (;;) {
        char *end;
        if (*p < '0' || *p > '9')
            return cpu_list_fail(spec, err, "a CPU number is missing");
        long first = strtol(p, &end, 10);
        long last = first;
        if (*end == '-') {
            p = end + 1;
            if (*p < '0' || *p > '9')
                return cpu_list_fail(spec, err, "a CPU number is missing");
            last = strtol(p, &end, 10);
        }
        if (first > last || last >= EAL_CPUS_MAX)
            return cpu_list_fail(spec, err, "a range is reversed or too large");
        for (long cpu = first; cpu <= last; cpu++) {
            if (count == EAL_LCORES_MAX)
                return cpu_list_fail(spec, err, "more than 62 lcores");
            if (!cpu_allowed(machine, cpu))
                return cpu_refuse(spec, machine, cpu, err);
            if (cpu_named(cpus, count, cpu))
                return cpu_list_fail(spec, err, "a CPU is named twice");
            cpus[count++] = (int)cpu;
        }
        if (*end == '\0')
            return count;
        if (*end != ',')
            return cpu_list_fail(spec, err, "invalid syntax");
        p = end + 1;
    }
}

int eal_lcores_parse(const char *spec, const struct eal_machine *machine, int *cpus,
                     char err[EAL_ERROR_SIZE])
{
    CHECK(machine->cpu_count > 0);
    if (strpbrk(spec, ",-") != NULL)
        return cpu_list_parse(spec, machine, cpus, err);
    char *end;
    long count = strtol(spec, &end, 10);
    if (*spec < '0' || *spec > '9' || *end != '\0')
        return cpu_list_fail(spec, err, "invalid syntax");
    if (count < 1 || count > EAL_LCORES_MAX)
        return cpu_list_fail(spec, err, "must be 1 to 62 lcores");
    for (int i = 0; i < count; i++)
        cpus[i] = machine->cpu[i % machine->cpu_count];
    return (int)count;
}

cpu_set_t eal_spare_cpus(const struct eal_machine *machine, const int *cpus, int lcore_count)
{
    cpu_set_t given, spare;
    CPU_ZERO(&given);
    for (int i = 0; i < machine->cpu_count; i++)
        CPU_SET(machine->cpu[i], &given);
    spare = given;
    for (int i = 0; i < lcore_count; i++)
        CPU_CLR(cpus[i], &spare);
    return CPU_COUNT(&spare) > 0 ? spare : given;
}

uint16_t eal_data_room_bytes(const char *nic, uint16_t mtu)
{
    struct port_spec spec;
    char err[PORT_SPEC_ERROR_SIZE];
    unsigned frame = (unsigned)mtu + FRAME_OVERHEAD_BYTES;
    if (frame <= DATA_ROOM_DEFAULT)
        return DATA_ROOM_DEFAULT;
    bool known = port_spec_parse(nic, &spec, err);
    /* Ports that scatter a frame over several buffers do not need large ones. */
    if (known && port_kind_get(spec.kind)->scatters)
        return DATA_ROOM_DEFAULT;
    /* The driver copies whatever stands in a slot of its ring, unasked. */
    if (known && spec.kind == PORT_KIND_AF_PACKET)
        return (uint16_t)port_spec_ring_frame_bytes(mtu);
    return (uint16_t)((frame + 63) & ~63u);
}

/* A pool lets no buffer cross a page: of small pages, one buffer may take a whole one. The last
 * page is shared with the next pool. */
static size_t pool_bytes(uint32_t buffers, uint16_t data_room_bytes, size_t page_bytes)
{
    size_t buffer_bytes = data_room_bytes + (size_t)BUFFER_OVERHEAD_BYTES;
    size_t per_page = page_bytes / buffer_bytes;
    if (per_page == 0)
        return buffers * ((buffer_bytes + page_bytes - 1) / page_bytes * page_bytes);
    return buffers / per_page * page_bytes + (buffers % per_page + 1) * buffer_bytes;
}

void eal_buffers_enlarge(struct eal *eal, uint16_t mtu, int devices, size_t page_bytes)
{
    uint16_t room = (uint16_t)((RX_PREFIX_BYTES + FRAME_OVERHEAD_BYTES + mtu + 63u) & ~63u);
    if (room <= eal->data_room_bytes)
        return;
    size_t planned = pool_bytes(eal->packet_buffers, eal->data_room_bytes, page_bytes);
    uint32_t count = eal->packet_buffers;
    while (count > 0 && pool_bytes(count, room, page_bytes) > planned)
        count--;
    if (count < LARGE_BUFFERS_MIN * (uint32_t)devices)
        return;
    eal->packet_buffers = count;
    eal->data_room_bytes = room;
}

static size_t whole_megabytes(size_t bytes)
{
    return (bytes + MB - 1) / MB * MB;
}

size_t eal_pools_bytes(int lcore_count, uint32_t packet_buffers, uint16_t data_room_bytes,
                       size_t page_bytes)
{
    return whole_megabytes((size_t)lcore_count *
                           pool_bytes(packet_buffers, data_room_bytes, page_bytes));
}

size_t eal_memory_bytes(int lcore_count, uint32_t packet_buffers, uint16_t data_room_bytes,
                        size_t page_bytes)
{
    size_t pool = pool_bytes(packet_buffers, data_room_bytes, page_bytes);
    return whole_megabytes(BASE_BYTES + (size_t)lcore_count * (pool + LCORE_BYTES));
}

/* An lcore's cache holds one and a half times its size. All caches together, which may belong to
 * lcores that only free these buffers, hold a quarter of the pool at most. */
unsigned eal_pool_cache(int lcore_count, uint32_t packet_buffers)
{
    uint32_t cache = packet_buffers / (6 * (uint32_t)lcore_count);
    return cache < POOL_CACHE_MAX ? cache : POOL_CACHE_MAX;
}

/* An equal share for each lcore, where its CPU is, in whole megabytes. */
size_t eal_node_memory_bytes(const struct eal *eal, int node)
{
    size_t lcores = 0;
    for (int i = 0; i < eal->lcore_count; i++)
        lcores += eal->lcore[i].numa_node == node;
    if (lcores == 0)
        return eal->dpdk_nodes >> node & 1 ? DPDK_NODE_BYTES : 0;
    return whole_megabytes(eal->memory_bytes * lcores / (size_t)eal->lcore_count);
}

size_t eal_all_memory_bytes(const struct eal *eal, size_t page_bytes)
{
    size_t pages = 0;
    for (int node = 0; node < EAL_NODES_MAX; node++)
        pages += (eal_node_memory_bytes(eal, node) + page_bytes - 1) / page_bytes;
    return pages * page_bytes;
}

/* The first NUMA node with fewer free pages than wanted there; -1: none. */
static int node_short_of_pages(const struct eal_machine *machine, const struct eal *eal,
                               size_t *wanted)
{
    size_t page = machine->hugepage_size_bytes;
    for (int node = 0; node < EAL_NODES_MAX; node++) {
        *wanted = (eal_node_memory_bytes(eal, node) + page - 1) / page;
        if (machine->hugepages[node].free < *wanted)
            return node;
    }
    return -1;
}

static void tell_missing_pages(const struct eal_options *options, const struct eal_machine *machine,
                               int node, size_t wanted, char err[EAL_ERROR_SIZE])
{
    const struct eal_hugepages *has = &machine->hugepages[node];
    bool yes = options->hugepages == HUGEPAGES_YES;
    const char *wish = yes ? "hugepages yes" : "hugepages auto";
    const char *instead = yes ? "hugepages auto" : "hugepages no";
    char place[32] = "", folder[64] = "/sys/kernel/mm/hugepages";
    if (options->capture_secondary) {
        wish = "capture-secondary yes";
        instead = "capture-secondary no";
    }
    if (machine->node_count > 1) {
        snprintf(place, sizeof(place), " on NUMA node %d", node);
        snprintf(folder, sizeof(folder), "/sys/devices/system/node/node%d/hugepages", node);
    }
    snprintf(err, EAL_ERROR_SIZE,
             "%s: %zu free pages of %zu kB are needed%s and there are %zu; as root: "
             "echo %zu > %s/hugepages-%zukB/nr_hugepages, or lower packet-buffers, or set %s",
             wish, wanted, machine->hugepage_size_bytes >> 10, place, has->free,
             has->all + wanted - has->free, folder, machine->hugepage_size_bytes >> 10, instead);
}

static bool has_hugepages(const struct eal_machine *machine)
{
    size_t all = 0;
    for (int node = 0; node < EAL_NODES_MAX; node++)
        all += machine->hugepages[node].all;
    return all > 0;
}

bool eal_hugepages_choose(const struct eal_options *options, const struct eal_machine *machine,
                          const struct eal *eal, bool *use, char err[EAL_ERROR_SIZE])
{
    size_t wanted = 0;
    bool needed = options->hugepages == HUGEPAGES_YES || options->capture_secondary;
    bool any = machine->hugepage_size_bytes != 0;
    int node = any ? node_short_of_pages(machine, eal, &wanted) : 0;
    *use = options->hugepages != HUGEPAGES_NO && any && node < 0;
    if (options->capture_secondary && options->hugepages == HUGEPAGES_NO) {
        snprintf(err, EAL_ERROR_SIZE,
                 "capture-secondary yes shares hugepages with dpdk-dumpcap: set hugepages yes");
        return false;
    }
    if (needed && !any) {
        snprintf(err, EAL_ERROR_SIZE,
                 "%s yes: this kernel does not support hugepages; set it to no",
                 options->capture_secondary ? "capture-secondary" : "hugepages");
        return false;
    }
    if (needed && !*use) {
        tell_missing_pages(options, machine, node, wanted, err);
        return false;
    }
    if (options->capture_secondary && !machine->hugetlbfs_mounted) {
        snprintf(err, EAL_ERROR_SIZE,
                 "capture-secondary yes needs hugetlbfs; as root: mkdir -p /dev/hugepages; "
                 "mount -t hugetlbfs none /dev/hugepages");
        return false;
    }
    err[0] = '\0';
    if (options->hugepages == HUGEPAGES_AUTO && !*use && has_hugepages(machine))
        tell_missing_pages(options, machine, node, wanted, err);
    return true;
}

static void arg_add(struct eal_args *args, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static void arg_add(struct eal_args *args, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    char *at = args->text + args->text_len;
    size_t room = sizeof(args->text) - args->text_len;
    int len = vsnprintf(at, room, format, list);
    va_end(list);
    CHECK(len >= 0 && (size_t)len < room);
    CHECK(args->count < EAL_ARGS_MAX - 1);
    args->value[args->count++] = at;
    args->value[args->count] = NULL;
    args->text_len += (size_t)len + 1;
}

/* DPDK starts its own threads on the CPUs of its main lcore. If those are all on one NUMA node, it
 * also requires hugepages there. Rather than that, it is given all CPUs, and beside_confine() moves
 * the threads afterwards. */
static cpu_set_t main_lcore_cpus(const struct eal *eal, const struct eal_machine *machine,
                                 const int *cpus)
{
    cpu_set_t spare = eal_spare_cpus(machine, cpus, eal->lcore_count);
    for (int cpu = 0; cpu < EAL_CPUS_MAX; cpu++)
        if (CPU_ISSET(cpu, &spare) && eal_node_memory_bytes(eal, machine->node_of_cpu[cpu]) > 0)
            return spare;
    return eal_spare_cpus(machine, cpus, 0);
}

/* Lcore 0 is the control thread; 1 ... are the node's lcores. */
static void args_lcores(struct eal_args *args, const struct eal *eal,
                        const struct eal_machine *machine, const int *cpus)
{
    char map[EAL_ARG_SIZE / 2];
    size_t len = 0;
    cpu_set_t control = main_lcore_cpus(eal, machine, cpus);
    for (int i = 0; i < machine->cpu_count; i++)
        if (CPU_ISSET(machine->cpu[i], &control))
            len += (size_t)snprintf(map + len, sizeof(map) - len, "%s%d", len == 0 ? "0@(" : ",",
                                    machine->cpu[i]);
    len += (size_t)snprintf(map + len, sizeof(map) - len, ")");
    for (int i = 0; i < eal->lcore_count; i++)
        len += (size_t)snprintf(map + len, sizeof(map) - len, ",%d@%d", i + 1, cpus[i]);
    CHECK(len < sizeof(map));
    arg_add(args, "--lcores=%s", map);
    arg_add(args, "--main-lcore=0");
}

/* EAL itself would take the lcores' numbers for CPU numbers. It takes this with hugepages only. */
static void args_node_memory(struct eal_args *args, const struct eal *eal)
{
    char list[EAL_NODES_MAX * 12];
    size_t len = 0;
    int last = 0;
    for (int node = 0; node < EAL_NODES_MAX; node++)
        last = eal_node_memory_bytes(eal, node) > 0 ? node : last;
    for (int node = 0; node <= last; node++)
        len += (size_t)snprintf(list + len, sizeof(list) - len, "%s%zu", node == 0 ? "" : ",",
                                eal_node_memory_bytes(eal, node) / MB);
    CHECK(len < sizeof(list));
    arg_add(args, "--socket-mem=%s", list);
}

/* Nobody else's. */
static void args_devices(struct eal_args *args, const struct port_spec *nic,
                         const struct eal_machine *machine)
{
    bool of_machine = nic->target[0] != '\0' && port_kind_get(nic->kind)->vdev == NULL;
    for (int i = 0; of_machine && i < port_spec_member_count(nic); i++) {
        const struct port_spec one = port_spec_member(nic, i);
        arg_add(args, "-a");
        arg_add(args, "%s%s%s", one.target, one.args[0] == '\0' ? "" : ",", one.args);
    }
    for (int i = 0; i < machine->companion_count; i++) {
        arg_add(args, "-a");
        arg_add(args, "%s", machine->companion[i]);
    }
    if (nic->kind != PORT_KIND_PCI && machine->companion_count == 0)
        arg_add(args, "--no-pci");
    if (!of_machine)
        arg_add(args, "--iova-mode=va");
    /* This bus has parts of cards, all or those named: none. */
    arg_add(args, "-a");
    arg_add(args, "auxiliary:");
}

void eal_args_build(struct eal_args *args, const struct eal_options *options, const struct eal *eal,
                    const struct eal_machine *machine, const int *cpus)
{
    struct port_spec spec;
    char ignored[PORT_SPEC_ERROR_SIZE];
    memset(args, 0, sizeof(*args));
    arg_add(args, "slotwire");
    args_lcores(args, eal, machine, cpus);
    arg_add(args, "--file-prefix=%s", eal->file_prefix);
    if (eal->hugepages) {
        args_node_memory(args, eal);
    } else {
        arg_add(args, "-m");
        arg_add(args, "%zu", eal->memory_bytes / MB);
        /* --no-huge refuses --in-memory; --no-shconf keeps processes apart just as well. */
        arg_add(args, "--no-huge");
        arg_add(args, "--no-shconf");
    }
    if (eal->hugepages && !options->capture_secondary) {
        arg_add(args, "--in-memory");
        arg_add(args, "--single-file-segments");
    }
    /* Without a runtime directory, all processes would share one telemetry socket in /tmp, and EAL
     * fails if that exists. */
    if (machine->runtime_dir_denied)
        arg_add(args, "--no-telemetry");
    if (!port_spec_parse(options->nic, &spec, ignored))
        memset(&spec, 0, sizeof(spec));
    args_devices(args, &spec, machine);
    arg_add(args, "--log-level=*:warning");
}
