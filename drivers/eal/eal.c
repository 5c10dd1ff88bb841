#include "eal.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <unistd.h>
#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_launch.h>
#include <rte_lcore.h>
#include <rte_mbuf.h>
#include <rte_mempool.h>
#include <rte_pdump.h>
#include "capture_tailqs.h"
#include "check.h"
#include "dpdk_intr.h"
#include "dpdk_log.h"
#include "eal_args.h"
#include "eal_folders.h"
#include "host_lock.h"
#include "log.h"
#include "nic_quirks.h"
#include "port_probe.h"

#define LOCK_WAIT_MS 5000

struct eal_options eal_options_from(const struct config *config)
{
    return (struct eal_options){
        .nic = config->nic,
        .lcores = config->lcores,
        .hugepages = config->hugepages,
        .packet_buffers = (uint32_t)config->packet_buffers,
        .mtu = (uint16_t)config->mtu,
        .capture_secondary = config->capture_secondary,
        .file_prefix = config->file_prefix == NULL ? "" : config->file_prefix,
    };
}

/* The TAP driver takes a free real-time signal to learn of frames; a paused process dies of a full
 * signal queue. With none free it polls, as the lcores do anyway. */
static void signals_ignore(void)
{
    struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction now;
    sigaction(SIGIO, &ignore, NULL);
    /* virtio-user writes to its peer's socket even when the peer has gone. */
    sigaction(SIGPIPE, &ignore, NULL);
    for (int signo = SIGRTMIN; signo <= SIGRTMAX; signo++)
        if (sigaction(signo, NULL, &now) == 0 && now.sa_handler == SIG_DFL)
            sigaction(signo, &ignore, NULL);
}

/* Keeps vector RX with jumbo frames. LRO needs scattered RX in any case. The buffers must fit into
 * the planned memory, because the host may have no more hugepages. */
static void buffers_fit_driver(const struct eal_options *options, struct eal *eal)
{
    struct port_spec nic;
    if (!port_spec_parse(options->nic, &nic, (char[PORT_SPEC_ERROR_SIZE]){0}) ||
        nic.kind != PORT_KIND_PCI || nic.lro)
        return;
    int devices = port_spec_member_count(&nic);
    for (int i = 0; i < devices; i++) {
        const struct port_spec member = port_spec_member(&nic, i);
        struct nic_quirks quirks = {0};
        nic_quirks_add(&quirks, eal_device_driver(&member));
        if (!quirks.scalar_scatter)
            return;
    }
    size_t page_bytes = eal->hugepages ? eal->hugepage_size_bytes : (size_t)sysconf(_SC_PAGESIZE);
    eal_buffers_enlarge(eal, options->mtu, devices, page_bytes);
}

static bool pools_make(struct eal *eal, char err[EAL_ERROR_SIZE])
{
    for (int i = 0; i < eal->lcore_count; i++) {
        char name[32];
        snprintf(name, sizeof(name), "buffers%d", i);
        eal->lcore[i].pool = rte_pktmbuf_pool_create(
            name, eal->packet_buffers, eal_pool_cache(eal->lcore_count, eal->packet_buffers), 0,
            (uint16_t)(RTE_PKTMBUF_HEADROOM + eal->data_room_bytes), eal->lcore[i].numa_node);
        if (eal->lcore[i].pool == NULL) {
            snprintf(err, EAL_ERROR_SIZE,
                     "no memory for %u packet buffers of lcore %d on NUMA node %d (%s): lower "
                     "packet-buffers or lcores%s",
                     eal->packet_buffers, i, eal->lcore[i].numa_node, rte_strerror(rte_errno),
                     eal->hugepages ? ", or free more hugepages of that node" : "");
            return false;
        }
    }
    return true;
}

static void eal_plan(const struct eal_options *options, const struct eal_machine *machine,
                     struct eal *eal, const int *cpus)
{
    eal->capture_secondary = options->capture_secondary;
    eal->packet_buffers = options->packet_buffers;
    eal->data_room_bytes = eal_data_room_bytes(options->nic, options->mtu);
    eal->hugepage_size_bytes = machine->hugepage_size_bytes;
    eal->dpdk_nodes = machine->dpdk_nodes;
    eal->given_cpus = eal_spare_cpus(machine, cpus, 0);
    eal->spare_cpus = eal_spare_cpus(machine, cpus, eal->lcore_count);
    for (int i = 0; i < eal->lcore_count; i++) {
        eal->lcore[i].lcore_id = (unsigned)i + 1;
        eal->lcore[i].cpu = cpus[i];
        eal->lcore[i].numa_node = eal_node_of_cpu(cpus[i]);
    }
    if (options->file_prefix[0] != '\0')
        snprintf(eal->file_prefix, sizeof(eal->file_prefix), "%s", options->file_prefix);
    else
        snprintf(eal->file_prefix, sizeof(eal->file_prefix), EAL_PREFIX "%d", machine->pid);
}

/* The machine's free pages need not be there for this process: a container has a limit of its own,
 * somebody else may be quicker. What EAL cannot get ends it for good, so a file is filled first. */
static bool hugepages_given(size_t size, size_t page_bytes)
{
    unsigned log2_of_page = (unsigned)__builtin_ctzll(page_bytes);
    int fd = memfd_create("hugepages", MFD_CLOEXEC | MFD_HUGETLB | log2_of_page << MAP_HUGE_SHIFT);
    bool given = fd >= 0 && fallocate(fd, 0, 0, (off_t)size) == 0;
    if (fd >= 0)
        close(fd);
    return given;
}

/* How much memory depends on the pages it is in. */
static bool eal_memory_plan(const struct eal_options *options, const struct eal_machine *machine,
                            struct eal *eal, char err[EAL_ERROR_SIZE])
{
    size_t small = (size_t)sysconf(_SC_PAGESIZE);
    size_t huge = machine->hugepage_size_bytes > 0 ? machine->hugepage_size_bytes : small;
    eal->memory_bytes =
        eal_memory_bytes(eal->lcore_count, options->packet_buffers, eal->data_room_bytes, huge);
    if (!eal_hugepages_choose(options, machine, eal, &eal->hugepages, err))
        return false;
    size_t all = eal_all_memory_bytes(eal, huge);
    if (eal->hugepages && !hugepages_given(all, huge)) {
        eal->hugepages = false;
        snprintf(err, EAL_ERROR_SIZE,
                 "hugepages: cannot allocate %zu MB although enough pages are free: raise "
                 "the hugepage limit of the container, if it has one, or set hugepages no",
                 all >> 20);
        if (options->hugepages == HUGEPAGES_YES || options->capture_secondary)
            return false;
    }
    snprintf(eal->small_pages_cause, sizeof(eal->small_pages_cause), "%s", err);
    if (err[0] != '\0')
        log_notice("%s", err);
    if (!eal->hugepages)
        eal->memory_bytes = eal_memory_bytes(eal->lcore_count, options->packet_buffers,
                                             eal->data_room_bytes, small);
    return true;
}

/* The machine may show why it does not work with that device. */
static bool init_explained(const struct eal *eal, const char *nic, char err[EAL_ERROR_SIZE])
{
    char why[EAL_ERROR_SIZE - 160];
    struct port_spec spec;
    if (!port_spec_parse(nic, &spec, (char[PORT_SPEC_ERROR_SIZE]){0}))
        return false;
    port_explain(&spec, eal->memory_bytes, eal->hugepages, why, sizeof(why));
    if (why[0] != '\0')
        snprintf(err, EAL_ERROR_SIZE, "nic %s: %s", nic, why);
    return why[0] != '\0';
}

static bool eal_init(struct eal *eal, struct eal_args *args, const char *nic,
                     char err[EAL_ERROR_SIZE])
{
    dpdk_log_start();
    dpdk_log_collect();
    int done = rte_eal_init(args->count, args->value);
    dpdk_log_collected(eal->complaint, sizeof(eal->complaint));
    if (done >= 0)
        return true;
    if (init_explained(eal, nic, err))
        return false;
    /* Others do not know of our lock, and EAL starts only once in a process. */
    bool taken = eal->hugepages && rte_errno == ENOMEM;
    snprintf(err, EAL_ERROR_SIZE, "EAL initialization failed: %s%s%s%s", rte_strerror(rte_errno),
             eal->complaint[0] == '\0' ? "" : ": ", eal->complaint,
             taken ? ". Another process may have just taken the hugepages: try again" : "");
    return false;
}

bool eal_prefix_check(const char *prefix, char err[EAL_ERROR_SIZE])
{
    if (strpbrk(prefix, "%/ ") == NULL && strlen(prefix) <= 60)
        return true;
    snprintf(err, EAL_ERROR_SIZE, "file-prefix: at most 60 characters, no slash, %% or space");
    return false;
}

/* Of nodes that start at once, each has its hugepages before the next one looks how many are free.
 * Nobody waits long for one that is stopped just then. */
static int hugepages_lock(void)
{
    int fd = host_lock_open();
    for (int waited_ms = 0; fd >= 0 && waited_ms < LOCK_WAIT_MS; waited_ms += 10) {
        if (flock(fd, LOCK_EX | LOCK_NB) == 0)
            break;
        usleep(10000);
    }
    return fd;
}

static bool eal_begin(const struct eal_options *options, struct eal *eal, char err[EAL_ERROR_SIZE])
{
    static struct eal_machine machine;
    static struct eal_args args; /* EAL keeps pointers into it */
    int cpus[EAL_LCORES_MAX];
    (void)eal_hugetlbfs_each(eal_pages_sweep, options->file_prefix);
    eal_machine_look(&machine, options->nic);
    machine.runtime_dir_denied = options->relay || eal_folders_denied();
    machine.companion_count = eal_devices_choose(options->nic, machine.companion);
    eal->lcore_count = eal_lcores_parse(options->lcores, &machine, cpus, err);
    if (eal->lcore_count == 0)
        return false;
    eal_plan(options, &machine, eal, cpus);
    if (!eal_memory_plan(options, &machine, eal, err))
        return false;
    signals_ignore();
    if (options->capture_secondary)
        capture_tailqs_register();
    eal_args_build(&args, options, eal, &machine, cpus);
    return eal_init(eal, &args, options->nic, err);
}

bool eal_start(const struct eal_options *options, struct eal *eal, char err[EAL_ERROR_SIZE])
{
    struct port_spec nic;
    memset(eal, 0, sizeof(*eal));
    if (!eal_prefix_check(options->file_prefix, err))
        return false;
    if (!options->relay && port_spec_parse(options->nic, &nic, (char[PORT_SPEC_ERROR_SIZE]){0}))
        port_await(&nic);
    int lock = options->relay && options->hugepages == HUGEPAGES_NO ? -1 : hugepages_lock();
    bool begun = eal_begin(options, eal, err);
    if (lock >= 0)
        close(lock);
    if (!begun)
        return false;
    eal->physical_addresses = rte_eal_iova_mode() == RTE_IOVA_PA;
    eal_folders_sweep();
    if (options->capture_secondary && rte_pdump_init() != 0) {
        snprintf(err, EAL_ERROR_SIZE, "capture-secondary yes: cannot initialize DPDK's pdump: %s",
                 rte_strerror(rte_errno));
        return false;
    }
    buffers_fit_driver(options, eal);
    return pools_make(eal, err);
}

int eal_lcores_check(const char *lcores, char err[EAL_ERROR_SIZE])
{
    struct eal_machine *machine = malloc(sizeof(*machine));
    int cpus[EAL_LCORES_MAX];
    if (machine == NULL) {
        snprintf(err, EAL_ERROR_SIZE, "lcores: out of memory");
        return 0;
    }
    eal_machine_look(machine, "");
    int count = eal_lcores_parse(lcores, machine, cpus, err);
    free(machine);
    return count;
}

void eal_abandon(void)
{
    const char *folder = rte_eal_get_runtime_dir();
    if (folder != NULL && folder[0] != '\0')
        eal_folder_remove(folder);
}

void eal_lcore_launch(const struct eal *eal, int index, int (*run)(void *), void *arg)
{
    CHECK(index >= 0 && index < eal->lcore_count);
    CHECK(rte_eal_remote_launch(run, arg, eal->lcore[index].lcore_id) == 0);
}

void eal_lcores_join(const struct eal *eal)
{
    for (int i = 0; i < eal->lcore_count; i++) {
        /* rte_eal_wait_lcore() spins, and the caller may share its core with an lcore. */
        while (rte_eal_get_lcore_state(eal->lcore[i].lcore_id) != WAIT)
            usleep(1000);
        rte_eal_wait_lcore(eal->lcore[i].lcore_id);
    }
}

uint64_t eal_buffers_used(const struct eal *eal)
{
    uint64_t used = 0;
    for (int i = 0; i < eal->lcore_count; i++)
        used += rte_mempool_in_use_count(eal->lcore[i].pool);
    return used;
}

static bool skips_cleanup;

void eal_cleanup_skip(void)
{
    skips_cleanup = true;
}

void eal_stop(struct eal *eal)
{
    for (int i = 0; i < eal->lcore_count; i++)
        rte_mempool_free(eal->lcore[i].pool);
    eal->lcore_count = 0;
    char folder[PATH_MAX];
    snprintf(folder, sizeof(folder), "%s", rte_eal_get_runtime_dir());
    if (eal->capture_secondary)
        rte_pdump_uninit();
    dpdk_intr_halt();
    if (!skips_cleanup)
        rte_eal_cleanup();
    eal_folder_remove(folder);
    (void)eal_hugetlbfs_each(eal_pages_sweep, eal->file_prefix);
}
