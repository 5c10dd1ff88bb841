/* The register through which a thread finds its thread-local variables. With stack_switch.h, one
 * thread can run on behalf of others that are blocked. The node itself does not do that. */
#pragma once
#ifdef __x86_64__
#include <asm/hwcap2.h>
#include <asm/prctl.h>
#include <sys/auxv.h>
#include <sys/syscall.h>

static inline void *thread_pointer_get(void)
{
    void *pointer;
    __asm__ volatile("movq %%fs:0, %0" : "=r"(pointer));
    return pointer;
}

/* Linux allows wrfsbase since version 5.9. */
static inline void thread_pointer_set(void *pointer)
{
    long call = SYS_arch_prctl;
    if (getauxval(AT_HWCAP2) & HWCAP2_FSGSBASE)
        __asm__ volatile("wrfsbase %0" : : "r"(pointer) : "memory");
    else
        __asm__ volatile("syscall"
                         : "+a"(call)
                         : "D"((long)ARCH_SET_FS), "S"(pointer)
                         : "rcx", "r11", "memory");
}

#else

static inline void *thread_pointer_get(void)
{
    void *pointer;
    __asm__ volatile("mrs %0, tpidr_el0" : "=r"(pointer));
    return pointer;
}

static inline void thread_pointer_set(void *pointer)
{
    __asm__ volatile("msr tpidr_el0, %0" : : "r"(pointer) : "memory");
}
#endif
