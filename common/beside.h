/* Helper threads, for work that blocks or takes long. A thread inherits the CPUs of its creator,
 * which may be an lcore, so these get the CPUs of the control thread instead. They block all
 * signals. */
#pragma once
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>

/* Starts a helper, which is detached if thread is NULL. Returns false on failure. Any thread. */
bool beside_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

/* Moves every thread that may run on exactly the CPUs in given to those in spare, including the
 * threads of libraries. Pinned threads are left alone. Call it once, on the control thread, before
 * the lcores run. */
void beside_confine(const cpu_set_t *given, const cpu_set_t *spare);
/* Lets the calling helper use all given CPUs again. This is for work during which the lcores have
 * no clients to serve. */
void beside_use_all_cpus(void);
