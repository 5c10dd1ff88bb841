/* Time. State machines and data structures get it as an argument; the code that drives them reads
 * it here.
 *
 * now_us: monotonic microseconds since boot (timers, latencies, every interval). now_ms: the
 * node-wide wall clock in milliseconds since 1970 that decides expiry; the same for all lcores. It
 * stands still while the system's clock is a little behind it (a leap second, a small correction),
 * and goes back only with one that was set back by more than CLOCK_STEP_MS. */
#pragma once
#include <stdint.h>
#include "cpu.h"

#define CLOCK_STEP_MS 1000

/* From the calibrated TSC where that keeps time, else CLOCK_BOOTTIME by clock_gettime. Either goes
 * on while the machine is suspended, and the TSC of a virtual machine while that is paused: leases
 * run out meanwhile. */
uint64_t clock_now_us(void);
/* Whether the TSC keeps time: a kernel may know that it does not where the processor says so, and a
 * suspend may stop it. Each thread that reads the clock all the time calls it first of all, the
 * control thread before each round, too. One that does not is given up by all, for good; now_us may
 * then jump ahead. */
void clock_check(void);
/* Raw TSC cycles, for counters of stages; clock_tsc_hz() converts. */
static inline uint64_t clock_tsc(void)
{
    return cpu_counter();
}
uint64_t clock_tsc_hz(void);
/* Calibrates; call once before any other. */
void clock_init(void);

/* The node-wide wall clock: refresh reads the system's clock and moves the shared value there
 * (release); read is one acquire load. */
int64_t clock_wall_refresh_ms(void);
int64_t clock_wall_ms(void);
/* Microseconds of wall time for TIME; not monotonic. */
int64_t clock_wall_us(void);
