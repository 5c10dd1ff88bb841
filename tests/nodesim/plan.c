#include "plan.h"
#include <string.h>
#include "check.h"
#include "threshold.h"

#define FEATURE_NAME(name, meaning) #name,
const char *const feature_names[FEATURE_COUNT] = {FEATURES(FEATURE_NAME)};

#define TOPOLOGIES (BIT(F_single) | BIT(F_replicated) | BIT(F_cluster) | BIT(F_site))
#define HOT_POINTS_PER_SWITCH 8 /* so that lcores often meet in a slot lock */
#define PICK(rng, ...) \
    ((const uint64_t[]){__VA_ARGS__})[rng_below(rng, count_of(((const uint64_t[]){__VA_ARGS__})))]

struct plan plan;
static uint64_t seed;

void plan_rng(struct rng *rng, unsigned purpose)
{
    rng_seed(rng, seed * 8 + purpose);
}

void features_print(struct text *to, uint64_t features)
{
    for (unsigned i = 0; i < FEATURE_COUNT; i++)
        if (features & BIT(i))
            text_printf(to, "%s%s", features & (BIT(i) - 1) ? "," : "", feature_names[i]);
}

static uint64_t features_draw(struct rng *rng, const struct plan_request *request)
{
    /* In turn, so that any few consecutive seeds have them all. */
    static const enum feature turns[] = {F_single,  F_replicated, F_site, F_replicated,
                                         F_cluster, F_replicated, F_site, F_replicated};
    uint64_t topology = turns[seed % count_of(turns)];
    if (request->with & BIT(F_reconcile) && topology != F_site)
        topology = seed % 4 == 3 ? F_site : F_cluster;
    uint64_t features = (rng_next(rng) & (BIT(FEATURE_COUNT) - 1) & ~TOPOLOGIES) | request->with;
    uint64_t common = BIT(F_stalls) | BIT(F_ttls) | BIT(F_scripts) | BIT(F_aof);
    common |= BIT(F_kill) | BIT(F_power) | BIT(F_restart) | BIT(F_promotion) | BIT(F_reconfigure);
    common |= BIT(F_audit) | BIT(F_tiny_sizes);
    common |= BIT(F_slow_link) | BIT(F_failed_syncs) | BIT(F_always);
    uint64_t rare = BIT(F_maxmemory) | BIT(F_disk_full) | BIT(F_secret) | BIT(F_churn);
    rare |= BIT(F_sync) | BIT(F_async) | BIT(F_old_nodes);
    uint64_t costly = BIT(F_commands) | BIT(F_lcores);
    if (!(features & TOPOLOGIES))
        features |= BIT(topology);
    /* Two or three nodes test the commands as well as a cluster does, in less CPU time. */
    *(features & (BIT(F_cluster) | BIT(F_site)) ? &rare : &common) |= costly;
    features |= common & rng_next(rng);
    features &= ~(rare & rng_next(rng) & ~request->with);
    features &= ~(BIT(F_hot) | BIT(F_reconcile)) | request->with;
    return features & ~(request->without & ~TOPOLOGIES);
}

void plan_draw(const struct plan_request *request)
{
    struct rng rng;
    seed = request->seed;
    plan_rng(&rng, RNG_PLAN);
    plan.features = features_draw(&rng, request);
    if (!is_clustered())
        plan.features &= ~(BIT(F_sync) | BIT(F_readdress) | BIT(F_migration) | BIT(F_lose_domain) |
                           BIT(F_reconcile) | BIT(F_async) | BIT(F_old_nodes));
    if (request->with & (BIT(F_async) | BIT(F_old_nodes)))
        plan.features &= ~BIT(F_sync);
    if (has(sync))
        plan.features &= ~(BIT(F_async) | BIT(F_old_nodes));
    if (has(hot)) /* its checks do not allow for evictions or half-failed transactions */
        plan.features = (plan.features | BIT(F_lcores)) & ~(BIT(F_maxmemory) | BIT(F_allocations));
    if (!has(aof))
        plan.features &= ~BIT(F_always);
    uint64_t replicas = PICK(&rng, 0, 1, 1, 1, 2), site_shards = PICK(&rng, 1, 2, 2);
    plan.shards = has(cluster) ? 3 : has(site) ? (unsigned)site_shards : 1;
    plan.replicas = has(single) ? 0 : has(site) ? 1 : (unsigned)replicas;
    if (has(replicated) && plan.replicas == 0)
        plan.replicas = 3; /* enough for a failover above a chain */
    if (request->replicas_plus_one > 0)
        plan.replicas = request->replicas_plus_one - 1;
    if (is_clustered() && plan.replicas > 2) /* NODES_MAX */
        plan.replicas = 2;
    plan.spare_shards =
        has(reconcile) && (plan.shards + 1) * (1 + plan.replicas) + has(site) <= NODES_MAX;
    plan.episodes = request->episodes;
    plan.node_timeout_ms = (unsigned)PICK(&rng, 1000, 1000, 2000);
    plan.group_pause_max_ns = PICK(&rng, 2 * MS, 10 * MS, 50 * MS) * (is_clustered() ? 10 : 1);
    plan.tuning.points_per_switch = (unsigned)PICK(&rng, 3, 20, 100);
    if (has(hot) && plan.tuning.points_per_switch > HOT_POINTS_PER_SWITCH)
        plan.tuning.points_per_switch = HOT_POINTS_PER_SWITCH;
    plan.tuning.stall_one_in = (unsigned)PICK(&rng, 30, 200, 2000) * has(stalls);
    plan.tuning.stall_max_ns = PICK(&rng, 100 * US, 2 * MS, 2 * MS, 10 * MS) * has(stalls);
    plan.tuning.latency_ns = PICK(&rng, 20 * US, 200 * US, 2 * MS);
    plan.tuning.socket_buffer_bytes = PICK(&rng, 8192, 65536, 1 << 20);
    plan.tuning.splits_segments = rng_below(&rng, 2);
    /* On slow CPUs, commands overlap more often, and keys expire while they run. A snapshot must
     * still end well within repl-timeout. */
    unsigned slowness = (unsigned)PICK(&rng, 8, 20) / (is_clustered() ? 4 : 1);
    plan.tuning.cpu_slowness = has(slow_cpus) ? slowness : 1;
    plan.tuning.zeroes_torn_tails = has(zero_tails);
}

/* None of these values weakens a promise that the checks rely on. */
static const struct {
    const char *name, *choices;
} directives[] = {
    {"hz", "1|10|100"},
    {"fast-paths", "yes|no"},
    {"active-expire-effort", "1|10"},
    {"lazyfree-lazy-expire", "yes|no"},
    {"lazyfree-lazy-server-del", "yes|no"},
    {"rdbcompression", "yes|no"},
    {"snapshot-memory-limit", "1mb|256mb"},
    {"auto-aof-rewrite-min-size", "20kb|500kb|64mb"},
    {"repl-backlog-size", "1|50kb|10mb"},
    {"repl-diskless-sync", "yes|no"},
    {"repl-diskless-load", "disabled|on-empty-db|swapdb"},
    {"repl-sync-by-slot", "yes|no"},
    {"dual-channel-replication-enabled", "yes|no"},
    {"repl-spill-limit", "0|64gb"},
    {"repl-ping-replica-period", "1|2"},
    {"replica-serve-stale-data", "yes|no"},
    {"sync-reply-buffer-limit", "1kb|1mb"},
    {"scrub-interval", "0|1|5"},
    {"notify-keyspace-events", "g|KEA|KEAmn"},
    {"hash-max-listpack-entries", "0|4|512"},
    {"set-max-intset-entries", "0|4|512"},
    {"set-max-listpack-entries", "0|4|128"},
    {"zset-max-listpack-entries", "0|4|128"},
    {"list-max-listpack-size", "1|4|-2"},
    {"list-compress-depth", "0|1|2"},
    {"hash-max-listpack-value", "8|64|5000"},
    {"set-max-listpack-value", "8|64|5000"},
    {"zset-max-listpack-value", "8|64|5000"},
    {"stream-node-max-entries", "1|3|100"},
    {"stream-node-max-bytes", "100|4096"},
    {"lazyfree-lazy-user-del", "yes|no"},
    {"cluster-slot-stats-enabled", "yes|no"},
    {"slowlog-log-slower-than", "0|10000"},
    {"client-stats-enabled", "yes|no"},
};

void choice_append(struct text *to, struct rng *rng, const char *choices)
{
    unsigned count = 1;
    for (const char *at = choices; (at = strchr(at, '|')); at++)
        count++;
    for (uint64_t skip = rng_below(rng, count); skip > 0; skip--)
        choices = strchr(choices, '|') + 1;
    text_append(to, choices, strcspn(choices, "|"));
}

static void directive_append(struct text *to, struct rng *rng, size_t row)
{
    text_printf(to, "%s ", directives[row].name);
    choice_append(to, rng, directives[row].choices);
}

void directive_draw(struct text *to, struct rng *rng)
{
    directive_append(to, rng, rng_below(rng, count_of(directives)));
}

void directives_draw(struct text *to, struct rng *rng)
{
    for (size_t row = 0; row < count_of(directives); row++) {
        if (rng_below(rng, 2) == 0) {
            directive_append(to, rng, row);
            text_printf(to, "\n");
        }
    }
}

unsigned thresholds_draw(struct rng *rng)
{
    uint64_t bits = rng_next(rng);
    return (unsigned)(bits | bits >> 32) & ((1 << THRESHOLD_GROUPS) - 1);
}
