#include "lag.h"
#include <poll.h>
#include "worker.h"

/* Returns true if the lcore has no pending input and was asleep both before and after that
 * check. */
static bool is_idle(struct lag *lag)
{
    struct pollfd wake = {.fd = lag->wake_fd, .events = POLLIN};
    return atomic_load(&lag->asleep) && poll(&wake, 1, 0) == 0 && atomic_load(&lag->asleep);
}

/* The waiting thread: an lcore or the control thread. */
struct waiter {
    const struct node *node;
    struct lag_wait *wait;
    unsigned id; /* LCORES_MAX: the control thread */
    uint64_t now_us;
};

/* Returns true if some lcore has not served all input that arrived before mark_us. own includes the
 * calling lcore. */
static bool any_lagging(const struct waiter *a, uint64_t mark_us, bool own)
{
    for (unsigned i = 0; i < a->node->lcore_count; i++) {
        struct lag *lag = &a->node->workers[i]->lag;
        uint64_t served_us = atomic_load_explicit(&lag->served_us, memory_order_acquire);
        bool counts = served_us != 0 && (own || i != a->id);
        if (counts && served_us < mark_us && !(i != a->id && is_idle(lag)))
            return true;
    }
    return false;
}

/* Returns true if some lcore may leave input to a later iteration, by forwarding packets or
 * deferring clients. */
static bool any_defers_input(const struct node *node)
{
    for (unsigned i = 0; i < node->lcore_count; i++) {
        const struct lag *lag = &node->workers[i]->lag;
        if (atomic_load_explicit(&lag->hands_on, memory_order_relaxed) ||
            atomic_load_explicit(&lag->has_deferred, memory_order_relaxed))
            return true;
    }
    return false;
}

static void wait_begin(struct lag_wait *wait, uint64_t now_us)
{
    wait->since_us = now_us;
    wait->mark_us = now_us + LAG_RECEIVE_US;
    wait->handed_us = 0;
}

/* Starts a second wait. The other lcores have finished an iteration, but may have left input to the
 * next one. */
static void wait_again(struct lag_wait *wait, uint64_t now_us)
{
    wait->handed_us = now_us;
    wait->mark_us = UINT64_MAX;
}

/* Returns true if all lcores have served the input that arrived before asked_us. One wait covers
 * all requests made before it began. */
static bool all_served(const struct waiter *a, uint64_t asked_us)
{
    struct lag_wait *wait = a->wait;
    while (wait->proven_us < asked_us) {
        if (wait->since_us == 0)
            wait_begin(wait, a->now_us);
        if (wait->mark_us == UINT64_MAX && wait->handed_us != a->now_us)
            wait->mark_us = a->now_us;
        if (any_lagging(a, wait->mark_us, wait->handed_us != 0))
            return false;
        if (wait->handed_us == 0 && any_defers_input(a->node)) {
            wait_again(wait, a->now_us);
            return false;
        }
        wait->proven_us = wait->since_us;
        wait->since_us = 0;
    }
    return true;
}

static bool holds(const struct waiter *a, uint64_t *asked_us, bool surely)
{
    if (*asked_us == 0) {
        if (!surely && !any_lagging(a, a->now_us - LAG_US, false))
            return false;
        *asked_us = a->now_us;
    }
    return a->now_us - *asked_us <= LAG_MAX_US && !all_served(a, *asked_us);
}

bool lag_holds(struct worker *w, uint64_t *asked_us, bool surely)
{
    struct lag *own = &w->lag;
    const struct waiter a = {w->node, &own->wait, w->id, w->now_us};
    if (w->node->lcore_count == 1 || (own->passed == asked_us && own->passed_us == w->now_us))
        return false;
    if (holds(&a, asked_us, surely))
        return true;
    if (*asked_us == 0)
        return false;
    *asked_us = 0;
    own->passed = asked_us;
    own->passed_us = w->now_us;
    return false;
}

bool lag_holds_cluster(struct node *node, uint64_t now_us, uint64_t *asked_us)
{
    const struct waiter a = {node, &node->cluster_lag, LCORES_MAX, now_us};
    return holds(&a, asked_us, false);
}

bool lag_scripts_publish(const struct worker *w)
{
    uint64_t at_us = w->lag.script_published_us;
    return at_us != 0 && w->now_us - at_us < LAG_SCRIPTS_US;
}
