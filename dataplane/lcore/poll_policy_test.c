#include "poll_policy.h"
#include "check.h"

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

int main(void)
{
    struct poll_policy kernel = {.backs_off = true}, port = {0};
    CHECK(polls_for(&kernel, SLOW) == 0);
    CHECK(polls_for(&kernel, ANOTHER_CPU) == 1000 - POLL_SHORT_SLEEPS);
    CHECK(polls_for(&kernel, SAME_CPU) < 25);
    CHECK(polls_for(&kernel, ANOTHER_CPU) >= 1000 - POLL_SKIPS_MAX);
    CHECK(polls_for(&kernel, SLOW) == 1);
    CHECK(polls_for(&port, SAME_CPU) == 1000 - POLL_SHORT_SLEEPS);
    return 0;
}
