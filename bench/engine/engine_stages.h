/* An lcore's cycles by stage. The node counts the main stages (common/metrics/metrics.def). If
 * lcore/batch.c is compiled with this file included first, it also counts the stages within a
 * batch. Each stage boundary costs about 25 cycles per batch of up to 64 commands.
 *
 * Owner: each lcore has its own counters. */
#pragma once
#include <stdint.h>
#include "clock.h"

enum engine_batch_stage { BATCH_BEGIN, BATCH_PARSED, BATCH_FOUND, BATCH_EXECUTED, BATCH_QUEUED };

#define ENGINE_BATCH_STAGES (BATCH_QUEUED + 1)

struct engine_batch_cycles {
    uint64_t last, cycles[ENGINE_BATCH_STAGES];
};

extern thread_local struct engine_batch_cycles engine_batch_cycles;

/* Called by lcore/batch.c at the end of each stage. */
#define BATCH_STAGE(stage)                                                         \
    do {                                                                           \
        uint64_t stage_now = clock_tsc();                                          \
        engine_batch_cycles.cycles[stage] += stage_now - engine_batch_cycles.last; \
        engine_batch_cycles.last = stage_now;                                      \
    } while (0)

#define ENGINE_STAGES 10

/* Reads the calling thread's cumulative cycles. */
void engine_stages_now(uint64_t cycles[ENGINE_STAGES]);
const char *engine_stage_name(unsigned stage);
