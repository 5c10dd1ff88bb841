/* Deterministic replacements for common/os/clock.c and common/memory/qsbr.c, for instruction
 * counts. Time and grace periods advance with the loop iterations of the single lcore. Timers and
 * memory reclamation therefore behave the same in every run, although callgrind is about 50 times
 * slower. */
#include <stdatomic.h>
#include <stdlib.h>
#include "check.h"
#include "clock.h"
#include "qsbr.h"

#define ROUND_US 10                     /* about the time of 32 GETs */
#define START_MS 1700000000000          /* some day in 2023 */
#define TSC_HZ UINT64_C(10000000000000) /* so high that no cycle budget ever runs out */
#define GRACE_ROUNDS 1

/* ---- clock ---- */

static _Atomic(uint64_t) now_us = 1000000;

void clock_init(void)
{
}

void clock_check(void)
{
}

uint64_t clock_now_us(void)
{
    return atomic_fetch_add_explicit(&now_us, ROUND_US, memory_order_relaxed);
}

uint64_t clock_tsc_hz(void)
{
    return TSC_HZ;
}

int64_t clock_wall_us(void)
{
    return START_MS * 1000 + (int64_t)atomic_load_explicit(&now_us, memory_order_relaxed);
}

int64_t clock_wall_ms(void)
{
    return clock_wall_us() / 1000;
}

int64_t clock_wall_refresh_ms(void)
{
    return clock_wall_ms();
}

/* ---- grace periods: the lcore is the only reader while it runs ---- */

struct qsbr_grace {
    uint64_t until; /* in loop iterations */
};

static _Atomic(uint64_t) rounds;

void qsbr_register(void)
{
}

void qsbr_unregister(void)
{
}

void qsbr_quiescent(void)
{
    atomic_fetch_add_explicit(&rounds, 1, memory_order_relaxed);
}

void qsbr_offline(void)
{
    qsbr_quiescent();
}

void qsbr_online(void)
{
}

void qsbr_synchronize(void)
{
    atomic_fetch_add_explicit(&rounds, GRACE_ROUNDS, memory_order_relaxed);
}

struct qsbr_grace *qsbr_grace_begin(void)
{
    struct qsbr_grace *grace = malloc(sizeof(*grace));
    CHECK(grace);
    grace->until = atomic_load_explicit(&rounds, memory_order_relaxed) + GRACE_ROUNDS;
    return grace;
}

bool qsbr_grace_passed(const struct qsbr_grace *grace)
{
    return atomic_load_explicit(&rounds, memory_order_relaxed) >= grace->until;
}

bool qsbr_grace_poll(struct qsbr_grace *grace); /* for --against with a tree that lacks it */
bool qsbr_grace_poll(struct qsbr_grace *grace)
{
    return qsbr_grace_passed(grace);
}

void qsbr_grace_free(struct qsbr_grace *grace)
{
    free(grace);
}
