/* Clocks, randomness, and what a process can learn about its machine. */
#include <netdb.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>
#include "kernel.h"

#define CPUS 8
#define MEMORY_BYTES (16ll << 30)

int64_t clock_ns(clockid_t id)
{
    int64_t monotonic_ns = (int64_t)os_cpu_counter();
    bool wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
    return wall ? host_wall_ns(current->process->host) : monotonic_ns;
}

int os_clock_gettime(clockid_t id, struct timespec *now)
{
    *now = timespec_from(clock_ns(id));
    return 0;
}

time_t os_time(time_t *result)
{
    time_t now = clock_ns(CLOCK_REALTIME) / (int64_t)SECONDS;
    if (result != NULL)
        *result = now;
    return now;
}

struct tm *os_localtime_r(const time_t *seconds, struct tm *parts)
{
    return gmtime_r(seconds, parts);
}

bool os_cpu_counter_is_invariant(void)
{
    return true;
}

int os_nanosleep(const struct timespec *t, struct timespec *left)
{
    sleep_ns(t->tv_sec * SECONDS + t->tv_nsec + os_below(50 * US));
    return 0;
}

int os_usleep(useconds_t us)
{
    sleep_ns(us * US + os_below(50 * US));
    return 0;
}

ssize_t os_getrandom(unsigned char *to, size_t len, unsigned flags)
{
    for (size_t i = 0; i < len; i++)
        to[i] = (unsigned char)rng_next(&os_rng);
    return (ssize_t)len;
}

long os_sysconf(int name)
{
    switch (name) {
    case _SC_PAGESIZE:
        return sysconf(name);
    case _SC_PHYS_PAGES:
        return MEMORY_BYTES / sysconf(_SC_PAGESIZE);
    case _SC_NPROCESSORS_CONF:
    case _SC_NPROCESSORS_ONLN:
        return CPUS;
    default:
        return refuse(EINVAL);
    }
}

int os_sched_getaffinity(pid_t pid, size_t size, cpu_set_t *cpus)
{
    CPU_ZERO(cpus);
    for (int cpu = 0; cpu < CPUS; cpu++)
        CPU_SET(cpu, cpus);
    return 0;
}

int os_getrlimit(int resource, struct rlimit *limit)
{
    limit->rlim_cur = limit->rlim_max = resource == RLIMIT_NOFILE ? 1 << 20 : RLIM_INFINITY;
    return 0;
}

int os_getrusage(int who, struct rusage *usage)
{
    *usage = (struct rusage){0};
    return 0;
}

int os_uname(struct utsname *name)
{
    *name = (struct utsname){.sysname = "Linux", .release = "simulated"};
    return 0;
}

long os_get_mempolicy(int *mode, unsigned long *nodes, unsigned long count, void *at,
                      unsigned flags)
{
    return refuse(ENOSYS);
}

int os_mincore(void *pages, size_t bytes, unsigned char *resident)
{
    return refuse(ENOSYS);
}

/* Each node is alone on its host. */
int os_kill(pid_t pid, int signal)
{
    return refuse(signal == 0 ? ESRCH : EPERM);
}

const struct host *named_hosts[HOSTS_MAX];

/* The only names are node_I.test and those that start with nodeI, for the nodes of a simulated lab,
 * and those of named_hosts. A lookup of hanging.test never ends. */
int os_getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                   struct addrinfo **found)
{
    struct addrinfo numeric = *hints;
    char address[] = "10.77.0.I";
    int end = 0;
    while (name && strcmp(name, "hanging.test") == 0)
        sleep_ns(1000 * SECONDS);
    if (name && sscanf(name, "node_%1[1-9].test%n", &address[8], &end) == 1 && name[end] == '\0')
        name = address;
    if (name && sscanf(name, "node%1[1-9]", &address[8]) == 1)
        name = address;
    for (unsigned i = 0; name && i < HOSTS_MAX; i++) {
        char known[16];
        snprintf(known, sizeof(known), "node-%u.test", i + 1);
        if (named_hosts[i] != NULL && strcmp(name, known) == 0)
            name = named_hosts[i]->ip;
    }
    numeric.ai_flags = (numeric.ai_flags | AI_NUMERICHOST | AI_NUMERICSERV) & ~AI_ADDRCONFIG;
    return getaddrinfo(name, service, &numeric, found);
}
