#include "poll_policy.h"
#include "check.h"
#include "rng.h"
#include "sleep_policy.h"

#define SECOND_US UINT64_C(1000000)
#define ITERATION_US 10
#define TIMER_US 500

enum client { ANOTHER_CPU, SAME_CPU, SLOW };

/* Returns how many of 1,000 requests the lcore has polled for. */
static unsigned polls_for(struct poll_policy *p, enum client client)
{
    unsigned polls = 0;
    for (unsigned i = 0; i < 1000; i++) {
        bool polled = poll_policy_polls(p);
        if (!polled || client != ANOTHER_CPU)
            poll_policy_slept(p, client != SLOW);
        poll_policy_worked(p);
        polls += polled;
    }
    return polls;
}

/* An lcore on a port without interrupts, in virtual time. */
struct model {
    struct sleep_policy policy;
    uint64_t now_us;
    uint64_t slice_us, preempted_us; /* after polling for the first, it loses the second */
    uint64_t polled_us, short_sleeps, last_sleep_us;
    bool unreported;
};

/* Returns true if the lcore is polling at the end. */
static bool idle_for(struct model *m, uint64_t us)
{
    for (uint64_t end_us = m->now_us + us; m->now_us < end_us;) {
        sleep_policy_iterated(&m->policy, m->now_us);
        if (m->unreported && sleep_policy_accepts(&m->policy, m->now_us)) {
            sleep_policy_request(&m->policy, m->now_us);
            m->unreported = false;
        }
        uint64_t sleep_us = sleep_policy_limit_us(&m->policy, m->now_us);
        m->last_sleep_us = sleep_us < TIMER_US ? sleep_us : TIMER_US;
        m->now_us += ITERATION_US + m->last_sleep_us;
        m->short_sleeps += sleep_us > 0 && sleep_us < TIMER_US;
        m->polled_us += sleep_us == 0 ? ITERATION_US : 0;
        if (sleep_us == 0 && m->slice_us > 0 && m->polled_us % m->slice_us == 0)
            m->now_us += m->preempted_us;
    }
    return m->last_sleep_us == 0;
}

/* Returns how many of the requests have found the lcore asleep. */
static unsigned requests(struct model *m, unsigned count, uint64_t pause_us)
{
    unsigned delayed = 0;
    while (count-- > 0) {
        delayed += !idle_for(m, pause_us);
        m->unreported = true;
    }
    return delayed;
}

static void test_steady_requests(void)
{
    for (uint64_t pause_us = 100; pause_us <= 10000; pause_us *= 10) {
        struct model m = {0};
        CHECK(requests(&m, 60, pause_us) >= SLEEP_BURST);
        CHECK(requests(&m, 300, pause_us) == 0);
        /* However long the load has lasted, sleeps soon grow to the port's limit. */
        CHECK(idle_for(&m, SLEEP_POLL_US));
        CHECK(!idle_for(&m, SLEEP_CREDIT_US + 1000) && m.last_sleep_us < TIMER_US);
        CHECK(!idle_for(&m, TIMER_US * SLEEP_RAMP) && m.last_sleep_us == TIMER_US);
        m.polled_us = m.short_sleeps = 0;
        requests(&m, 5, SECOND_US);
        CHECK(m.polled_us == 0 && m.short_sleeps == 0);
    }
}

static void test_random_requests(void)
{
    struct model m = {0};
    struct rng rng;
    unsigned delayed = 0;
    rng_seed(&rng, 1);
    requests(&m, 100, 10000);
    for (unsigned i = 0; i < 1000; i++) {
        uint64_t pause_us = 1000;
        while (rng_below(&rng, 10) != 0)
            pause_us += 1000;
        delayed += requests(&m, 1, pause_us);
    }
    CHECK(delayed <= 10);
}

static void test_heartbeats(void)
{
    struct model m = {0};
    requests(&m, 300, SECOND_US / 30);
    for (unsigned scrapes = 0; scrapes < 10; scrapes++) {
        idle_for(&m, SECOND_US);
        requests(&m, 30, 200);
    }
    CHECK(m.polled_us == 0 && m.short_sleeps == 0);
}

/* Returns the percentage of its time for which a preempted lcore polls. */
static uint64_t percent_polled(uint64_t slice_us, uint64_t preempted_us)
{
    struct model m = {.slice_us = slice_us, .preempted_us = preempted_us};
    requests(&m, 4000, 1000);
    uint64_t percent = 100 * m.polled_us / m.now_us;
    m.slice_us = 0;
    requests(&m, SLEEP_SUSPEND_US / 1000, 1000);
    CHECK(requests(&m, 100, 1000) == 0);
    return percent;
}

static void test_contended_cpu(void)
{
    CHECK(percent_polled(3000, 3000) <= 2);         /* another busy thread */
    CHECK(percent_polled(50000, 50000) <= 10);      /* a CPU quota */
    CHECK(percent_polled(9000, 1000) >= 88);        /* housekeeping */
    CHECK(percent_polled(SECOND_US, 100000) >= 88); /* single stalls */
}

int main(void)
{
    test_steady_requests();
    test_random_requests();
    test_heartbeats();
    test_contended_cpu();
    struct poll_policy kernel = {.backs_off = true}, port = {0};
    CHECK(polls_for(&kernel, SLOW) == 0);
    CHECK(polls_for(&kernel, ANOTHER_CPU) == 1000 - POLL_SHORT_SLEEPS);
    CHECK(polls_for(&kernel, SAME_CPU) < 25);
    CHECK(polls_for(&kernel, ANOTHER_CPU) >= 1000 - POLL_SKIPS_MAX);
    CHECK(polls_for(&kernel, SLOW) == 1);
    CHECK(polls_for(&port, SAME_CPU) == 1000 - POLL_SHORT_SLEEPS);
    return 0;
}
