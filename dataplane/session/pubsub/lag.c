#include "lag.h"
#include <poll.h>
#include "worker.h"

void lag_forwarded(struct lag *own, uint64_t round_us, uint64_t since_us)
{
    struct lag_forwarded *newer = &own->forwarded[0];
    if (since_us != 0 && (newer->since_us == 0 || since_us < newer->since_us))
        newer->since_us = since_us;
    newer->round_us = round_us;
}

void lag_turn_end(struct lag *own, uint64_t round_us, bool deferred)
{
    uint64_t horizon_us = deferred ? own->last_turn_us : own->turn_us;
    atomic_store_explicit(&own->horizon_us, horizon_us, memory_order_release);
    /* With one generation, steady forwarding would keep the earliest time for ever. */
    struct lag_forwarded *newer = &own->forwarded[0], *older = &own->forwarded[1];
    if (older->round_us <= horizon_us) {
        *older = newer->round_us <= horizon_us ? (struct lag_forwarded){0} : *newer;
        *newer = (struct lag_forwarded){0};
    }
}

void lag_probe(struct worker *w, uint64_t now_us)
{
    struct pollfd inputs[LCORES_MAX];
    struct lag *resting[LCORES_MAX];
    nfds_t count = 0;
    w->lag.unprobed = false;
    w->lag.probe_due_us = now_us + (uint64_t)LAG_PROBE_US * w->node->lcore_count;
    /* The caller is included: it may forward a SUBSCRIBE that follows its reply. */
    for (unsigned i = 0; i < w->node->lcore_count; i++) {
        struct lag *lag = &w->node->workers[i]->lag;
        int fd = atomic_load_explicit(&lag->input_fd, memory_order_acquire) - 1;
        if (fd < 0)
            continue;
        resting[count] = lag;
        inputs[count++] = (struct pollfd){.fd = fd, .events = POLLIN};
    }
    if (count == 0 || poll(inputs, count, 0) < 0)
        return;
    atomic_thread_fence(memory_order_acquire);
    for (nfds_t i = 0; i < count; i++) {
        int fd = atomic_load_explicit(&resting[i]->input_fd, memory_order_acquire) - 1;
        if (inputs[i].revents == 0 && fd == inputs[i].fd)
            atomic_store_explicit(&resting[i]->idle_us, now_us, memory_order_relaxed);
    }
}

uint64_t lag_horizon_us(const struct lag *lag)
{
    uint64_t horizon_us = atomic_load_explicit(&lag->horizon_us, memory_order_relaxed);
    uint64_t idle_us = atomic_load_explicit(&lag->idle_us, memory_order_relaxed);
    return idle_us > horizon_us ? idle_us : horizon_us;
}

uint64_t lag_forwarded_us(const struct lag *own)
{
    uint64_t since_us = UINT64_MAX;
    for (unsigned i = 0; i < 2; i++) {
        uint64_t us = own->forwarded[i].since_us;
        if (us != 0 && us < since_us)
            since_us = us;
    }
    return since_us;
}
