/* Helper threads, for work that blocks or takes long. A thread inherits the CPUs of its creator,
 * which may be an lcore, so these get the CPUs of the control thread instead. They block all
 * signals. */
#pragma once
#include <pthread.h>
#include <sched.h>

/* Starts a helper, which is detached if thread is NULL. Returns false on failure. Any thread. */
bool beside_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

/* Moves every thread that may run on exactly the CPUs in given, or on those of the caller, to the
 * CPUs in spare, including the threads of libraries. The lcores stay on theirs, which need not be
 * among the given ones. Call it once, on the control thread, before the lcores run. */
void beside_confine(const cpu_set_t *given, const cpu_set_t *spare, const cpu_set_t *lcores);
/* Places the calling helper as number index of count helpers that each need a CPU. If the spare
 * CPUs are too few, they also use those of the lcores. Returns how many helpers have a CPU. */
unsigned beside_spread(unsigned index, unsigned count);
