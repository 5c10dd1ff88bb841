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

static void pause_before(unsigned attempt)
{
    if (attempt < SPINS)
        cpu_relax();
    else
        sched_yield();
}

static void sleep_while(_Atomic(uint32_t) *word, uint32_t value)
{
    const struct timespec most = {.tv_nsec = SLEEP_NS};
    (void)syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, value, &most, NULL, 0);
}

static bool is_available(uint32_t state)
{
    return state == LOCK_FREE || state == LOCK_SHARED;
}

hot_noinline bool slot_lock_wait(_Atomic(uint32_t) *lock)
{
    for (unsigned i = 0; i < SPINS + YIELDS; i++) {
        pause_before(i);
        uint32_t state = atomic_load_explicit(lock, memory_order_relaxed);
        if (is_available(state) &&
            atomic_compare_exchange_strong_explicit(lock, &state, LOCK_TAKEN, memory_order_acquire,
                                                    memory_order_relaxed))
            return state == LOCK_SHARED;
    }
    metric_inc(slot_lock_sleeps);
    /* From here on the lock is taken as waited for: others may sleep, so that giving it up wakes.
     */
    for (;;) {
        uint32_t state = atomic_exchange_explicit(lock, LOCK_WAITED_FOR, memory_order_acquire);
        if (is_available(state))
            return state == LOCK_SHARED;
        sleep_while(lock, LOCK_WAITED_FOR);
    }
}

hot_noinline void slot_reader_wait(struct slot_reader *reader, uint16_t slot)
{
    for (unsigned i = 0; i < SPINS + YIELDS; i++) {
        pause_before(i);
        if (!slot_reader_is_in(reader, slot))
            return;
    }
    metric_inc(slot_lock_sleeps);
    while (slot_reader_is_in(reader, slot)) /* a reader sends no wake-up */
        sleep_while(&reader->slot, slot + 1u);
}

hot_noinline void slot_lock_wake(_Atomic(uint32_t) *lock)
{
    (void)syscall(SYS_futex, lock, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
}
