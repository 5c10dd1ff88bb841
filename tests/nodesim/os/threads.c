/* pthreads, semaphores, futexes and liburcu's QSBR flavour. */
#include <linux/futex.h>
#include <pthread.h>
#include <sys/syscall.h>
#include "kernel.h"

int os_pthread_create(pthread_t *id, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
    system_call();
    if (allocation_fails())
        return EAGAIN;
    *id = (pthread_t)thread_new(current->process, run, arg);
    return 0;
}

pthread_t os_pthread_self(void)
{
    return (pthread_t)current;
}

int os_pthread_setname_np(pthread_t id, const char *name)
{
    snprintf(((struct thread *)id)->name, sizeof(current->name), "%s", name);
    return 0;
}

static bool has_ended(void *thread)
{
    return ((struct thread *)thread)->ended;
}

int os_pthread_join(pthread_t id, void **result)
{
    CHECK(result == NULL);
    thread_await(has_ended, (void *)id, NEVER);
    return 0;
}

int os_pthread_tryjoin_np(pthread_t id, void **result)
{
    system_call();
    return has_ended((void *)id) ? 0 : EBUSY;
}

/* ---- locks: each uses the first word of libc's object ---- */

static bool is_zero(void *word)
{
    return *(int *)word == 0;
}

static bool is_positive(void *word)
{
    return *(int *)word > 0;
}

static int word_set(int *word, int value)
{
    *word = value;
    process_notify(current->process);
    return 0;
}

int os_pthread_mutex_init(int *mutex, const void *attr)
{
    return word_set(mutex, 0);
}

int os_pthread_mutex_lock(int *mutex)
{
    os_point();
    thread_await(is_zero, mutex, NEVER);
    *mutex = 1;
    return 0;
}

int os_pthread_mutex_trylock(int *mutex)
{
    os_point();
    return *mutex != 0 ? EBUSY : word_set(mutex, 1);
}

int os_pthread_mutex_unlock(int *mutex)
{
    return word_set(mutex, 0);
}

int os_pthread_once(int *state, void (*run)(void))
{
    if (*state != 0)
        return !thread_await(is_positive, state, NEVER);
    *state = -1;
    run();
    return word_set(state, 1);
}

struct change {
    const int *word;
    int was;
};

static bool has_changed(void *arg)
{
    const struct change *c = arg;
    return *c->word != c->was;
}

int os_pthread_cond_init(int *signals, const void *attr)
{
    return word_set(signals, 0);
}

int os_pthread_cond_signal(int *signals)
{
    return word_set(signals, *signals + 1);
}

int os_pthread_cond_clockwait(int *signals, int *mutex, clockid_t id, const struct timespec *until)
{
    struct change change = {signals, *signals};
    int64_t left_ns = until->tv_sec * (int64_t)SECONDS + until->tv_nsec - clock_ns(id);
    os_pthread_mutex_unlock(mutex);
    bool signalled = thread_await(has_changed, &change, now_ns + (left_ns > 0 ? left_ns : 0));
    os_pthread_mutex_lock(mutex);
    return signalled ? 0 : ETIMEDOUT;
}

int os_sem_init(int *count, int shared, unsigned value)
{
    return word_set(count, (int)value);
}

int os_sem_post(int *count)
{
    os_point();
    return word_set(count, *count + 1);
}

int os_sem_trywait(int *count)
{
    os_point();
    return *count > 0 ? word_set(count, *count - 1) : refuse(EAGAIN);
}

int os_sem_wait(int *count)
{
    os_point();
    thread_await(is_positive, count, NEVER);
    return word_set(count, *count - 1);
}

long os_syscall(long number, int *word, int operation, int value, const struct timespec *timeout)
{
    if (number != SYS_futex)
        return refuse(ENOSYS);
    system_call();
    if (operation == FUTEX_WAKE_PRIVATE)
        process_notify(current->process);
    else
        thread_await(has_changed, &(struct change){word, value},
                     timeout ? now_ns + timeout->tv_sec * SECONDS + timeout->tv_nsec : NEVER);
    return 0;
}

/* ---- RCU ---- */

static void rcu_report(uint64_t phase)
{
    current->rcu_phase = phase;
    if (current->process->rcu_waiters > 0)
        process_notify(current->process);
}

void os_urcu_qsbr_thread_online(void)
{
    rcu_report(current->process->rcu_phase);
}

void os_urcu_qsbr_thread_offline(void)
{
    rcu_report(0);
}

#define SAME_AS(name) __attribute__((alias("os_urcu_qsbr_" name)))
void os_urcu_qsbr_register_thread(void) SAME_AS("thread_online");
void os_urcu_qsbr_quiescent_state(void) SAME_AS("thread_online");
void os_urcu_qsbr_unregister_thread(void) SAME_AS("thread_offline");

struct grace {
    const struct process *process;
    uint64_t phase;
};

static bool has_passed(void *arg)
{
    const struct grace *g = arg;
    for (const struct thread *t = g->process->threads; t != NULL; t = t->next)
        if (t->rcu_phase != 0 && t->rcu_phase < g->phase)
            return false;
    return true;
}

void os_urcu_qsbr_synchronize_rcu(void)
{
    struct process *p = current->process;
    system_call();
    p->rcu_waiters++;
    thread_await(has_passed, &(struct grace){p, ++p->rcu_phase}, NEVER);
    p->rcu_waiters--;
}
