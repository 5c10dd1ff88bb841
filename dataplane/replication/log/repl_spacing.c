#include "repl_spacing.h"
#include "metrics.h"
#include "threshold.h"

/* Mean times between two bundles of the node. In the contention model, placing one takes about half
 * of the spacing, and a cache line changes cores at most every 100 ns. */
#define SPACING_NS THRESHOLD(BUFFERS, 200, 5000)
#define CROWDED_NS THRESHOLD(BUFFERS, 1000, 1000000)

bool repl_spacing_update(struct repl_spacing *s, uint64_t bundles, unsigned lcores, uint64_t now_ns)
{
    uint64_t elapsed_ns = now_ns > s->due_ns ? now_ns - s->due_ns : 0;
    uint64_t period_ns = (bundles < lcores ? bundles : lcores) * SPACING_NS;
    s->due_ns = now_ns;
    if (elapsed_ns < period_ns)
        s->due_ns += period_ns - elapsed_ns;
    return elapsed_ns < bundles * CROWDED_NS;
}

bool repl_spacing_delays(const struct repl_spacing *s, uint64_t now_ns)
{
    return now_ns < s->due_ns && s->due_ns - now_ns <= LCORES_MAX * SPACING_NS;
}
