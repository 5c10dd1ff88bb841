/* Decides whether an idle lcore polls before it sleeps. A pure state machine, initially zero.
 *
 * Polling pays only while work arrives in quick succession, so it needs several short sleeps in a
 * row. Short sleeps can mislead: a client on the lcore's own CPU cannot send until the polling has
 * ended. With backs_off, each unsuccessful poll therefore doubles the sleeps before the next one.
 *
 * Owner: the lcore. */
#pragma once

#define POLL_SHORT_SLEEPS 3
#define POLL_SKIPS_MAX 63

struct poll_policy {
    bool backs_off; /* constant */
    bool polling;
    unsigned short_sleeps;      /* in a row, at most POLL_SHORT_SLEEPS */
    unsigned skips, next_skips; /* sleeps without polling: left; after another failure */
};

/* Call it after each iteration without work. */
static inline bool poll_policy_polls(struct poll_policy *p)
{
    p->polling = p->short_sleeps == POLL_SHORT_SLEEPS && p->skips == 0;
    return p->polling;
}

static inline void poll_policy_worked(struct poll_policy *p)
{
    if (p->polling)
        p->next_skips /= 4; /* not 0, because the work may have been a timer's */
    p->polling = false;
}

static inline void poll_policy_slept(struct poll_policy *p, bool was_short)
{
    p->short_sleeps = was_short ? p->short_sleeps + (p->short_sleeps < POLL_SHORT_SLEEPS) : 0;
    p->skips -= p->skips > 0;
    if (p->polling && p->backs_off) {
        p->skips = p->next_skips;
        if (p->next_skips < POLL_SKIPS_MAX)
            p->next_skips = 2 * p->next_skips + 1;
    }
    p->polling = false;
}
