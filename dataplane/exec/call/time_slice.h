/* The time slice that an lcore is running. work.c sets it before it resumes a command's fiber, and
 * the functions that yield (call_pace(), call_wait(), call_sleep()) read it on that fiber.
 *
 * Owner: the lcore. */
#pragma once
#include <stdint.h>
#include "clock.h"

struct time_slice {
    const struct call *call; /* the client's command, not one that is nested in it */
    struct job *job;
    struct fiber *fiber;
    uint32_t units, units_checked; /* the cost so far, and at the last clock check */
    uint64_t until_tsc;            /* the end of the budget of all jobs; 0: there is none */
};

/* Starts a budget. With 0, each job runs one slice, however long that takes. */
static inline void time_slice_budget(struct time_slice *slice, uint32_t budget_us)
{
    slice->until_tsc = budget_us ? clock_tsc() + budget_us * clock_tsc_hz() / 1000000 : 0;
}

static inline bool time_slice_is_late(const struct time_slice *slice)
{
    return slice->until_tsc && clock_tsc() >= slice->until_tsc;
}
