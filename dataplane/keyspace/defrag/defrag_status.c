#include "defrag_status.h"
#include "ks_memory.h"
#include "metrics.h"

#define PURGE_SOON_US 5000000 /* after a pass */

static _Atomic(uint8_t) percents[LCORES_MAX];
static _Atomic(uint64_t) current_ms; /* w: control thread */
static _Atomic(bool) was_set;        /* since the last watch; a pass may be shorter than that */

void defrag_status_set(unsigned lcore, unsigned percent)
{
    atomic_store_explicit(&percents[lcore], (uint8_t)percent, memory_order_relaxed);
    if (percent > 0)
        atomic_store_explicit(&was_set, true, memory_order_relaxed);
}

unsigned defrag_status_percent(void)
{
    unsigned highest = 0;
    for (unsigned i = 0; i < LCORES_MAX; i++) {
        unsigned percent = atomic_load_explicit(&percents[i], memory_order_relaxed);
        highest = percent > highest ? percent : highest;
    }
    return highest;
}

uint64_t defrag_status_current_ms(void)
{
    return defrag_status_percent() > 0 ? atomic_load_explicit(&current_ms, memory_order_relaxed)
                                       : 0;
}

void defrag_status_watch(uint64_t now_us, bool purge)
{
    static uint64_t watched_ms, purge_until_us;
    uint64_t now_ms = now_us / 1000, elapsed_ms = watched_ms ? now_ms - watched_ms : 0;
    bool running = atomic_exchange_explicit(&was_set, false, memory_order_relaxed) ||
                   defrag_status_percent() > 0;
    uint64_t before_ms = atomic_load_explicit(&current_ms, memory_order_relaxed);
    atomic_store_explicit(&current_ms, running ? before_ms + elapsed_ms : 0, memory_order_relaxed);
    watched_ms = now_ms;
    if (running)
        metric_add(defrag_time_ms, elapsed_ms);
    if (running || purge)
        purge_until_us = now_us + PURGE_SOON_US;
    ks_mem_purge_soon(now_us < purge_until_us);
}
