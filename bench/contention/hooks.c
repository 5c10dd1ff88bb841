/* The entry points through which the node's code reaches the model: ThreadSanitizer's compiler
 * hooks, the redirections of instrument.h, and functions that the linker redirects with --wrap. */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include "cores.h"
#include "lines.h"
#include "rng.h"

#define SITE __builtin_return_address(0)
#define TSC_PER_NS 2
#define COUNTER_NS 10
#define RELAX_NS 40
#define SYSTEM_CALL_NS 500
#define WALL_START_S 1700000000
#define NS_PER_S 1000000000

/* ---- ThreadSanitizer's hooks ---- */

#define NOTHING(name)         \
    void *__tsan_##name(void) \
    {                         \
        return NULL;          \
    }
NOTHING(init)
NOTHING(func_entry)
NOTHING(func_exit)
NOTHING(atomic_signal_fence)
NOTHING(get_current_fiber)
NOTHING(create_fiber)
NOTHING(destroy_fiber)
NOTHING(switch_to_fiber)

#define PLAIN_HOOKS(prefix, bytes)                          \
    void __tsan_##prefix##read##bytes(const void *address)  \
    {                                                       \
        lines_access(address, bytes, ACCESS_READ, SITE);    \
    }                                                       \
    void __tsan_##prefix##write##bytes(const void *address) \
    {                                                       \
        lines_access(address, bytes, ACCESS_WRITE, SITE);   \
    }
PLAIN_HOOKS(, 1)
PLAIN_HOOKS(, 2)
PLAIN_HOOKS(, 4)
PLAIN_HOOKS(, 8)
PLAIN_HOOKS(, 16)
PLAIN_HOOKS(unaligned_, 2)
PLAIN_HOOKS(unaligned_, 4)
PLAIN_HOOKS(unaligned_, 8)
PLAIN_HOOKS(unaligned_, 16)

void __tsan_read_range(const void *address, size_t bytes)
{
    lines_access(address, bytes, ACCESS_READ, SITE);
}

void __tsan_write_range(const void *address, size_t bytes)
{
    lines_access(address, bytes, ACCESS_WRITE, SITE);
}

void __tsan_atomic_thread_fence(int order)
{
    char own = 0;
    if (order == __ATOMIC_SEQ_CST)
        lines_access(&own, 1, ACCESS_UPDATE, SITE);
}

/* The operations stay atomic, because the libraries' threads may call instrumented code. */
#define UPDATE_HOOK(bits, name, builtin)                                                  \
    uint##bits##_t __tsan_atomic##bits##_##name(uint##bits##_t *at, uint##bits##_t value) \
    {                                                                                     \
        lines_access(at, sizeof(*at), ACCESS_UPDATE, SITE);                               \
        return builtin(at, value, __ATOMIC_SEQ_CST);                                      \
    }
#define SWAP_HOOK(bits, name)                                                            \
    int __tsan_atomic##bits##_##name(uint##bits##_t *at, uint##bits##_t *expected,       \
                                     uint##bits##_t value)                               \
    {                                                                                    \
        lines_access(at, sizeof(*at), ACCESS_UPDATE, SITE);                              \
        return __atomic_compare_exchange_n(at, expected, value, false, __ATOMIC_SEQ_CST, \
                                           __ATOMIC_SEQ_CST);                            \
    }
#define ATOMIC_HOOKS(bits)                                                                      \
    uint##bits##_t __tsan_atomic##bits##_load(const uint##bits##_t *at)                         \
    {                                                                                           \
        lines_access(at, sizeof(*at), ACCESS_READ, SITE);                                       \
        return __atomic_load_n(at, __ATOMIC_ACQUIRE);                                           \
    }                                                                                           \
    void __tsan_atomic##bits##_store(uint##bits##_t *at, uint##bits##_t value, int order)       \
    {                                                                                           \
        lines_access(at, sizeof(*at), order == __ATOMIC_SEQ_CST ? ACCESS_UPDATE : ACCESS_WRITE, \
                     SITE);                                                                     \
        __atomic_store_n(at, value, __ATOMIC_RELEASE);                                          \
    }                                                                                           \
    uint##bits##_t __tsan_atomic##bits##_compare_exchange_val(                                  \
        uint##bits##_t *at, uint##bits##_t expected, uint##bits##_t value)                      \
    {                                                                                           \
        lines_access(at, sizeof(*at), ACCESS_UPDATE, SITE);                                     \
        return __sync_val_compare_and_swap(at, expected, value);                                \
    }                                                                                           \
    SWAP_HOOK(bits, compare_exchange_strong)                                                    \
    SWAP_HOOK(bits, compare_exchange_weak)                                                      \
    UPDATE_HOOK(bits, exchange, __atomic_exchange_n)                                            \
    UPDATE_HOOK(bits, fetch_add, __atomic_fetch_add)                                            \
    UPDATE_HOOK(bits, fetch_sub, __atomic_fetch_sub)                                            \
    UPDATE_HOOK(bits, fetch_and, __atomic_fetch_and)                                            \
    UPDATE_HOOK(bits, fetch_or, __atomic_fetch_or)                                              \
    UPDATE_HOOK(bits, fetch_xor, __atomic_fetch_xor)
ATOMIC_HOOKS(8)
ATOMIC_HOOKS(16)
ATOMIC_HOOKS(32)
ATOMIC_HOOKS(64)

/* ---- instrument.h ---- */

void *hook_memmove(void *to, const void *from, size_t bytes)
{
    lines_access(from, bytes, ACCESS_READ, SITE);
    lines_access(to, bytes, ACCESS_WRITE, SITE);
    return memmove(to, from, bytes);
}

void *hook_memset(void *to, int byte, size_t bytes)
{
    lines_access(to, bytes, ACCESS_WRITE, SITE);
    return memset(to, byte, bytes);
}

int hook_memcmp(const void *a, const void *b, size_t bytes)
{
    lines_access(a, bytes, ACCESS_READ, SITE);
    lines_access(b, bytes, ACCESS_READ, SITE);
    return memcmp(a, b, bytes);
}

/* Clang 15 and later call these to copy and clear structures. */
void *__tsan_memcpy(void *, const void *, size_t) __attribute__((alias("hook_memmove")));
void *__tsan_memmove(void *, const void *, size_t) __attribute__((alias("hook_memmove")));
void *__tsan_memset(void *, int, size_t) __attribute__((alias("hook_memset")));

/* A prefetch of an unmapped address, such as a member of NULL, has no effect. */
void hook_prefetch(const volatile void *address, int write)
{
    if ((uintptr_t)address >= 65536)
        lines_access(address, 1, write ? ACCESS_PREFETCH_WRITE : ACCESS_PREFETCH, SITE);
}

/* Returns false in a thread that is not simulated. */
static bool wait_ns(uint64_t ns)
{
    if (core_self != NULL)
        core_wait_ns(core_self, ns);
    return core_self != NULL;
}

void hook_relax(void)
{
    wait_ns(RELAX_NS);
}

/* Waiting first makes the readings of all cores monotonic, like those of a synchronised TSC. */
uint64_t hook_counter(void)
{
    return wait_ns(COUNTER_NS) ? core_self->now / (TICKS_PER_NS / TSC_PER_NS) : 0;
}

/* ---- wrapped functions ---- */

int __real_clock_gettime(clockid_t id, struct timespec *t);
int __real_nanosleep(const struct timespec *t, struct timespec *left);
int __real_sched_yield(void);
long __real_syscall(long number, long a, long b, long c, long d, long e, long f);
void *__real_calloc(size_t count, size_t bytes);
void *__real_aligned_alloc(size_t alignment, size_t bytes);

int __wrap_clock_gettime(clockid_t id, struct timespec *t)
{
    if (!wait_ns(COUNTER_NS))
        return __real_clock_gettime(id, t);
    uint64_t ns = core_self->now / TICKS_PER_NS;
    t->tv_sec = (time_t)(ns / NS_PER_S) + (id == CLOCK_REALTIME ? WALL_START_S : 0);
    t->tv_nsec = (long)(ns % NS_PER_S);
    return 0;
}

int __wrap_nanosleep(const struct timespec *t, struct timespec *left)
{
    uint64_t ns = (uint64_t)t->tv_sec * NS_PER_S + (uint64_t)t->tv_nsec;
    return wait_ns(ns) ? 0 : __real_nanosleep(t, left);
}

int __wrap_sched_yield(void)
{
    return wait_ns(SYSTEM_CALL_NS) ? 0 : __real_sched_yield();
}

/* A futex wait may always return early. */
long __wrap_syscall(long number, long a, long b, long c, long d, long e, long f)
{
    if (number == SYS_futex && wait_ns(SYSTEM_CALL_NS))
        return 0;
    return __real_syscall(number, a, b, c, d, e, f);
}

ssize_t __wrap_getrandom(void *to, size_t bytes, unsigned flags)
{
    static thread_local uint64_t calls;
    struct rng rng;
    rng_seed(&rng, ++calls + (core_self != NULL ? core_self->bit : 0));
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)to)[i] = (uint8_t)rng_next(&rng);
    return (ssize_t)bytes;
}

void *__wrap_calloc(size_t count, size_t bytes)
{
    void *memory = __real_calloc(count, bytes);
    lines_allocated(memory, count * bytes, SITE);
    return memory;
}

void *__wrap_aligned_alloc(size_t alignment, size_t bytes)
{
    void *memory = __real_aligned_alloc(alignment, bytes);
    lines_allocated(memory, bytes, SITE);
    return memory;
}

/* Replaces libc's function for the shared libraries too: the holder may be a suspended core, which
 * cannot run while this thread is blocked. */
int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    for (;;) {
        lines_access(mutex, sizeof(int), ACCESS_UPDATE, SITE);
        int result = pthread_mutex_trylock(mutex);
        if (result != EBUSY)
            return result;
        __wrap_sched_yield();
    }
}
