/* The compiler includes this file before every source file of the simulator's build (ADR 41). It
 * redirects what the node does inline; program.c redirects its calls of shared libraries. */
#pragma once
#ifndef __ASSEMBLER__
#include <stdatomic.h>
#include <stdint.h>

/* Lets the scheduler run other threads first. */
void os_point(void);
void os_cpu_relax(void);
uint64_t os_cpu_counter(void);
/* Between two stages of an lcore's loop, which may stall there. */
void os_stage(void);
#define LCORE_STAGE() os_stage()

/* Every lock, mail and publication has an ordered atomic access. */
#define memory_order_acquire (os_point(), memory_order_acquire)
#define memory_order_release (os_point(), memory_order_release)
#define memory_order_acq_rel (os_point(), memory_order_acq_rel)
#define memory_order_seq_cst (os_point(), memory_order_seq_cst)

/* The scheduler saves and restores this section when it switches threads. */
#define thread_local __attribute__((section("thread_locals")))
#define _Thread_local thread_local

#define cpu_relax host_cpu_relax
#define cpu_counter host_cpu_counter
#include "../../common/cpu/cpu.h"
#undef cpu_relax
#undef cpu_counter
#define cpu_relax os_cpu_relax
#define cpu_counter os_cpu_counter
#endif
