#include "key_costs.h"

void key_costs_switch(struct worker *w, enum cost_sink sink, bool on)
{
    if (on == ((key_costs_sinks(w) & sink) != 0))
        return;
    if (on)
        atomic_fetch_or_explicit(&w->exec->cost_sinks, (uint8_t)sink, memory_order_relaxed);
    else
        atomic_fetch_and_explicit(&w->exec->cost_sinks, (uint8_t)~sink, memory_order_relaxed);
}
