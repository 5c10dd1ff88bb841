#include "slot.h"
#include <errno.h>
#include <linux/futex.h>
#include <sched.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include "cpu.h"
#include "hot.h"
#include "metrics.h"

#define SPINS 200
#define YIELDS 20
#define SLEEP_NS 100000 /* at most: nobody may have seen that one sleeps */

static bool slot_lock_seen_free(_Atomic(uint32_t) *lock)
{
    return atomic_load_explicit(lock, memory_order_relaxed) == LOCK_FREE && slot_try_lock(lock);
}

hot_noinline void slot_lock_wait(_Atomic(uint32_t) *lock)
{
    for (unsigned i = 0; i < SPINS; i++) {
        cpu_relax();
        if (slot_lock_seen_free(lock))
            return;
    }
    for (unsigned i = 0; i < YIELDS; i++) {
        sched_yield();
        if (slot_lock_seen_free(lock))
            return;
    }
    metric_inc(slot_lock_sleeps);
    /* From here on the lock is taken as waited for: others may sleep, so that giving it up wakes.
     */
    const struct timespec most = {.tv_nsec = SLEEP_NS};
    while (atomic_exchange_explicit(lock, LOCK_WAITED_FOR, memory_order_acquire) != LOCK_FREE)
        (void)syscall(SYS_futex, lock, FUTEX_WAIT_PRIVATE, LOCK_WAITED_FOR, &most, NULL, 0);
}

hot_noinline void slot_lock_wake(_Atomic(uint32_t) *lock)
{
    (void)syscall(SYS_futex, lock, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
}
