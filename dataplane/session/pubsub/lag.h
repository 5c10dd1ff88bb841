/* Delays a publisher until the other lcores have served the input that they already have.
 *
 * Many client libraries do not wait for the reply to SUBSCRIBE. Their next request, on another
 * connection and possibly another lcore, may trigger the message that they expect, or report that
 * it is still to come (as with Celery's results). A publisher therefore waits until every other
 * lcore has served its earlier input. That takes one loop iteration, or two if packets are
 * forwarded between lcores or an lcore has deferred clients. A sleeping lcore without pending input
 * is not waited for.
 *
 * Most scripts do not publish, so scripts wait in this way only if a script on their lcore has
 * published in the last minute. Otherwise they wait only if some lcore has not polled its queue for
 * longer than an iteration takes, because it was descheduled or is waking up. Messages from other
 * nodes follow the same rule, since they take longer than an iteration to arrive. */
#pragma once
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct node;
struct worker;

#define LAG_US 100        /* the longest normal loop iteration */
#define LAG_RECEIVE_US 10 /* from the start of an iteration until its packets are received */
#define LAG_SCRIPTS_US 60000000
#define LAG_MAX_US 1000000 /* longest wait, so that a hung lcore does not block publishing */

/* The wait state of one thread (an lcore or the control thread), private to it. Zeroed: not
 * waiting. */
struct lag_wait {
    uint64_t proven_us; /* all lcores have served the input from before this time */
    uint64_t since_us;  /* the current wait will prove that for this time; 0: not waiting */
    uint64_t mark_us;   /* all lcores must finish an iteration that began at or after this */
    uint64_t handed_us; /* the iteration that started the second wait; 0: still the first */
};

/* Per-lcore state. While it is zeroed, the lcore has reported no progress and is not waited for. */
struct lag {
    /* Start time of the last finished iteration; w: the lcore. */
    _Alignas(64) _Atomic(uint64_t) served_us;
    _Atomic(bool) asleep;       /* idle until wake_fd is readable; w: the lcore */
    _Atomic(bool) hands_on;     /* has forwarded packets to other lcores; w: the lcore */
    _Atomic(bool) has_deferred; /* that iteration deferred clients to the next; w: the lcore */
    int wake_fd;                /* set before asleep is first set */
    /* Private to the lcore, as a publisher. */
    uint64_t script_published_us;
    struct lag_wait wait;
    const uint64_t *passed; /* asked_us of the client whose wait has just ended */
    uint64_t passed_us;     /* the iteration for which passed is valid */
};

/* Reports the end of the loop iteration that began at round_us. */
static inline void lag_served(struct lag *own, uint64_t round_us)
{
    atomic_store_explicit(&own->served_us, round_us, memory_order_release);
}

/* Returns true if a command that may publish must wait for the next iteration. *asked_us belongs to
 * the client and holds the start of its wait; it is initially 0. With surely, the command always
 * waits; without it, only if some lcore lags by more than LAG_US. */
bool lag_holds(struct worker *w, uint64_t *asked_us, bool surely);
/* The same for a message from another node, which owns *asked_us. Control thread only. */
bool lag_holds_cluster(struct node *node, uint64_t now_us, uint64_t *asked_us);
/* Returns true if a script on this lcore has published in the last minute. */
bool lag_scripts_publish(const struct worker *w);
