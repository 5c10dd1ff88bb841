/* The time limits (48) and (49) of sim_sync.h, and (54) of sim_site.h. */
#include <stdio.h>
#include "check.h"
#include "sim_site.h"
#include "sim_sync_state.h"

#define EXTRA_MAX_US (300 * MS)
#define ARBITER_EXTRA_MAX_US (200 * MS)
#define ARBITER_RTT_US (50 * MS)
#define WRITE_MAX_US (10 * MS)
#define CALM_US (6 * SECOND)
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

/* Fails if a write waits for anything as far away as the arbiter. */
static void latency_check(struct sim *sim, uint64_t us)
{
    const struct sync_value *value = &sim->sync->values[0];
    sim->sync->client_interval_us = MS / 2;
    sim_run(sim, 100 * MS);
    for (uint64_t end_us = sim->now_us + us; sim->now_us < end_us; sim_run(sim, MS))
        if (sim->now_us - value->write_us > WRITE_MAX_US)
            sim_fail(sim, "(54) no write has been answered for %llu ms",
                     (unsigned long long)((sim->now_us - value->write_us) / MS));
}

/* The same as outage_us() in a calm cluster: a site with one shard, or without rtt_us three shards.
 */
static uint64_t site_outage_us(const struct trial *t, uint64_t rtt_us)
{
    struct sync_totals totals = {0};
    const struct sim_options options = {.seed = t->seed,
                                        .primaries = rtt_us ? 1 : 3,
                                        .nodes = 6,
                                        .timeout_ms = t->timeout_ms,
                                        .sync_replication = t->on,
                                        .arbiter_rtt_us = rtt_us,
                                        .trace = t->trace};
    struct sim *sim =
        rtt_us ? site_world_new(options, 1, &totals) : sync_world_new(&options, false, &totals);
    const struct sync_value *value = &sim->sync->values[0];
    sim_trace_watch(sim, "sim --site-times --trace");
    if (rtt_us)
        site_voters_restore(sim);
    sync_world_recover(sim);
    sim_run(sim, CALM_US + sim_random(sim, 0, SECOND));
    if (rtt_us)
        latency_check(sim, 300 * MS);
    sim->sync->client_interval_us = 4 * MS;
    sim_node_crash(&sim->nodes[0], t->how);
    uint64_t killed_us = sim->now_us;
    while (value->write_us <= killed_us) {
        sim_run(sim, MS);
        if (sim->now_us > killed_us + OUTAGE_MAX_US)
            sim_fail(sim, "(51) no write is answered after the primary has died");
    }
    uint64_t us = sim->now_us - killed_us;
    sim_trace_watch(NULL, "");
    sim_free(sim);
    return us;
}

bool sim_site_times(const struct sim_sync_runs *runs)
{
    static const uint32_t timeouts_ms[] = {1000, 5000};
    bool all = true;
    for (unsigned i = 0; i < 2 * 2 * 2; i++) {
        struct trial t = {.timeout_ms = timeouts_ms[i / 4],
                          .on = i / 2 % 2,
                          .how = i % 2 ? SIM_END_SILENT : SIM_END_DEAD,
                          .trace = runs->trace};
        uint64_t means_us[3] = {0, 0, 0};
        for (t.seed = runs->first; t.seed < runs->first + runs->seeds; t.seed++)
            for (unsigned far = 0; far < count_of(means_us); far++)
                means_us[far] += site_outage_us(&t, far * ARBITER_RTT_US) / runs->seeds;
        bool ok = means_us[1] <= means_us[0] + ARBITER_EXTRA_MAX_US;
        printf("node timeout %u ms, sync %d, %s: three local primaries %4llu ms, arbiter at an RTT "
               "of 50 ms %4llu ms, of 100 ms %4llu ms%s\n",
               t.timeout_ms, t.on, t.how == SIM_END_DEAD ? "kill -9   " : "power loss",
               (unsigned long long)(means_us[0] / MS), (unsigned long long)(means_us[1] / MS),
               (unsigned long long)(means_us[2] / MS), ok ? "" : ": FAILED (54)");
        all &= ok;
    }
    return all;
}
