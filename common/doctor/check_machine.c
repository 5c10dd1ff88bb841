#include <stdio.h>
#include <stdlib.h>
#include "cpu_levels.h"
#include "doctor_check.h"

#define INSTALL_KERNEL "apt install linux-image-" CPU_DEBIAN_NAME

#define STOLEN_PERMILLE 10

static bool linux_before(const struct doctor_machine *m, int major, int minor)
{
    return m->linux_major < major || (m->linux_major == major && m->linux_minor < minor);
}

static void describe_no_hugepages(const struct doctor_machine *m, struct doctor_finding *found)
{
    snprintf(found->what, sizeof(found->what),
             m->page_bytes == 0 ? "this kernel has no hugepage support"
                                : "the configuration disables hugepages");
    snprintf(found->remedy, sizeof(found->remedy),
             m->page_bytes == 0 ? INSTALL_KERNEL "   # Debian's kernel supports hugepages"
                                : "set \"hugepages auto\" in the configuration");
}

static void describe_no_hugetlbfs(struct doctor_finding *found)
{
    snprintf(found->what, sizeof(found->what),
             "capture-secondary yes needs hugetlbfs, which is not mounted");
    snprintf(found->remedy, sizeof(found->remedy),
             "mkdir -p /dev/hugepages; mount -t hugetlbfs none /dev/hugepages");
}

/* nic: the NIC cannot work without hugepages. */
static void describe_few_hugepages(const struct doctor_machine *m, int node, size_t wanted,
                                   bool nic, struct doctor_finding *found)
{
    const struct doctor_node *on = &m->node[node];
    char dir[64] = "/sys/kernel/mm";
    if (m->numa)
        snprintf(dir, sizeof(dir), "/sys/devices/system/node/node%d", node);
    snprintf(found->what, sizeof(found->what),
             "NUMA node %d has %zu hugepages of %zu kB, %zu of them free, but slotwire needs %zu "
             "there%s",
             node, on->pages, m->page_bytes >> 10, on->pages_free, wanted,
             nic ? ". Without an IOMMU the NIC requires hugepages" : "");
    snprintf(found->remedy, sizeof(found->remedy),
             "echo %zu > %s/hugepages/hugepages-%zukB/nr_hugepages",
             on->pages + wanted - on->pages_free, dir, m->page_bytes >> 10);
}

static void check_hugepages(const struct doctor_machine *m, const struct doctor_device *device,
                            const struct doctor_needs *needs, struct doctor_findings *findings)
{
    bool nic =
        device != NULL && needs->port != DOCTOR_PORT_INTERFACE && doctor_wants_hugepages(device, m);
    bool fatal = nic || needs->hugepages_must;
    doctor_mark_checked(findings, DOCTOR_HUGEPAGES);
    if (m->page_bytes == 0 || !needs->hugepages)
        describe_no_hugepages(m, doctor_add_finding(findings, DOCTOR_HUGEPAGES, fatal));
    if (m->page_bytes == 0)
        return;
    /* Also reported with "hugepages no", because changing the directive alone would not help. */
    for (int i = 0; i < m->node_count; i++)
        if (m->node[i].pages_free < needs->node_pages[i])
            describe_few_hugepages(m, i, needs->node_pages[i], nic,
                                   doctor_add_finding(findings, DOCTOR_HUGEPAGES, fatal));
    if (needs->hugetlbfs && !m->hugetlbfs)
        describe_no_hugetlbfs(doctor_add_finding(findings, DOCTOR_HUGEPAGES, true));
}

/* Adds CPUs to chosen, highest first, until it has wanted. Skips CPU 0, which handles interrupts,
 * and skips SMT siblings unless second is set. */
static void cpus_take(const struct doctor_machine *m, struct doctor_cpus *chosen,
                      const struct doctor_cpus *from, int wanted, bool second)
{
    for (unsigned cpu = DOCTOR_CPUS_MAX - 1;
         cpu > 0 && doctor_cpus_count(chosen) < (unsigned)wanted; cpu--)
        if (doctor_cpus_have(from, cpu) && (second || m->core[cpu] == cpu))
            doctor_cpus_add(chosen, cpu);
}

/* Returns the physical cores of cpus, each represented by its first CPU. */
static struct doctor_cpus cores_of(const struct doctor_machine *m, const struct doctor_cpus *cpus)
{
    struct doctor_cpus cores = {0};
    for (unsigned cpu = 0; cpu < DOCTOR_CPUS_MAX; cpu++)
        if (doctor_cpus_have(cpus, cpu))
            doctor_cpus_add(&cores, m->core[cpu]);
    return cores;
}

/* Returns true if at least one physical core has none of these CPUs. */
static bool leave_a_core(const struct doctor_machine *m, const struct doctor_cpus *cpus)
{
    struct doctor_cpus all = cores_of(m, &m->online), taken = cores_of(m, cpus);
    all = doctor_cpus_minus(&all, &taken);
    return doctor_cpus_count(&all) > 0;
}

/* Returns the SMT siblings of cpus, except CPU 0. */
static struct doctor_cpus siblings_of(const struct doctor_machine *m,
                                      const struct doctor_cpus *cpus)
{
    struct doctor_cpus cores = cores_of(m, cpus), siblings = {0};
    for (unsigned cpu = 1; cpu < DOCTOR_CPUS_MAX; cpu++)
        if (doctor_cpus_have(&m->online, cpu) && doctor_cpus_have(&cores, m->core[cpu]))
            doctor_cpus_add(&siblings, cpu);
    return doctor_cpus_minus(&siblings, cpus);
}

/* Returns the first NUMA node with at least wanted CPUs other than CPU 0, or 0 if there is none. */
static int node_with_cpus(const struct doctor_machine *m, int wanted)
{
    for (int i = 0; i < m->node_count; i++) {
        const struct doctor_cpus *cpus = &m->node[i].cpus;
        if (doctor_cpus_count(cpus) >= (unsigned)wanted + doctor_cpus_have(cpus, 0))
            return i;
    }
    return 0;
}

/* Selects up to wanted CPUs, preferring the NIC's NUMA node and CPUs that are already isolated. */
static struct doctor_cpus cpus_propose(const struct doctor_machine *m,
                                       const struct doctor_device *device, int wanted)
{
    struct doctor_cpus chosen = {0};
    int near = device != NULL ? device->numa_node : -1;
    if (near < 0)
        near = node_with_cpus(m, wanted);
    for (int i = 0; i < m->node_count; i++) {
        const struct doctor_cpus *cpus = &m->node[(near + i) % m->node_count].cpus;
        struct doctor_cpus shared = doctor_cpus_minus(cpus, &m->isolated);
        struct doctor_cpus apart = doctor_cpus_minus(cpus, &shared);
        for (int second = 0; second < 2; second++) {
            cpus_take(m, &chosen, &apart, wanted, second);
            cpus_take(m, &chosen, &shared, wanted, second);
        }
    }
    return chosen;
}

/* The CPUs proposed for lcores, and the CPUs to isolate for them. */
struct proposal {
    struct doctor_cpus lcores, apart;
};

/* Proposes CPUs for wanted lcores, or for fewer if necessary to leave one physical core to the
 * system. Returns false if even one lcore would leave none. */
static bool propose_apart(const struct doctor_machine *m, const struct doctor_device *device,
                          int wanted, struct proposal *out)
{
    for (; wanted > 0; wanted--) {
        out->lcores = cpus_propose(m, device, wanted);
        struct doctor_cpus siblings = siblings_of(m, &out->lcores);
        out->apart = doctor_cpus_plus(&out->lcores, &siblings);
        if (leave_a_core(m, &out->apart))
            return true;
    }
    return false;
}

/* Formats cpus for the lcores directive. One CPU is written as a range, because a single number
 * means a count. */
static const char *lcores_write(const struct doctor_cpus *cpus, char text[DOCTOR_CPUS_TEXT])
{
    doctor_cpus_write(cpus, text);
    if (doctor_cpus_count(cpus) == 1)
        snprintf(text, DOCTOR_CPUS_TEXT, "%lu-%lu", strtoul(text, NULL, 10),
                 strtoul(text, NULL, 10));
    return text;
}

/* Returns the explanation to append to a suggested lcores directive for one CPU, or "". */
static const char *lcores_hint(const struct doctor_cpus *cpus)
{
    return doctor_cpus_count(cpus) == 1
               ? " (N-N selects CPU N; a single number is a count of lcores)"
               : "";
}

/* The kernel honours only the first isolcpus parameter, so an existing one must be removed. */
static void suggest_isolation(const struct doctor_machine *m, const struct proposal *proposal,
                              struct doctor_finding *found)
{
    char all[DOCTOR_CPUS_TEXT], ours[DOCTOR_CPUS_TEXT];
    bool again = doctor_cpus_count(&m->isolated) > 0;
    lcores_write(&proposal->apart, all);
    snprintf(found->remedy, sizeof(found->remedy),
             "%s" DOCTOR_GRUB "isolcpus=%s nohz_full=%s rcu_nocbs=%s" DOCTOR_GRUB_END(
                 "cpus") "   # then set \"lcores %s\"%s and reboot the machine",
             again ? "first remove the existing isolcpus, nohz_full and rcu_nocbs from "
                     "/etc/default/grub and /etc/default/grub.d, then run: "
                   : "",
             all, all, all, lcores_write(&proposal->lcores, ours), lcores_hint(&proposal->lcores));
}

/* Checks that the SMT siblings of isolated lcore CPUs are isolated too: a busy sibling takes half
 * of the core. */
static void check_siblings(const struct doctor_machine *m, const struct doctor_device *device,
                           const struct doctor_needs *needs, struct doctor_findings *findings)
{
    char text[DOCTOR_CPUS_TEXT];
    struct doctor_cpus siblings = siblings_of(m, &needs->lcores);
    siblings = doctor_cpus_minus(&siblings, &m->isolated);
    if (doctor_cpus_count(&siblings) == 0)
        return;
    struct proposal proposal = {.lcores = needs->lcores,
                                .apart = doctor_cpus_plus(&m->isolated, &siblings)};
    if (!leave_a_core(m, &proposal.apart) &&
        !propose_apart(m, device, needs->lcore_count - 1, &proposal))
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_CPUS, false);
    snprintf(found->what, sizeof(found->what),
             "other programs can run on the lcores' SMT siblings (CPUs %s), which are not isolated",
             doctor_cpus_write(&siblings, text));
    suggest_isolation(m, &proposal, found);
}

static void check_isolation(const struct doctor_machine *m, const struct doctor_device *device,
                            const struct doctor_needs *needs, struct doctor_findings *findings)
{
    char text[DOCTOR_CPUS_TEXT], now[DOCTOR_CPUS_TEXT];
    unsigned online = doctor_cpus_count(&m->online);
    struct doctor_cpus shared = doctor_cpus_minus(&needs->lcores, &m->isolated);
    if (online == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_CPUS);
    if (doctor_cpus_count(&shared) == 0) {
        check_siblings(m, device, needs, findings);
        return;
    }
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_CPUS, false);
    if (online <= (unsigned)needs->lcore_count) {
        snprintf(found->what, sizeof(found->what),
                 "%d lcores on %u CPUs leave no CPU for the rest of the system", needs->lcore_count,
                 online);
        snprintf(found->remedy, sizeof(found->remedy),
                 online > 1
                     ? "set \"lcores %u\" in the configuration"
                     : "virsh setvcpus DOMAIN 2 --config   # on the hypervisor, to add a vCPU",
                 online - 1);
        return;
    }
    struct proposal proposal;
    if (!propose_apart(m, device, needs->lcore_count, &proposal))
        proposal.lcores = proposal.apart = cpus_propose(m, device, needs->lcore_count);
    struct doctor_cpus rest = doctor_cpus_minus(&proposal.apart, &m->isolated);
    bool one = doctor_cpus_count(&shared) == 1;
    snprintf(found->what, sizeof(found->what),
             "lcores run on %s %s, which %s not isolated from other programs", one ? "CPU" : "CPUs",
             doctor_cpus_write(&shared, now), one ? "is" : "are");
    if (doctor_cpus_count(&rest) == 0)
        snprintf(found->remedy, sizeof(found->remedy),
                 "set \"lcores %s\" in the configuration to use isolated CPUs%s",
                 lcores_write(&proposal.lcores, text), lcores_hint(&proposal.lcores));
    else
        suggest_isolation(m, &proposal, found);
}

static void check_governor(const struct doctor_machine *m, struct doctor_findings *findings)
{
    char text[DOCTOR_CPUS_TEXT];
    if (doctor_cpus_count(&m->governed) == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_GOVERNOR);
    if (doctor_cpus_count(&m->throttled) == 0)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_GOVERNOR, false);
    snprintf(found->what, sizeof(found->what),
             "CPUs %s use the \"%s\" governor, which lowers their frequency when the load is low",
             doctor_cpus_write(&m->throttled, text), m->governor);
    snprintf(found->remedy, sizeof(found->remedy),
             "echo performance | tee /sys/devices/system/cpu/cpu*/cpufreq/scaling_governor");
}

static void check_numa(const struct doctor_machine *m, const struct doctor_device *device,
                       const struct doctor_needs *needs, struct doctor_findings *findings)
{
    char text[DOCTOR_CPUS_TEXT], far[DOCTOR_CPUS_TEXT];
    if (needs->port == DOCTOR_PORT_UNSPECIFIED || device == NULL || device->numa_node < 0 ||
        device->numa_node >= m->node_count)
        return;
    doctor_mark_checked(findings, DOCTOR_NUMA);
    const struct doctor_cpus *near = &m->node[device->numa_node].cpus;
    struct doctor_cpus away = doctor_cpus_minus(&needs->lcores, near);
    if (doctor_cpus_count(&away) == 0 || doctor_cpus_count(near) == 0)
        return;
    struct doctor_cpus chosen = cpus_propose(m, device, needs->lcore_count);
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_NUMA, false);
    snprintf(found->what, sizeof(found->what),
             "the NIC is on NUMA node %d, but lcores run on another NUMA node (CPUs %s)",
             device->numa_node, doctor_cpus_write(&away, far));
    snprintf(found->remedy, sizeof(found->remedy), "set \"lcores %s\" in the configuration%s",
             lcores_write(&chosen, text), lcores_hint(&chosen));
}

static void check_steal(const struct doctor_machine *m, struct doctor_findings *findings)
{
    if (!m->virtual || m->stolen_permille < 0)
        return;
    doctor_mark_checked(findings, DOCTOR_STEAL);
    if (m->stolen_permille < STOLEN_PERMILLE)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_STEAL, false);
    snprintf(found->what, sizeof(found->what),
             "the hypervisor has taken %d.%d%% of this virtual machine's CPU time since boot",
             m->stolen_permille / 10, m->stolen_permille % 10);
    snprintf(found->remedy, sizeof(found->remedy),
             "virsh vcpupin DOMAIN VCPU CPU   # on the hypervisor; in a cloud, use an instance "
             "with dedicated CPUs");
}

static void check_kernel(const struct doctor_machine *m, const struct doctor_device *device,
                         const struct doctor_needs *needs, struct doctor_findings *findings)
{
    if (m->linux_major == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_KERNEL);
    const char *lacks = NULL;
    if (needs->af_xdp && linux_before(m, 5, 11))
        lacks = "cannot busy-poll AF_XDP sockets; that requires Linux 5.11";
    else if (device != NULL && device->vmbus && linux_before(m, 4, 17))
        lacks = "gives DPDK only one queue of a VMBus device; multiple queues require Linux 4.17";
    if (lacks == NULL)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_KERNEL, false);
    snprintf(found->what, sizeof(found->what), "Linux %d.%d %s", m->linux_major, m->linux_minor,
             lacks);
    snprintf(found->remedy, sizeof(found->remedy), INSTALL_KERNEL "   # then reboot the machine");
}

static void check_lock(const struct doctor_machine *m, const struct doctor_needs *needs,
                       struct doctor_findings *findings)
{
    if (needs->port != DOCTOR_PORT_INTERFACE && needs->lock_bytes == 0)
        return;
    doctor_mark_checked(findings, DOCTOR_LOCK);
    if (!m->lock_limited || m->lock_bytes >= needs->lock_bytes)
        return;
    struct doctor_finding *found = doctor_add_finding(findings, DOCTOR_LOCK, true);
    found->of_user = true;
    snprintf(found->what, sizeof(found->what),
             "the port's %s need %zu kB of locked memory, but this user's limit is %zu kB",
             needs->af_xdp ? "packet buffers" : "rings", needs->lock_bytes >> 10,
             m->lock_bytes >> 10);
    snprintf(found->remedy, sizeof(found->remedy),
             "ulimit -l %zu   # in a systemd unit: LimitMEMLOCK=%zu", needs->lock_bytes >> 10,
             needs->lock_bytes);
}

void doctor_check_machine(const struct doctor_machine *machine, const struct doctor_device *device,
                          const struct doctor_needs *needs, struct doctor_findings *findings)
{
    check_hugepages(machine, device, needs, findings);
    check_isolation(machine, device, needs, findings);
    check_governor(machine, findings);
    check_numa(machine, device, needs, findings);
    check_steal(machine, findings);
    check_kernel(machine, device, needs, findings);
    check_lock(machine, needs, findings);
}
