#include "clock.h"
#include <stdatomic.h>
#include <time.h>
#include "check.h"
#include "log.h"

#define CALIBRATE_NS 20000000
#define CALIBRATE_TRIES 8
#define CHECK_EVERY_US 1000000
#define APART_US 10000 /* between two checks, and a thousandth of the time between them */

struct instant {
    uint64_t tsc;
    uint64_t ns; /* of CLOCK_BOOTTIME */
};

/* now_us = base's + (tsc - base.tsc) * us_per_cycle / 2^32. Written by clock_init() alone, before
 * other threads start. */
static struct {
    uint64_t hz;
    struct instant base;
    uint64_t us_per_cycle; /* 32.32 fixed point */
} calibration;

/* Else the system's clock, and so much more, so that time does not go back with the change. */
static _Atomic(bool) from_tsc; /* release: after ahead_us */
static _Atomic(uint64_t) ahead_us;
static _Atomic(bool) given_up;

static alignas(CACHE_LINE) _Atomic(int64_t) wall_ms;

static uint64_t system_ns(clockid_t id)
{
    struct timespec now;
    CHECK(clock_gettime(id, &now) == 0);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

/* Both clocks at once: of several tries the one with the least time between its two TSC reads, so
 * that a preemption in the middle does not count. */
static struct instant instant_read(void)
{
    struct instant best = {0, 0};
    uint64_t best_gap = UINT64_MAX;
    for (int i = 0; i < CALIBRATE_TRIES; i++) {
        uint64_t before = clock_tsc();
        uint64_t ns = system_ns(CLOCK_BOOTTIME);
        uint64_t gap = clock_tsc() - before;
        if (gap < best_gap) {
            best_gap = gap;
            best = (struct instant){before + gap / 2, ns};
        }
    }
    return best;
}

void clock_init(void)
{
    struct instant start = instant_read();
    struct timespec pause = {0, CALIBRATE_NS};
    while (nanosleep(&pause, &pause) != 0)
        ;
    struct instant end = instant_read();
    uint64_t cycles = end.tsc - start.tsc;
    uint64_t ns = end.ns - start.ns;
    CHECK(cycles > 0);
    CHECK(ns > 0);
    calibration.hz = (uint64_t)((unsigned __int128)cycles * 1000000000u / ns);
    calibration.us_per_cycle =
        (uint64_t)(((unsigned __int128)ns << 32) / ((unsigned __int128)cycles * 1000u));
    calibration.base = end;
    atomic_store_explicit(&from_tsc, cpu_counter_is_invariant(), memory_order_relaxed);
    clock_wall_refresh_ms();
}

static uint64_t tsc_us(uint64_t tsc)
{
    uint64_t base_us = calibration.base.ns / 1000;
    /* Another core's counter may be a few cycles behind the one that calibrated. */
    if (tsc < calibration.base.tsc)
        return base_us;
    unsigned __int128 us =
        (unsigned __int128)(tsc - calibration.base.tsc) * calibration.us_per_cycle;
    return base_us + (uint64_t)(us >> 32);
}

uint64_t clock_now_us(void)
{
    if (atomic_load_explicit(&from_tsc, memory_order_acquire))
        return tsc_us(clock_tsc());
    return system_ns(CLOCK_BOOTTIME) / 1000 + atomic_load_explicit(&ahead_us, memory_order_relaxed);
}

/* good: when both clocks still kept time. */
static void tsc_give_up(struct instant good)
{
    if (atomic_exchange_explicit(&given_up, true, memory_order_relaxed))
        return;
    uint64_t then_us = tsc_us(good.tsc) + APART_US;
    atomic_store_explicit(&ahead_us, then_us - good.ns / 1000, memory_order_relaxed);
    atomic_store_explicit(&from_tsc, false, memory_order_release);
    log_warning("The TSC has drifted from the system clock (was the machine suspended?). Falling "
                "back to the system clock, which is slower to read");
}

void clock_check(void)
{
    static thread_local struct instant last; /* at first: as calibrated */
    bool first = last.ns == 0;
    if (!atomic_load_explicit(&from_tsc, memory_order_relaxed))
        return;
    if (first)
        last = calibration.base;
    if (!first && system_ns(CLOCK_BOOTTIME) - last.ns < CHECK_EVERY_US * 1000u)
        return;
    struct instant now = instant_read();
    int64_t system_us = (int64_t)(now.ns - last.ns) / 1000;
    int64_t behind_us = system_us - (int64_t)(tsc_us(now.tsc) - tsc_us(last.tsc));
    int64_t most_us = APART_US + system_us / 1000;
    /* Ahead is what a virtual machine sees that was paused; not so a thread at its start, whose
     * counter is another processor's. */
    if (behind_us > most_us || (first && behind_us < -most_us))
        tsc_give_up(last);
    else
        last = now;
}

uint64_t clock_tsc_hz(void)
{
    return calibration.hz;
}

int64_t clock_wall_refresh_ms(void)
{
    int64_t seen_ms = atomic_load_explicit(&wall_ms, memory_order_acquire);
    for (;;) {
        /* Read behind seen_ms: whoever stored that had an earlier look at the same clock. */
        int64_t now_ms = (int64_t)(system_ns(CLOCK_REALTIME) / 1000000u);
        int64_t back_ms = seen_ms - now_ms;
        /* Written only when a millisecond has passed, so the line stays shared between lcores. */
        if (back_ms >= 0 && back_ms <= CLOCK_STEP_MS)
            return seen_ms;
        if (!atomic_compare_exchange_weak_explicit(&wall_ms, &seen_ms, now_ms, memory_order_acq_rel,
                                                   memory_order_acquire))
            continue;
        if (back_ms > 0)
            log_warning("The system clock was set back by %.1f seconds: keys with a TTL will "
                        "expire that much later",
                        (double)back_ms / 1e3);
        return now_ms;
    }
}

int64_t clock_wall_ms(void)
{
    return atomic_load_explicit(&wall_ms, memory_order_acquire);
}

int64_t clock_wall_us(void)
{
    return (int64_t)(system_ns(CLOCK_REALTIME) / 1000u);
}
