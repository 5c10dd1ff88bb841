#include "cpu.h"

#ifdef __x86_64__
#include <cpuid.h>

#define LEAF_POWER_MANAGEMENT 0x80000007
#define INVARIANT_TSC (1u << 8)

bool cpu_counter_is_invariant(void)
{
    unsigned eax, ebx, ecx, edx;
    return __get_cpuid(LEAF_POWER_MANAGEMENT, &eax, &ebx, &ecx, &edx) && (edx & INVARIANT_TSC);
}
#else
bool cpu_counter_is_invariant(void)
{
    return true; /* required by the architecture */
}
#endif
