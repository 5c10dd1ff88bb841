#include "engine_stages.h"
#include "metrics.h"

thread_local struct engine_batch_cycles engine_batch_cycles;

const char *engine_stage_name(unsigned stage)
{
    static const char *const names[ENGINE_STAGES] = {"receive",  "tcp",    "parse", "lookup",
                                                     "execute",  "queue",  "other", "send",
                                                     "transmit", "reclaim"};
    return names[stage];
}

static uint64_t metric_mine(const _Atomic(uint64_t) *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

void engine_stages_now(uint64_t cycles[ENGINE_STAGES])
{
    const struct metrics *m = metrics_mine;
    const uint64_t *batch = engine_batch_cycles.cycles;
    uint64_t inside =
        batch[BATCH_PARSED] + batch[BATCH_FOUND] + batch[BATCH_EXECUTED] + batch[BATCH_QUEUED];
    cycles[0] = metric_mine(&m->cycles_rx);
    cycles[1] = metric_mine(&m->cycles_tcp_in);
    cycles[2] = batch[BATCH_PARSED];
    cycles[3] = batch[BATCH_FOUND];
    cycles[4] = batch[BATCH_EXECUTED];
    cycles[5] = batch[BATCH_QUEUED];
    cycles[6] = metric_mine(&m->cycles_commands) - inside;
    cycles[7] = metric_mine(&m->cycles_tcp_out);
    cycles[8] = metric_mine(&m->cycles_tx);
    cycles[9] = metric_mine(&m->cycles_reclaim);
}
