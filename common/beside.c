#include "beside.h"
#include <dirent.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

static cpu_set_t all_cpus; /* empty until beside_confine() */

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

static void thread_confine(pid_t thread, const cpu_set_t *spare)
{
    cpu_set_t cpus;
    if (sched_getaffinity(thread, sizeof(cpus), &cpus) == 0 && CPU_EQUAL(&cpus, &all_cpus))
        (void)sched_setaffinity(thread, sizeof(*spare), spare);
}

void beside_confine(const cpu_set_t *given, const cpu_set_t *spare)
{
    all_cpus = *given;
    thread_confine(0, spare);
    DIR *threads = opendir("/proc/self/task");
    if (threads == NULL)
        return;
    for (const struct dirent *e; (e = readdir(threads)) != NULL;)
        if (e->d_name[0] != '.')
            thread_confine(atoi(e->d_name), spare);
    closedir(threads);
}

void beside_use_all_cpus(void)
{
    if (CPU_COUNT(&all_cpus) > 0)
        (void)sched_setaffinity(0, sizeof(all_cpus), &all_cpus);
}
