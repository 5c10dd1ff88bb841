/* The time limits (48) and (49) of sim_sync.h. */
#include <stdio.h>
#include "sim_sync_state.h"

#define EXTRA_MAX_US (300 * MS)
#define OUTAGE_MAX_US (60 * SECOND)

struct trial {
    uint64_t seed;
    uint32_t timeout_ms;
    unsigned replicas;
    bool on, kills_primary;
    enum sim_end how;
    bool trace;
};

/* Kills a node of the first shard. Returns the time until a new write to it is answered. */
static uint64_t outage_us(const struct trial *t)
{
    struct sync_totals totals = {0};
    const struct sim_options options = {.seed = t->seed,
                                        .primaries = 3,
                                        .nodes = 3 * (1 + t->replicas),
                                        .timeout_ms = t->timeout_ms,
                                        .sync_replication = t->on,
                                        .min_sync_replicas = t->replicas - 1,
                                        .trace = t->trace};
    struct sim *sim = sync_world_new(&options, false, &totals);
    struct sync_value *value = &sim->sync->values[0];
    sim_trace_watch(sim, "sim --sync-times --trace");
    value->awaited = true;
    sync_world_recover(sim);
    sim_run(sim, sim_random(sim, 0, SECOND));
    sim->sync->client_interval_us = 4 * MS;
    sim_node_crash(&sim->nodes[t->kills_primary ? 0 : 3], t->how);
    uint64_t killed_us = sim->now_us;
    /* Acknowledgements that were on their way arrive first. */
    while (value->write_us <= killed_us) {
        sim_run(sim, MS);
        if (sim->now_us > killed_us + OUTAGE_MAX_US)
            sim_fail(sim, "(47) no write is answered after one node has died");
    }
    uint64_t us = sim->now_us - killed_us;
    if (!t->kills_primary && us > sim_timeout_us(sim))
        sim_fail(sim, "(48) writes waited for a dead replica for %llu ms",
                 (unsigned long long)(us / MS));
    sim_trace_watch(NULL, "");
    sim_free(sim);
    return us;
}

/* The phase of the PINGs shifts a single failover by more than the limit, so means are compared. */
static bool case_measure(const struct sim_sync_runs *runs, struct trial t)
{
    uint64_t removal_us = 0, sums_us[2] = {0, 0}, longest_us[2] = {0, 0};
    for (uint64_t i = 0; i < runs->seeds; i++) {
        t.seed = runs->first + i;
        t.kills_primary = true;
        for (unsigned on = 0; on < 2; on++) {
            t.on = on;
            uint64_t us = outage_us(&t);
            sums_us[on] += us;
            longest_us[on] = us > longest_us[on] ? us : longest_us[on];
        }
        t.kills_primary = false;
        uint64_t us = outage_us(&t);
        removal_us = us > removal_us ? us : removal_us;
    }
    bool ok = sums_us[1] <= sums_us[0] + runs->seeds * EXTRA_MAX_US;
    printf("node timeout %5u ms, %u replicas, %s: removal at most %4llu ms; failover %5llu ms "
           "(at most %5llu), with the mode off %5llu ms (%5llu)%s\n",
           t.timeout_ms, t.replicas, t.how == SIM_END_DEAD ? "kill -9   " : "power loss",
           (unsigned long long)(removal_us / MS),
           (unsigned long long)(sums_us[1] / runs->seeds / MS),
           (unsigned long long)(longest_us[1] / MS),
           (unsigned long long)(sums_us[0] / runs->seeds / MS),
           (unsigned long long)(longest_us[0] / MS), ok ? "" : ": FAILED (49)");
    return ok;
}

bool sim_sync_times(const struct sim_sync_runs *runs)
{
    static const uint32_t timeouts_ms[] = {500, 2000, 15000};
    bool ok = true;
    for (unsigned i = 0; i < 3 * 2 * 2; i++)
        ok &= case_measure(runs, (struct trial){.timeout_ms = timeouts_ms[i / 4],
                                                .replicas = 1 + i / 2 % 2,
                                                .how = i % 2 ? SIM_END_SILENT : SIM_END_DEAD,
                                                .trace = runs->trace});
    return ok;
}
