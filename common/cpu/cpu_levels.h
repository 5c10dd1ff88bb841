/* The CPU levels for which a portable package contains a build. The name of a level is its value of
 * -march. This header compiles for any CPU of the architecture. */
#pragma once

#define CPU_LEVELS 2

struct cpu_level {
    const char *name;
    bool supported; /* by this CPU */
};

#ifdef __x86_64__

#define CPU_DEBIAN_NAME "amd64"
#define CPU_MINIMUM "SSE4.2 and POPCNT (x86-64-v2: Intel since 2008, AMD since 2011)"

#ifndef __clang__ /* the only caller, the launcher, is built only with gcc */
/* Fills in the levels, best first. The last is the minimum that Debian's build of DPDK requires. */
static inline void cpu_levels_get(struct cpu_level levels[CPU_LEVELS])
{
    __builtin_cpu_init();
    bool v3 = __builtin_cpu_supports("x86-64-v3") && __builtin_cpu_supports("pclmul");
    levels[0] = (struct cpu_level){"x86-64-v3", v3};
    levels[1] = (struct cpu_level){"x86-64-v2", __builtin_cpu_supports("x86-64-v2") != 0};
}
#endif

#else
#include <sys/auxv.h>

#define CPU_DEBIAN_NAME "arm64"
#define CPU_MINIMUM "the CRC32 instructions (armv8-a+crc)"

static inline void cpu_levels_get(struct cpu_level levels[CPU_LEVELS])
{
    const unsigned long v82 = HWCAP_CRC32 | HWCAP_ATOMICS | HWCAP_ASIMDRDM | HWCAP_AES |
                              HWCAP_PMULL | HWCAP_SHA1 | HWCAP_SHA2;
    unsigned long features = getauxval(AT_HWCAP);
    levels[0] = (struct cpu_level){"armv8.2-a+crypto", (features & v82) == v82};
    levels[1] = (struct cpu_level){"armv8-a+crc", (features & HWCAP_CRC32) != 0};
}

#endif
