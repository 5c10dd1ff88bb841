/* Decides when an lcore runs passes of active defragmentation (defrag.h), and gives them
 * their share of its time, according to the active-defrag-* directives.
 *
 * Waste is the free space in the allocator's slabs, as last sampled by the control thread. Not all
 * of it can be recovered. After a pass without effect, the next one therefore waits until the waste
 * has grown, or until keys have changed and some seconds have passed. Without a pass, the cycle
 * sets no timer.
 *
 * For tests, the environment variable SLOTWIRE_DEFRAG_FORCE makes a node with activedefrag run
 * passes continuously, at active-defrag-cycle-max, and move every block.
 *
 * Owner: one lcore. */
#pragma once
#include <stdint.h>
#include "defrag.h"

struct config;

struct defrag_sample {
    uint64_t now_us;
    uint64_t allocated_bytes, wasted_bytes;
    uint64_t changes; /* ks_changes() */
};

struct defrag_cycle {
    uint64_t due_us;  /* of the next slice; UINT64_MAX: no pass is running */
    unsigned percent; /* of the lcore's time; 0: no pass is running */
    bool forced;
    struct ks_defrag pass;
    struct defrag_sample begun;  /* at the start of the last pass */
    uint64_t ended_us;           /* of the last pass; 0: there was none */
    uint64_t least_wasted_bytes; /* since then */
};

void defrag_cycle_init(struct defrag_cycle *c);
/* Starts or abandons a pass, or adjusts its share of the time. Called hz times per second. */
void defrag_cycle_plan(struct defrag_cycle *c, const struct config *config,
                       const struct defrag_sample *now);
/* The same with the node's current figures; also publishes the state for INFO. */
void defrag_cycle_cron(struct defrag_cycle *c, struct ks *ks, unsigned lcore, uint64_t now_us);
/* Runs one time slice. Call it when due_us has passed, or the pass has its turn (turn.h). If
 * paused, it only schedules the next. */
void defrag_cycle_slice(struct defrag_cycle *c, struct ks *ks, uint64_t now_us, bool paused);
