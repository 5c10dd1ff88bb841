#include "beside.h"
#include <dirent.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

/* Empty until beside_confine(). The isolated CPUs are the lcores' that are not among the given. */
static cpu_set_t given_cpus, isolated_cpus;

bool beside_start(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    cpu_set_t cpus;
    sigset_t all, before;
    pthread_attr_t attr;
    pthread_t detached;
    pthread_attr_init(&attr);
    if (!thread)
        pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    if (sched_getaffinity(getpid(), sizeof(cpus), &cpus) == 0)
        pthread_attr_setaffinity_np(&attr, sizeof(cpus), &cpus);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = pthread_create(thread ? thread : &detached, &attr, run, arg) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attr);
    return started;
}

static void thread_confine(pid_t thread, const cpu_set_t *control, const cpu_set_t *spare)
{
    cpu_set_t cpus;
    if (sched_getaffinity(thread, sizeof(cpus), &cpus) == 0 &&
        (CPU_EQUAL(&cpus, &given_cpus) || CPU_EQUAL(&cpus, control)))
        (void)sched_setaffinity(thread, sizeof(*spare), spare);
}

void beside_confine(const cpu_set_t *given, const cpu_set_t *spare, const cpu_set_t *lcores)
{
    cpu_set_t control = *given;
    given_cpus = *given;
    CPU_OR(&isolated_cpus, given, lcores);
    CPU_XOR(&isolated_cpus, &isolated_cpus, given);
    (void)sched_getaffinity(0, sizeof(control), &control);
    thread_confine(0, &control, spare);
    DIR *threads = opendir("/proc/self/task");
    if (threads == NULL)
        return;
    for (const struct dirent *e; (e = readdir(threads)) != NULL;)
        if (e->d_name[0] != '.')
            thread_confine(atoi(e->d_name), &control, spare);
    closedir(threads);
}

unsigned beside_spread(unsigned index, unsigned count)
{
    cpu_set_t cpus;
    if (sched_getaffinity(0, sizeof(cpus), &cpus) != 0 || (unsigned)CPU_COUNT(&cpus) >= count)
        return count;
    if (CPU_COUNT(&given_cpus) > 0)
        cpus = given_cpus;
    unsigned placed = (unsigned)CPU_COUNT(&cpus);
    /* The kernel does not balance threads across isolated CPUs, so each further helper is pinned to
     * one. With a real-time policy, a polling lcore would never let it run there. */
    int policy = sched_getscheduler(0) & ~SCHED_RESET_ON_FORK;
    bool may_pin = policy != SCHED_FIFO && policy != SCHED_RR;
    for (int cpu = 0; may_pin && cpu < CPU_SETSIZE; cpu++) {
        if (CPU_ISSET(cpu, &isolated_cpus) && placed++ == index) {
            CPU_ZERO(&cpus);
            CPU_SET(cpu, &cpus);
        }
    }
    (void)sched_setaffinity(0, sizeof(cpus), &cpus);
    return placed < count ? placed : count;
}
