/* Spaces an lcore's bundles (repl_log.h) when many lcores write small batches. A pure state
 * machine, initially zero.
 *
 * Each bundle costs the sequencer several cache line transfers, however few commands it has, and
 * submitting never waits. Without backpressure, the log would therefore fall ever further behind.
 * The sequence numbers show each lcore the rate of all, so the lcores need no further shared state:
 *
 *   - At a high rate, the log is *crowded*, and lcores merge less often.
 *   - Above the rate that the sequencer sustains, an lcore delays its next iteration, whose batch
 *     is then larger. Iteration and delay take at most one spacing for each lcore of the node.
 *
 * Owner: the lcore. */
#pragma once
#include <stdint.h>

/* Fewer bundles between two of an lcore's own give no reliable estimate of the rate. */
#define REPL_SPACING_BUNDLES_MIN 4

struct repl_spacing {
    uint64_t seq;    /* the lcore's newest bundle after its last iteration */
    uint64_t due_ns; /* the next iteration should not start earlier */
};

/* Reports the lcore's newest bundle after an iteration. Returns the number of bundles that all
 * lcores have opened since the last report, or 0 if they are too few for repl_spacing_update(). */
static inline uint64_t repl_spacing_bundles(struct repl_spacing *s, uint64_t seq)
{
    uint64_t bundles = seq - s->seq;
    s->seq = seq;
    return bundles >= REPL_SPACING_BUNDLES_MIN ? bundles : 0;
}

/* Sets due_ns, which is now_ns if no delay is needed. Returns true if the log is crowded. */
bool repl_spacing_update(struct repl_spacing *s, uint64_t bundles, unsigned lcores,
                         uint64_t now_ns);
/* Returns true while the next iteration should wait. A clock that has jumped back ends the wait. */
bool repl_spacing_delays(const struct repl_spacing *s, uint64_t now_ns);
