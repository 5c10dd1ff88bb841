#include "key_costs.h"
#include "hotkeys.h"
#include "slot_stats.h"
#include "slowlog.h"

void key_costs_switch(struct worker *w, enum cost_sink sink, bool on)
{
    if (on == ((key_costs_sinks(w) & sink) != 0))
        return;
    if (on)
        atomic_fetch_or_explicit(&w->exec->cost_sinks, (uint8_t)sink, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&w->exec->cost_sinks, (uint8_t)~sink, memory_order_relaxed);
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
