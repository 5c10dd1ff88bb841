/* Scalar operations whose instructions differ between x86-64 and arm64. Any thread; no state.
 *
 * Code for one architecture belongs in this directory. Both architectures are little-endian and
 * allow unaligned accesses, and the rest of the tree relies on that. */
#pragma once
#include <stdint.h>

/* Pauses briefly in a spin loop. On arm64, `yield` is a no-op on cores without SMT. */
static inline void cpu_relax(void)
{
#ifdef __x86_64__
    __builtin_ia32_pause();
#else
    __asm__ volatile("isb");
#endif
}

/* Fetches a cache line in exclusive state, so that a line modified by another lcore is transferred
 * once instead of twice. On x86-64, __builtin_prefetch() emits prefetchw only if -march allows it,
 * although older CPUs just ignore the instruction. */
static inline void cpu_prefetch_to_write(const void *line)
{
#ifdef __x86_64__
    __asm__ volatile("prefetchw %0" : : "m"(*(const char *)line));
#else
    __builtin_prefetch(line, 1);
#endif
}

/* Prefetches into the second-level cache only. On AMD's CPUs, this delivers many of the lines whose
 * ordinary prefetch has no effect, but it cannot replace that (ADR 37). */
static inline void cpu_prefetch_l2(const void *line)
{
    __builtin_prefetch(line, 0, 2);
}

/* Reads the TSC, or arm64's virtual counter, which may tick as slowly as 25 MHz. The read is not
 * ordered with other instructions. */
static inline uint64_t cpu_counter(void)
{
#ifdef __x86_64__
    return __builtin_ia32_rdtsc();
#else
    uint64_t ticks;
    __asm__ volatile("mrs %0, cntvct_el0" : "=r"(ticks));
    return ticks;
#endif
}

/* Returns true if cpu_counter() runs at a constant rate in all power states. */
bool cpu_counter_is_invariant(void);
