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

/* Counts calls of one command, each of which has taken so many cycles. */
static void calls_count(struct worker *w, const struct command *command, uint32_t calls,
                        uint64_t cycles)
{
    struct command_stats *stats = &w->exec->command_stats[command->id];
    metric_add(commands_processed, calls);
    stat_add(&stats->calls, calls);
    stat_add(&stats->cycles, calls * cycles);
    if (w->config->latency_tracking)
        latency_sample(w, command, cycles_to_us(cycles), calls);
}

/* Feeds the slow log and the latency monitor. They attribute a timing group to its last call. */
static void duration_note(struct call *c, uint64_t cycles)
{
    const struct config *config = c->worker->config;
    uint64_t us = cycles_to_us(cycles);
    if (likely_false(us >= (uint64_t)config->slowlog_log_slower_than_us)) /* -1: never */
        slowlog_note(c, SLOWLOG_SLOW, us);
    if (likely_false(config->latency_monitor_threshold_ms > 0 &&
                     us >= (uint64_t)config->latency_monitor_threshold_ms * 1000))
        latency_note(c->worker, c->command->flags & CMD_FAST ? "fast-command" : "command",
                     us / 1000);
}

static void outcome_note(struct call *c, uint64_t cycles)
{
    if (!c->wait)
        monitor_show(c);
    if (likely_false(c->reply && c->reply->failed))
        stat_add(&c->worker->exec->command_stats[c->command->id].failed, 1);
    duration_note(c, cycles);
}

void command_account(struct call *c, uint64_t cycles)
{
    calls_count(c->worker, c->command, 1, cycles);
    outcome_note(c, cycles);
}

/* Returns the cycles since worker->tsc, and advances that. */
static uint64_t cycles_take(struct worker *w)
{
    uint64_t before = w->tsc;
    w->tsc = clock_tsc();
    return w->tsc - before;
}

/* Counts the calls of the timing group, and empties it. */
static void group_count(struct worker *w, uint64_t cycles)
{
    struct timing_group *g = &w->exec->burst.timing;
    uint64_t share = g->calls > 1 ? cycles / g->calls : cycles; /* a division is slow */
    for (uint32_t i = 0; i < g->command_count; i++) {
        uint32_t *grouped = &w->exec->command_stats[g->commands[i]->id].grouped;
        calls_count(w, g->commands[i], *grouped, share);
        *grouped = 0;
    }
    g->calls = g->command_count = 0;
}

void timing_end(struct call *c, size_t replied)
{
    struct worker *w = c->worker;
    uint64_t cycles = cycles_take(w);
    if (timing_is_pending(w)) {
        timing_add(c->session, c->command, c->argv, c->argc, 1);
        group_count(w, cycles);
    } else {
        calls_count(w, c->command, 1, cycles);
    }
    outcome_note(c, cycles);
    key_costs_note(c, cycles, replied);
    if (c->nested != NESTED_IN_SCRIPT) /* no client has sent it or receives its reply */
        slowlog_note_call(c, replied);
}

void timing_flush_slow(struct worker *w)
{
    const struct timing_group *g = &w->exec->burst.timing;
    struct call last = {.worker = w,
                        .session = g->session,
                        .command = g->command,
                        .argv = g->argv,
                        .argc = g->argc};
    uint64_t cycles = cycles_take(w);
    group_count(w, cycles);
    duration_note(&last, cycles);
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
