/* Decides how long an idle lcore may sleep if its port cannot wake it, so that a request waits for
 * the end of the sleep. A pure state machine, initially zero.
 *
 * Each request earns credit, which drains in real time. The lcore polls only with the credit of
 * SLEEP_BURST requests, which health checks, scrapes and replication heartbeats do not reach.
 * After the last request it polls for SLEEP_POLL_US, and then lengthens its sleeps gradually.
 *
 * A thread that polls on a contended CPU is preempted for longer than it would have slept. Polling
 * is therefore suspended if the lcore keeps losing more than a fifth of that time.
 *
 * Owner: the lcore. */
#pragma once
#include <stdint.h>

#define SLEEP_CREDIT_US UINT64_C(25000) /* so credit grows above 40 requests a second */
#define SLEEP_BURST 32
#define SLEEP_POLL_US 50000    /* covers 99 % of the gaps at 100 random requests a second */
#define SLEEP_RAMP 100         /* a sleep lasts 1 us for each so many since the polling has ended */
#define SLEEP_PREEMPTED_US 200 /* no iteration without work takes this long */
#define SLEEP_LOST_MAX_US 32000
#define SLEEP_SUSPEND_US 1000000

struct sleep_policy {
    uint64_t drained_us;   /* when the credit will be zero */
    uint64_t poll_end_us;  /* 0: the last request had too little credit */
    uint64_t polled_us;    /* start of the last iteration, if the lcore has polled after it; or 0 */
    uint64_t lost;         /* 4 for each us of preemption, minus 1 for each us of polling */
    uint64_t suspended_us; /* no polling before this time */
};

/* Returns false while the credit is at its limit. The caller reports requests only if it returns
 * true, so under load it looks for them once in SLEEP_CREDIT_US. */
static inline bool sleep_policy_accepts(const struct sleep_policy *p, uint64_t now_us)
{
    return p->drained_us <= now_us + 2 * SLEEP_BURST * SLEEP_CREDIT_US;
}

/* Reports that requests have arrived since the last call. They count as one. */
static inline void sleep_policy_request(struct sleep_policy *p, uint64_t now_us)
{
    p->drained_us = (p->drained_us > now_us ? p->drained_us : now_us) + SLEEP_CREDIT_US;
    bool sustained = p->drained_us - now_us > SLEEP_BURST * SLEEP_CREDIT_US;
    p->poll_end_us = sustained ? now_us + SLEEP_POLL_US : 0;
}

/* Call it after every iteration, with the time of its start. */
static inline void sleep_policy_iterated(struct sleep_policy *p, uint64_t now_us)
{
    if (p->polled_us == 0)
        return;
    uint64_t took_us = now_us - p->polled_us;
    p->polled_us = 0;
    if (took_us < SLEEP_PREEMPTED_US) {
        p->lost -= took_us < p->lost ? took_us : p->lost;
        return;
    }
    /* A single stall, such as a paused virtual machine, is not contention. */
    const uint64_t most_us = SLEEP_LOST_MAX_US * 3 / 4;
    p->lost += 4 * (took_us < most_us ? took_us : most_us);
    if (p->lost > 4 * SLEEP_LOST_MAX_US) {
        p->lost = 4 * most_us; /* the next attempt fails sooner */
        p->suspended_us = now_us + SLEEP_SUSPEND_US;
    }
}

/* Call it after an iteration without work. Returns the longest sleep: 0 to poll, UINT64_MAX if
 * only the port limits it. */
static inline uint64_t sleep_policy_limit_us(struct sleep_policy *p, uint64_t now_us)
{
    if (p->poll_end_us == 0 || now_us < p->suspended_us)
        return UINT64_MAX;
    if (now_us >= p->poll_end_us)
        return 1 + (now_us - p->poll_end_us) / SLEEP_RAMP;
    p->polled_us = now_us;
    return 0;
}
