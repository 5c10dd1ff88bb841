#include "account.h"
#include "clock.h"
#include "hotkeys.h"
#include "latency.h"
#include "metrics.h"
#include "monitor_line.h"
#include "slot_stats.h"
#include "slowlog.h"
#include "stats.h"

static uint64_t cycles_to_us(uint64_t cycles)
{
    /* Microseconds per cycle, shifted left by 40. Relaxed: racing threads store the same value. */
    static _Atomic(uint64_t) known;
    uint64_t factor = atomic_load_explicit(&known, memory_order_relaxed);
    if (likely_false(!factor)) {
        factor = (uint64_t)((double)(UINT64_C(1) << 40) * 1e6 / (double)clock_tsc_hz());
        atomic_store_explicit(&known, factor, memory_order_relaxed);
    }
    return (uint64_t)((unsigned __int128)cycles * factor >> 40);
}

/* Feeds the latency histogram, the slow log and the latency monitor. If several calls were timed
 * together, the slow log and the latency monitor attribute the total to the last call. */
static void note_duration(struct call *c, uint32_t calls, uint64_t cycles)
{
    struct worker *w = c->worker;
    const struct config *config = w->config;
    uint64_t us = cycles_to_us(cycles);
    /* A division is slow, and most calls are alone or shorter than a microsecond. */
    if (config->latency_tracking)
        latency_sample(w, c->command, us < calls ? 0 : calls > 1 ? us / calls : us, calls);
    if (likely_false(us >= (uint64_t)config->slowlog_log_slower_than_us)) /* -1: never */
        slowlog_note(c, SLOWLOG_SLOW, us);
    if (likely_false(config->latency_monitor_threshold_ms > 0 &&
                     us >= (uint64_t)config->latency_monitor_threshold_ms * 1000))
        latency_note(w, c->command->flags & CMD_FAST ? "fast-command" : "command", us / 1000);
}

static void account(struct call *c, uint32_t calls, uint64_t cycles)
{
    struct worker *w = c->worker;
    struct command_stats *stats = &w->exec->command_stats[c->command->id];
    metric_add(commands_processed, calls);
    stat_add(&stats->calls, calls);
    stat_add(&stats->cycles, cycles);
    if (likely_false(c->reply && c->reply->failed))
        stat_add(&stats->failed, 1);
    note_duration(c, calls, cycles);
}

void command_account(struct call *c, uint64_t cycles)
{
    if (!c->wait)
        monitor_show(c);
    account(c, 1, cycles);
}

void burst_account(struct call *c, uint64_t cycles)
{
    uint32_t before = c->worker->exec->burst.count;
    c->worker->exec->burst.count = 0;
    if (!c->wait)
        monitor_show(c);
    account(c, before + 1, cycles);
}

void burst_flush_stats_slow(struct worker *w)
{
    struct burst *b = &w->exec->burst;
    struct call last = {.worker = w,
                        .session = b->session,
                        .command = b->command,
                        .argv = b->argv,
                        .argc = b->argc};
    uint64_t now = clock_tsc(), cycles = now - w->tsc;
    uint32_t calls = b->count;
    w->tsc = now;
    b->count = 0;
    account(&last, calls, cycles);
}

void key_costs_add(struct call *c, const struct call_costs *costs)
{
    unsigned sinks = key_costs_sinks(c->worker);
    if (c->key_count == 0 || c->nested == NESTED_IN_SCRIPT)
        return;
    if (sinks & COST_SINK_SLOTS)
        slot_stats_add(c, costs);
    if (sinks & COST_SINK_HOTKEYS)
        hotkeys_add(c, costs);
}

void key_costs_note_slow(struct call *c, uint64_t cycles, size_t replied)
{
    if (replied > INT64_MAX)
        replied = 0; /* the send queue has shrunk: the client's output was discarded */
    if (c->key_count > 0 && c->nested != NESTED_IN_SCRIPT)
        key_costs_add(c, &(struct call_costs){cycles, slowlog_request_bytes(c, false), replied});
}
