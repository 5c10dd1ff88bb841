#include "machine_kernel.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "capabilities.h"
#include "eal_args.h"
#include "log.h"
#include "resources.h"
#include "users.h"

void machine_kernel_drop_capabilities(void)
{
    const uint64_t needless = CAPABILITY(CAP_NET_ADMIN) | CAPABILITY(CAP_NET_RAW) |
                              CAPABILITY(CAP_SYS_ADMIN) | CAPABILITY(CAP_IPC_LOCK) |
                              CAPABILITY(CAP_BPF);
    if (geteuid() != 0 && (capabilities_effective() & needless) && !capabilities_keep(~needless))
        log_warning("Cannot drop the capabilities that nic kernel does not need: %s",
                    strerror(errno));
}

bool machine_kernel_plan(struct machine *m, char err[MACHINE_ERROR_SIZE])
{
    static struct eal_machine host;
    const char *lcores = config_get()->lcores;
    struct eal *eal = &m->eal;
    int cpus[EAL_LCORES_MAX];
    eal_machine_look(&host, "");
    eal->lcore_count = eal_lcores_parse(lcores, &host, cpus, err);
    if (eal->lcore_count == 0)
        return false;
    m->lcore_count = (unsigned)eal->lcore_count;
    /* Sockets do not need a CPU of their own, and the host may run many other programs. */
    bool pinned = strpbrk(lcores, ",-") != NULL;
    if (pinned)
        (void)resources_claim_cpus(lcores, "");
    else
        resources_check_quota(eal->lcore_count);
    eal->given_cpus = eal_spare_cpus(&host, cpus, 0);
    eal->spare_cpus = eal_spare_cpus(&host, cpus, pinned ? eal->lcore_count : 0);
    for (int i = 0; i < eal->lcore_count; i++)
        eal->lcore[i] =
            (struct eal_lcore){.cpu = pinned ? cpus[i] : -1, .numa_node = eal_node_of_cpu(cpus[i])};
    return true;
}

static void *lcore_main(void *lcore)
{
    (void)lcore_run(lcore);
    return NULL;
}

static int thread_start(pthread_t *thread, struct lcore *l, const cpu_set_t *cpus)
{
    pthread_attr_t attributes;
    char name[16];
    pthread_attr_init(&attributes);
    pthread_attr_setaffinity_np(&attributes, sizeof(*cpus), cpus);
    int error = pthread_create(thread, &attributes, lcore_main, l);
    pthread_attr_destroy(&attributes);
    snprintf(name, sizeof(name), "lcore-%u", l->config.id % LCORES_MAX);
    if (error == 0)
        (void)pthread_setname_np(*thread, name);
    return error;
}

void machine_kernel_launch(struct machine *m)
{
    for (unsigned i = 0; i < m->lcore_count; i++) {
        cpu_set_t cpus = m->eal.given_cpus;
        if (m->eal.lcore[i].cpu >= 0) {
            CPU_ZERO(&cpus);
            CPU_SET(m->eal.lcore[i].cpu, &cpus);
        }
        int error = thread_start(&m->threads[i], m->lcores[i], &cpus);
        if (error == 0)
            continue;
        log_warning("Cannot start the thread of lcore %u: %s. Lower lcores, or raise the limit on "
                    "processes",
                    i, strerror(error));
        log_close();
        _exit(EXIT_FAILURE); /* no client has been accepted yet */
    }
}

void machine_kernel_join(struct machine *m)
{
    for (unsigned i = 0; i < m->lcore_count; i++)
        pthread_join(m->threads[i], NULL);
}

void machine_kernel_report(const struct machine *m, FILE *out)
{
    const struct config *c = config_get();
    fprintf(out, "port kernel: the kernel's TCP/IP stack, bind \"%s\", port %lld", c->bind,
            (long long)c->port);
    if (c->tls_port != 0)
        fprintf(out, ", tls-port %lld", (long long)c->tls_port);
    fprintf(out, "\nlcores: %u in total, %s%s\n", m->lcore_count,
            m->eal.lcore[0].cpu < 0 ? "not pinned" : "on CPUs ",
            m->eal.lcore[0].cpu < 0 ? "" : c->lcores);
    if (c->protected_mode && users_get()->rows[0].rules->any_password)
        fprintf(out, "protected mode: clients and replicas on other hosts are rejected until the "
                     "default user has a password\n");
}
