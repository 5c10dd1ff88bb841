/* Simulated cores. One operating system thread runs them all, each on its own stack, with the
 * thread-local variables of a real thread, and with its own virtual clock. The core whose clock is
 * earliest runs next, so a run depends on nothing but its options. */
#pragma once
#include <stdint.h>

#define CORES_MAX 63    /* the lcores and the control thread */
#define TICKS_PER_NS 16 /* the unit of virtual time */

struct core {
    uint64_t bit;   /* in sets of cores */
    uint64_t now;   /* ticks */
    uint64_t until; /* the earliest clock of the other cores, while this one runs */
    void *thread_pointer, *stack_pointer;
    int (*run)(void *arg);
    void *arg;
};

/* NULL in a thread that is not simulated. */
extern thread_local struct core *core_self;

/* Makes the calling thread core 0, and starts virtual time. */
void cores_begin(void);
/* Adds a core that calls run(arg), which must not return, with the thread-local variables of a
 * thread that stays blocked. */
void core_add(void *thread_pointer, int (*run)(void *arg), void *arg);
/* Lets the other cores run until they have reached the time of this one. */
void core_yield(struct core *self);

/* Call it before an action whose order among the cores matters. */
static inline void core_synchronise(struct core *self)
{
    if (self->now > self->until)
        core_yield(self);
}

/* Lets virtual time pass. */
static inline void core_wait_ns(struct core *self, uint64_t ns)
{
    self->now += ns * TICKS_PER_NS;
    core_synchronise(self);
}
